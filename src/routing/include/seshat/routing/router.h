// Router: which group has a key, and how this node reaches it.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <expected>
#include <map>
#include <memory>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/slot.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/commands/command_spec.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/replica/expiry_driver.h"
#include "seshat/replica/shard_group.h"
#include "seshat/replica/state_comparer.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

class ProposalGate;

// What this node has of a data group.
// Threads: immutable.
struct GroupReplica {
  std::shared_ptr<ShardGroup> group = {};
  std::shared_ptr<DataGroupInfo> info = {};
  std::shared_ptr<ExpiryDriver> expiry = {};
  std::shared_ptr<StateComparer> comparer = {};
  std::shared_ptr<ProposalGate> gate = {};
};

// A shard as requests are routed to it.
// Threads: immutable.
struct ShardRoute {
  GroupId id;
  GroupReplica replica;          // empty while this node has none
  std::vector<NodeId> replicas;  // of the whole cluster
};

// Whether this node's replica of the shard keeps up with it: a learner may be far behind, and a
// replica that was removed hears nothing any more.
bool HasCurrentReplica(const ShardRoute& route, NodeId self);

// Threads: immutable.
class RoutingTable {
 public:
  // `replicas` are those of `node`.
  RoutingTable(std::shared_ptr<const ClusterState> state,
               const std::map<GroupId, GroupReplica>& replicas, NodeId node = kNoNode);

  // The shard that has all that the command needs; shard 1 if it needs nothing; null if it needs
  // several. The error is the client's reply: the cluster has not been founded yet.
  // Lifetime: that of this table.
  std::expected<const ShardRoute*, Reply> Find(const CommandSpec& spec, Arguments arguments) const;
  std::expected<const ShardRoute*, Reply> Find(const CommandScope& scope) const;
  // Whether a command for which Find gave `route` must go to the coordinator. `retry`: as
  // UnsentCommand's.
  bool NeedsCoordinator(const ShardRoute* route, const CommandNumber& retry) const;
  // Pre: the cluster is founded.
  GroupId ShardOf(Slot slot) const { return shards_[shard_of_slot_[slot.value()]].id; }
  ShardScopes Split(const CommandScope& scope) const;
  // Null: no such shard.
  const ShardRoute* FindGroup(GroupId group) const;

  const ClusterState& state() const { return *state_; }
  const std::vector<ShardRoute>& shards() const { return shards_; }
  const std::map<GroupId, GroupReplica>& replicas() const { return replicas_; }

 private:
  const std::shared_ptr<const ClusterState> state_;
  const std::map<GroupId, GroupReplica> replicas_;
  std::vector<ShardRoute> shards_;                         // ascending by id
  std::array<std::uint16_t, kSlotCount> shard_of_slot_{};  // index into shards_
};

// Threads: thread-safe.
class Router {
 public:
  Router(const ClusterStateSource& source, NodeId node) : source_(source), node_(node) {}

  void AddReplica(GroupId group, GroupReplica replica) SESHAT_EXCLUDES(mutex_);
  // Both give an empty one when there is none.
  GroupReplica RemoveReplica(GroupId group) SESHAT_EXCLUDES(mutex_);
  GroupReplica FindReplica(GroupId group) const SESHAT_EXCLUDES(mutex_);
  // Calls back, on any thread or inside the call, when this node's replica has applied all that
  // was acknowledged before. Errors: as GroupDriver::RequestRead; kUnavailable without a replica.
  void CatchUp(GroupId group, UniqueFunction<void(Status)> done) const SESHAT_EXCLUDES(mutex_);

  // The newest table.
  std::shared_ptr<const RoutingTable> Table() SESHAT_EXCLUDES(mutex_);
  // Replaces `cached` if there is a newer table: no lock is taken when there is none.
  void Refresh(std::shared_ptr<const RoutingTable>& cached, std::uint64_t& cached_version)
      SESHAT_EXCLUDES(mutex_);

  std::map<GroupId, GroupReplica> Replicas() const SESHAT_EXCLUDES(mutex_);

 private:
  std::uint64_t Version() const;

  const ClusterStateSource& source_;
  const NodeId node_;
  std::atomic<std::uint64_t> replicas_version_{0};

  mutable Mutex mutex_;
  std::map<GroupId, GroupReplica> replicas_ SESHAT_GUARDED_BY(mutex_);
  std::shared_ptr<const RoutingTable> table_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t table_version_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
