// FunctionStory: clients that load functions and call them on any shard. Once a client has seen a
// function, every later call finds it.
#pragma once

#include <cstdint>

#include "pipeline_story.h"

namespace seshat {

// What all clients know of the functions, which are numbered from 1.
struct SharedFunctions {
  std::uint64_t last_sent = 0;
  std::uint64_t last_seen = 0;
};

// Threads: owned by the simulation's thread. Lifetime: must not outlive `functions`.
class FunctionStory final : public PipelineStory {
 public:
  explicit FunctionStory(SharedFunctions& functions) : functions_(functions) {}

 private:
  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;

  SharedFunctions& functions_;
  std::uint64_t number_ = 0;
  bool must_succeed_ = false;
};

}  // namespace seshat
