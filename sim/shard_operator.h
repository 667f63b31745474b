// ShardOperator: somebody who splits, merges and removes shards, moves slots and replicas, cancels
// moves, corrects clocks, and adds and removes nodes, at random, through any node and by that
// node's view of the map.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "node.h"
#include "scheduler.h"
#include "seshat/cluster/shard_changes.h"

namespace seshat {

// Threads: owned by the simulation's thread. Lifetime: the nodes outlive it.
class ShardOperator {
 public:
  // `shards`: how many there are at first. `may_remove` is asked about shards without slots.
  ShardOperator(SimScheduler& scheduler, std::vector<SimNode*> nodes, std::size_t shards,
                std::function<bool(GroupId)> may_remove);

  // From now on it also adds the nodes that are no members. With `removes` it then has one
  // member leave, which only a balancer drains.
  void ChangeMembers(bool removes);
  void Start();
  void Stop() { is_stopped_ = true; }

 private:
  std::optional<std::string> DrawMemberChange(const ClusterState& state);
  ShardChange DrawChange(const ClusterState& state);
  SlotSet DrawSlots(const SlotSet& slots);
  std::vector<NodeId> DrawReplicas(const ClusterState& state);

  SimScheduler& scheduler_;
  const std::vector<SimNode*> nodes_;
  const std::function<bool(GroupId)> may_remove_;
  const std::size_t shards_max_;
  const Duration pause_max_;
  bool adds_members_ = false;
  bool removes_members_ = false;
  bool is_stopped_ = false;
};

}  // namespace seshat
