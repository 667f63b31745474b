#include "seshat/cross_shard/shard_reader.h"

#include <algorithm>
#include <utility>

#include "seshat/keyspace/command_stops.h"

namespace seshat {

void CountReadConflict(const Environment& env) {
  env.Count(
      "cross_shard_conflicts_total",
      "Reads and batches across shards that ran again, because a key had changed or was locked.");
}

const GroupReplica* ShardReader::ReplicaOf(GroupId shard) const {
  const ShardRoute* const route = table_->FindGroup(shard);
  return route != nullptr && HasCurrentReplica(*route, node_) ? &route->replica : nullptr;
}

const ChangeTable* ShardReader::ChangesOf(GroupId shard) const {
  const GroupReplica* const replica = ReplicaOf(shard);
  return replica != nullptr ? &replica->info->changes : nullptr;
}

bool ShardReader::HasAllReplicas() const {
  return std::ranges::all_of(table_->shards(), [this](const ShardRoute& route) {
    return HasCurrentReplica(route, node_);
  });
}

bool ShardReader::HasLostReplica(const GatheredRows& rows) const {
  bool has_lost = false;
  rows.ForEachRead([&](GroupId shard, const ReadSet& /*reads*/) {
    const GroupReplica* const replica = ReplicaOf(shard);
    has_lost = has_lost || (replica != nullptr && replica->info->hints.is_closed());
  });
  return has_lost;
}

UnixMillis ShardReader::TimeOf(GroupId shard) {
  if (const auto known = times_.find(shard); known != times_.end()) return known->second;
  const GroupReplica* const replica = ReplicaOf(shard);
  return replica == nullptr ? UnixMillis() : times_[shard] = replica->group->CurrentStamp();
}

UnixMillis ShardReader::TimeOf(const SlotSet& slots, GatheredRows& rows) {
  UnixMillis time;
  const auto add = [&](GroupId shard) {
    time = std::max(time, TimeOf(shard));
    // Without locks a key may have been written since the time was sampled.
    if (rows.options().held.empty()) time = std::max(time, rows.ClockOf(shard));
  };
  for (const SlotRange& range : slots) {
    if (range.first == range.last) {
      add(ShardOf(range.first));
    } else {
      for (const auto& [shard, scope] : table_->Split({.slots = {range}})) add(shard);
    }
  }
  if (time == UnixMillis()) add(kFirstDataGroup);
  return time;
}

bool ShardReader::Fetch(GroupId shard, const v1::FetchRequest& request, v1::FetchReply& reply) {
  if (task_ == nullptr) throw NotInMemory{};
  if (may_fetch_ && !may_fetch_()) return false;
  const CallStatus fetched =
      task_->Await<void>([&] { return transaction_->Fetch({{shard, request}}); });
  if (!fetched) return false;
  reply = std::move(transaction_->fetched().at(shard));
  return true;
}

}  // namespace seshat
