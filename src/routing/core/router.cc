#include "seshat/routing/router.h"

#include <algorithm>
#include <utility>

#include "seshat/apply/command_scope.h"
#include "seshat/commands/command_table.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {

RoutingTable::RoutingTable(std::shared_ptr<const ClusterState> state,
                           const std::map<GroupId, GroupReplica>& replicas, NodeId node)
    : state_(std::move(state)), replicas_(replicas) {
  for (const ShardPlacement& placement : state_->shards) {
    const auto index = static_cast<std::uint16_t>(shards_.size());
    const auto replica = replicas.find(placement.group);
    // A replica that its group has removed hears nothing any more.
    const bool is_usable =
        replica != replicas.end() &&
        (placement.group == kFirstDataGroup ||
         std::ranges::count(placement.replicas, node) + std::ranges::count(placement.wanted, node) >
             0);
    shards_.push_back({.id = placement.group,
                       .replica = is_usable ? replica->second : GroupReplica{},
                       .replicas = placement.replicas});
    for (const SlotRange& range : placement.slots) {
      for (std::uint32_t slot = range.first.value(); slot <= range.last.value(); ++slot) {
        shard_of_slot_[slot] = index;
      }
    }
  }
}

std::expected<const ShardRoute*, Reply> RoutingTable::Find(const CommandSpec& spec,
                                                           Arguments arguments) const {
  // With one shard nobody needs to know keys or slots.
  if (shards_.size() == 1) return &shards_.front();
  return Find(ScopeOf(spec, arguments));
}

std::expected<const ShardRoute*, Reply> RoutingTable::Find(const CommandScope& scope) const {
  if (shards_.empty()) return std::unexpected(NotFoundedYet());
  const std::size_t index =
      scope.texts || scope.slots.empty() ? 0 : shard_of_slot_[scope.slots.begin()->first.value()];
  // FLUSHALL must release held expiry in shard 1 too, even if that has no slots.
  if (index != 0 && scope.slots.IsAll()) return nullptr;
  return state_->shards[index].slots.Contains(scope.slots) ? &shards_[index] : nullptr;
}

bool RoutingTable::NeedsCoordinator(const ShardRoute* route, const CommandNumber& retry) const {
  // Shard 1 has the sessions of clients.
  return route == nullptr || (retry.session != 0 && route->id != kFirstDataGroup);
}

ShardScopes RoutingTable::Split(const CommandScope& scope) const {
  ShardScopes scopes;
  if (scope.texts) scopes[kFirstDataGroup].texts = true;
  for (const SlotRange& range : scope.slots) {
    Slot first = range.first;
    for (Slot slot = first; slot <= range.last; slot = slot.Next()) {
      if (slot < range.last && ShardOf(slot.Next()) == ShardOf(slot)) continue;
      scopes[ShardOf(slot)].slots.Add(SlotRange{std::exchange(first, slot.Next()), slot});
    }
  }
  return scopes;
}

const ShardRoute* RoutingTable::FindGroup(GroupId group) const {
  const auto it = std::ranges::lower_bound(shards_, group, {}, &ShardRoute::id);
  return it == shards_.end() || it->id != group ? nullptr : &*it;
}

bool HasCurrentReplica(const ShardRoute& route, NodeId self) {
  return route.replica.group != nullptr &&
         (route.id == kFirstDataGroup || std::ranges::binary_search(route.replicas, self));
}

void Router::AddReplica(GroupId group, GroupReplica replica) {
  MutexLock lock(mutex_);
  replicas_[group] = std::move(replica);
  replicas_version_.fetch_add(1, std::memory_order_release);
}

GroupReplica Router::RemoveReplica(GroupId group) {
  MutexLock lock(mutex_);
  const auto removed = replicas_.extract(group);
  replicas_version_.fetch_add(1, std::memory_order_release);
  return removed.empty() ? GroupReplica() : removed.mapped();
}

GroupReplica Router::FindReplica(GroupId group) const {
  MutexLock lock(mutex_);
  const auto replica = replicas_.find(group);
  return replica == replicas_.end() ? GroupReplica() : replica->second;
}

void Router::CatchUp(GroupId group, UniqueFunction<void(Status)> done) const {
  const std::shared_ptr<ShardGroup> replica = FindReplica(group).group;
  if (replica == nullptr) {
    return done(MakeError(ErrorCode::kUnavailable,
                          "this node has no replica of shard " + std::to_string(group.value())));
  }
  if (ReadPermit permit; replica->TryLeaseRead(permit)) return done({});
  replica->RequestRead([done = std::move(done)](const Result<ReadPermit>& permit) mutable {
    done(permit ? Status() : std::unexpected(permit.error()));
  });
}

// Both only grow, so the sum changes when either does.
std::uint64_t Router::Version() const {
  return source_.version() + replicas_version_.load(std::memory_order_acquire);
}

std::shared_ptr<const RoutingTable> Router::Table() {
  MutexLock lock(mutex_);
  const std::uint64_t version = Version();
  if (table_ == nullptr || table_version_ != version) {
    table_ = std::make_shared<const RoutingTable>(source_.Get(), replicas_, node_);
    table_version_ = version;
  }
  return table_;
}

void Router::Refresh(std::shared_ptr<const RoutingTable>& cached, std::uint64_t& cached_version) {
  const std::uint64_t version = Version();
  if (cached != nullptr && cached_version == version) return;
  cached = Table();
  cached_version = version;
}

std::map<GroupId, GroupReplica> Router::Replicas() const {
  MutexLock lock(mutex_);
  return replicas_;
}

}  // namespace seshat
