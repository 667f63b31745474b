#include "seshat/routing/master_map.h"

#include <algorithm>
#include <cstddef>
#include <vector>

namespace seshat {
namespace {

bool IsMajoritySilent(const std::vector<NodeId>& replicas, const std::set<NodeId>& silent) {
  const auto is_silent = [&](NodeId replica) { return silent.contains(replica); };
  return 2 * static_cast<std::size_t>(std::ranges::count_if(replicas, is_silent)) > replicas.size();
}

// The first of `replicas` that is with their majority. A node that hears only a minority is
// probably cut off, so it names the master that the others have chosen, and its clients go there.
NodeId FirstUsable(const ClusterState& state, const std::vector<NodeId>& replicas,
                   const std::set<NodeId>& silent) {
  const bool is_cut_off = IsMajoritySilent(replicas, silent);
  const auto usable = std::ranges::find_if(replicas, [&](NodeId replica) {
    const ClusterMember* const member = state.FindMember(replica);
    return member != nullptr && !member->is_leaving && !member->client_address.empty() &&
           silent.contains(replica) == is_cut_off;
  });
  return usable == replicas.end() ? replicas.front() : *usable;
}

// Each shard prefers the replica that the shards before it prefer least, and then those after that
// one. The order does not depend on failures, so a failure moves only the failed node's shards.
std::map<GroupId, NodeId> SpreadShards(const ClusterState& state, const std::set<NodeId>& silent) {
  std::map<GroupId, NodeId> masters;
  std::map<NodeId, std::size_t> counts;
  for (const ShardPlacement& shard : state.shards) {
    std::vector<NodeId> order = shard.replicas;
    if (order.empty()) continue;
    std::ranges::rotate(order,
                        std::ranges::min_element(order, {}, [&](NodeId id) { return counts[id]; }));
    if (!shard.slots.empty()) ++counts[order.front()];
    masters[shard.group] = FirstUsable(state, order, silent);
  }
  return masters;
}

}  // namespace

MasterMap::MasterMap(const ClusterState& state, const std::set<NodeId>& silent, NodeId only_master,
                     const MasterMap* previous)
    : first_master_(only_master) {
  if (state.shards.empty()) return;
  if (state.shards.size() > 1 || IsMajoritySilent(state.shards.front().replicas, silent)) {
    of_shard_ = SpreadShards(state, silent);
  }
  for (const ShardPlacement& shard : state.shards) {
    if (shard.slots.empty()) continue;
    const NodeId master = OfShard(shard.group);
    slots_[master].Add(shard.slots);
    // The last shard counts, because shard 1 is on every node and would get all replicas.
    for (const NodeId replica : shard.replicas) of_node_[replica] = master;
  }
  for (const auto& [master, slots] : slots_) of_node_[master] = master;
  if (!slots_.empty()) first_master_ = slots_.begin()->first;
  if (previous != nullptr) epoch_ = previous->epoch_ + (previous->slots_ == slots_ ? 0 : 1);
}

NodeId MasterMap::OfShard(GroupId group) const {
  const auto found = of_shard_.find(group);
  return found == of_shard_.end() ? first_master_ : found->second;
}

NodeId MasterMap::OfNode(NodeId node) const {
  const auto found = of_node_.find(node);
  return found == of_node_.end() ? first_master_ : found->second;
}

SlotSet MasterMap::SlotsOf(NodeId node) const {
  const auto found = slots_.find(OfNode(node));
  return found == slots_.end() ? SlotSet() : found->second;
}

}  // namespace seshat
