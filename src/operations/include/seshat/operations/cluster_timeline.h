// ClusterTimeline: puts elections, moves and changes of members on the node's timeline.
//
// The winner records an election, and the leader of the system group records the rest. So each
// event appears once, and a node that catches up does not report old changes as new.
#pragma once

#include <atomic>
#include <memory>

#include "seshat/cluster/cluster_state.h"
#include "seshat/telemetry/timeline.h"

namespace seshat {

// Lifetime: `timeline` outlives it.
class ClusterTimeline {
 public:
  ClusterTimeline(NodeId self, Timeline& timeline) : self_(self), timeline_(timeline) {}

  // Threads: thread-safe.
  void OnLeadership(GroupId group, bool is_leader, Term term);
  // `is_starting`: the node may be replaying its log.
  // Threads: owned by the system group's apply executor.
  void OnState(const std::shared_ptr<const ClusterState>& state, bool is_starting);

 private:
  void CompareMembers(const ClusterState& before, const ClusterState& after);
  void CompareReplicas(const ClusterState& before, const ClusterState& after);
  void CompareSlots(const ClusterState& before, const ClusterState& after);

  const NodeId self_;
  Timeline& timeline_;
  std::atomic<bool> leads_system_group_{false};
  std::shared_ptr<const ClusterState> previous_;
};

}  // namespace seshat
