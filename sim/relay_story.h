// RelayStory: clients push elements to lists in different slots, move them from list to list and
// wait for them. No element is lost, and none is in two places.
#pragma once

#include <array>
#include <cstdint>
#include <set>

#include "pipeline_story.h"

namespace seshat {

// What all clients know of some lists that elements move between.
struct Relay {
  std::int64_t last_sent = 0;
  std::set<std::int64_t> present = {};  // pushed for certain, and not known to be taken
  std::set<std::int64_t> gone = {};     // taken, or their push was not applied
  std::uint64_t open_pops = 0;          // under way or of unknown outcome: each may take one
};
// Nobody pops from the first, so no unknown outcome excuses a loss there.
using Relays = std::array<Relay, 2>;

// Threads: owned by the simulation's thread. Lifetime: must not outlive `relays`.
class RelayStory final : public PipelineStory {
 public:
  explicit RelayStory(Relays& relays) : relays_(relays) {}

 private:
  std::vector<CommandText> Choose(Random& random, std::size_t client) override;
  std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                   const std::vector<Reply>& replies) override;
  std::optional<std::string> JudgeLists(const Reply& lists) const;

  Relays& relays_;
  std::size_t chosen_ = 0;
  Relay before_;  // when all lists were asked for
};

}  // namespace seshat
