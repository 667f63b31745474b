// ShardReader: how a run on GatheredRows reaches the shards of one routing table, and their clocks.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "seshat/apply/gathered_rows.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/cross_shard/waiting_task.h"

namespace seshat {

void CountReadConflict(const Environment& env);

// Threads: owned by the lane's executor, and during a run by the thread of that.
class ShardReader final : public ShardAccess {
 public:
  explicit ShardReader(const ShardCalls& calls)
      : table_(calls.table()), node_(calls.env().options.node) {}

  const RoutingTable& table() const { return *table_; }
  // Of this node; null: it has none that keeps up.
  const GroupReplica* ReplicaOf(GroupId shard) const;
  bool HasAllReplicas() const;
  // Whether a replica that `rows` has read was removed meanwhile. Nothing that was read counts
  // then.
  bool HasLostReplica(const GatheredRows& rows) const;

  // Fetch needs both, and throws NotInMemory without them.
  void FetchThrough(ShardTransaction* transaction, WaitingTask* task) {
    transaction_ = transaction;
    task_ = task;
  }
  // Fetch calls this first, and fails if it returns false.
  void BeforeFetch(std::function<bool()> may_fetch) { may_fetch_ = std::move(may_fetch); }

  // A shard's time is sampled once, so that each run of a command sees the same.
  UnixMillis TimeOf(GroupId shard);
  void NoteTime(GroupId shard, UnixMillis time) { times_.try_emplace(shard, time); }
  void ForgetTimes() { times_.clear(); }
  // For a command on these slots: the latest time of their shards, or that of shard 1.
  UnixMillis TimeOf(const SlotSet& slots, GatheredRows& rows);

  GroupId ShardOf(Slot slot) const override { return table_->ShardOf(slot); }
  const ChangeTable* ChangesOf(GroupId shard) const override;
  bool Fetch(GroupId shard, const v1::FetchRequest& request, v1::FetchReply& reply) override;

 private:
  const std::shared_ptr<const RoutingTable> table_;
  const NodeId node_;
  std::map<GroupId, UnixMillis> times_;
  ShardTransaction* transaction_ = nullptr;
  WaitingTask* task_ = nullptr;
  std::function<bool()> may_fetch_;
};

}  // namespace seshat
