// MasterMap: the masters and replicas that clients see in RedisMode::kCluster.
//
// Clients add up the replies of all masters, so every slot needs exactly one master on which all
// nodes agree, also while a client goes from one to the next. Leaders change too often for that.
// With several shards the masters therefore follow from the shard map, and change only with it or
// when a node fails. Clients also expect that no node is both a master and a replica.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "seshat/base/ids.h"
#include "seshat/base/slot_set.h"
#include "seshat/cluster/cluster_state.h"

namespace seshat {

// Threads: immutable.
class MasterMap {
 public:
  // `silent`: the nodes that do not answer. `only_master`: the master if there is one shard and
  // most of its replicas answer.
  // `previous`: this node's last map, or null.
  MasterMap(const ClusterState& state, const std::set<NodeId>& silent, NodeId only_master,
            const MasterMap* previous);

  // A shard or node that is not in the shard map yet belongs to the master with the lowest id.
  NodeId OfShard(GroupId group) const;
  // The node itself if it is a master.
  NodeId OfNode(NodeId node) const;
  // The slots of the node's master.
  SlotSet SlotsOf(NodeId node) const;

  const std::map<NodeId, SlotSet>& slots_by_master() const { return slots_; }
  // Grows only when slots change their master, because valkey-glide then scans the node again.
  std::uint64_t epoch() const { return epoch_; }

 private:
  std::map<GroupId, NodeId> of_shard_;
  std::map<NodeId, NodeId> of_node_;
  std::map<NodeId, SlotSet> slots_;
  NodeId first_master_;
  std::uint64_t epoch_ = 0;
};

}  // namespace seshat
