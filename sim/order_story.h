// OrderStory: the writes of one connection become visible in order, whichever shards they go to.
//
// A writer raises some keys to a new number in one pipeline. A reader reads them backwards: who has
// seen the number in one key must see at least as much in the keys before it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>

#include "pipeline_story.h"

namespace seshat {

// What all clients know of the keys.
struct SharedOrder {
  using Write = std::pair<std::int64_t, std::size_t>;  // the number, and which key
  std::int64_t last_number = 0;
  std::set<Write> acknowledged = {};
  std::set<Write> overtaken = {};  // that is only right if it has failed
};

// Threads: owned by the simulation's thread. Lifetime: must not outlive `order`.
class OrderStory final : public PipelineStory {
 public:
  explicit OrderStory(SharedOrder& order) : order_(order) {}

 private:
  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;

  SharedOrder& order_;
  std::int64_t number_ = 0;  // that it writes; 0: it reads
};

}  // namespace seshat
