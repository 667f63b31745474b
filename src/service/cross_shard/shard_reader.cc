#include "cross_shard/shard_reader.h"

#include <algorithm>
#include <utility>

#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

// Their roots fit into one reply. Further keys are fetched when they are read.
constexpr int kKeysFetchedAheadMax = 4096;

}  // namespace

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

void ShardReader::AskFor(const CommandSpec& spec, int database, Arguments arguments,
                         FetchRequests& requests) const {
  for (const std::string_view key : KeysOf(spec, arguments)) {
    const GroupId shard = ShardOf(SlotOf(key));
    if (ReplicaOf(shard) != nullptr || requests[shard].roots_size() >= kKeysFetchedAheadMax)
      continue;
    v1::RootRequest& root = *requests[shard].add_roots();
    root.set_row_key(ValueRowKey(RowKind::kValue, database, key));
    root.set_first_page(1);
  }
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
  const Reply result = task_->Await([&] { return transaction_->Fetch({{shard, request}}); });
  if (result.IsError()) return false;
  reply = std::move(transaction_->fetched().at(shard));
  return true;
}

}  // namespace seshat
