// What only a shard's leader knows about a move of its leadership that the planner has ordered.
#pragma once

#include <algorithm>
#include <cstdint>

#include "seshat/base/ids.h"
#include "seshat/raft/core_values.h"

namespace seshat {

inline bool MayMoveLeader(const CoreStatus& leader, NodeId to) {
  constexpr std::uint64_t kSuccessorLagMax = 100;  // entries
  // Only this leader keeps the log that follows the snapshot, so the follower would need another.
  const auto loads_snapshot = [](const FollowerStatus& follower) {
    return follower.recently_active && follower.state == FollowerStatus::State::kSnapshot;
  };
  if (std::ranges::any_of(leader.followers, loads_snapshot)) return false;
  // Writes would wait while the successor catches up.
  const auto successor = std::ranges::find(leader.followers, to, &FollowerStatus::id);
  return successor != leader.followers.end() && successor->recently_active &&
         successor->match + kSuccessorLagMax >= leader.commit_index;
}

}  // namespace seshat
