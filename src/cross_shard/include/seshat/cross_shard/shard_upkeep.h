// ShardUpkeep: ends transactions and bundles whose node has gone. For the shards that this node
// leads it also moves slots and corrects clocks as the shard map says, and removes leftover keys
// and garbage. Source: docs/design.md#shards.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <utility>

#include "seshat/cross_shard/clock_upkeep.h"
#include "seshat/cross_shard/slot_mover.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Threads: owned by the lane's executor, which may block.
class ShardUpkeep : public std::enable_shared_from_this<ShardUpkeep> {
 public:
  explicit ShardUpkeep(ShardCalls calls) : calls_(std::move(calls)) {}

  // It goes on until the service stops. Thread-safe.
  void Start();

 private:
  // A lock, a decision, a part or an order, and the shard that has it.
  struct Leftover {
    GroupId shard = {};
    TransactionId id = {};
    bool is_bundle = false;

    auto operator<=>(const Leftover&) const = default;
  };
  // Each kind runs beside the others, so that a stuck move holds up neither.
  enum class Work { kMove, kCancel, kClock, kGarbage };
  enum class CoordinatorAnswer { kOpen, kClosed, kNone };

  void Round();
  void LookAfter(GroupId group, const GroupReplica& replica, const SlotMove* move,
                 std::set<Leftover>& seen);
  // A follower watches the transactions that its leader coordinates. If the leader dies, their
  // recovery begins during the election.
  void WatchLeader(GroupId group, const GroupReplica& replica, std::set<Leftover>& seen);
  // The shard gets no other such work until `work` has ended.
  void Track(GroupId group, Work kind, const Future<Reply>& work);
  // Ends the transaction unless its coordinator still has it. Returns whether its decision has
  // been delivered and removed, which this replica may apply much later.
  Future<bool> Resolve(Leftover leftover);
  Future<CoordinatorAnswer> AskCoordinator(const TransactionId& id) const;
  bool HasRemoteLeader(GroupId group) const;

  const ShardCalls calls_;
  // When each is to be looked at next; kNever: that is under way, or no longer needed.
  std::map<Leftover, MonotonicTime> leftovers_;
  std::map<std::pair<GroupId, Work>, MonotonicTime> work_;
  ClockSkewMonitor skew_;
};

}  // namespace seshat
