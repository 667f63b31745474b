// ShardTransaction: the coordinator's side of the protocol that locks slots in several shards and
// changes them together. What is changed is its user's business: a batch of commands, the hand-over
// of slots, or nothing. Source: docs/design.md#writes-across-shards.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>

#include "seshat/routing/shard_calls.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

v1::ShardStep StepOf(const TransactionId& id);
// Adds those of `orders` that name `shard`.
void AddOrders(v1::ShardStep& step, std::span<const BundleOrder> orders, GroupId shard);
// Whether the reply to a step is neither an error nor a refusal.
inline bool IsAccepted(const Reply& reply) {
  return !reply.IsError() && reply != Reply::Integer(0);
}
// Brings each write to its shard. Pre: none of them is the home's.
Future<CallStatus> DeliverDecision(ShardCalls calls, TransactionId id, v1::Decision decision);
// Pre: it is delivered.
Future<CallResult<Reply>> ForgetDecision(const ShardCalls& calls, const TransactionId& id);
// Until the locks have ended that hold any of the slots now, for half a second at most.
Future<CallStatus> AwaitLocks(const ShardCalls& calls, GroupId group, const SlotSet& slots);

// What only the transaction of a batch has.
struct BatchTerms {
  Term term = {};  // see TransactionId
  // A shard that takes longer for a step before the decision has failed.
  std::optional<Duration> timeout = {};
  std::set<GroupId> full_shards = {};  // in which it needs no room
};

// One call at a time. Only Decide and Commit can fail with an unknown outcome. End it with one of
// them or with Abort; else the shards' leaders do, once it is destroyed. Threads: owned by the
// lane's executor. Lifetime: it outlives its calls, except Deliver.
class ShardTransaction {
 public:
  // `needs_room`: as ShardCalls::Step.
  ShardTransaction(ShardCalls calls, GroupId home, bool needs_room, BatchTerms batch = {});
  ~ShardTransaction();
  ShardTransaction(const ShardTransaction&) = delete;
  ShardTransaction& operator=(const ShardTransaction&) = delete;

  const TransactionId& id() const { return id_; }

  // Before any lock. The locks then run the open orders of `home`, shard 1's state, and overtake
  // all other parts. The decision is refused if there is a further order. Pre: the id has a term.
  void Overtake(const ShardState& home) { orders_ = {home.orders, home.order_count}; }
  // Once. It waits for the lock in the first shard, which is the home or a move's source. It waits
  // in the others too if `waits`, and otherwise fails if it would have to.
  Future<CallStatus> Lock(ShardScopes scopes, bool waits);
  // Locks all slots, users and scripts, and fetches. Pre: the home is shard 1.
  Future<CallStatus> LockAll();
  // Locks what `scopes` has beyond what is locked. It never waits.
  // Pre: Lock has succeeded, or the id has a term.
  Future<CallStatus> Extend(ShardScopes scopes);
  const ShardScopes& scopes() const { return scopes_; }

  // Sends the requests, and an empty one to each other shard that has new locks. Only this shows
  // that a shard serves the slots that were locked in it.
  Future<CallStatus> Fetch(std::map<GroupId, v1::FetchRequest> requests = {});
  std::map<GroupId, v1::FetchReply>& fetched() { return fetched_; }
  // Gives the number of the tree in that shard.
  Future<CallResult<std::uint64_t>> Stage(GroupId group, v1::StagedPages pages);
  // The shards that have caused an error, other than by the lock of another transaction.
  const std::map<GroupId, CallFailure>& failures() const { return failures_; }

  // `decision` has a write for each shard that is locked, or none at all. If the home refuses it,
  // the transaction is aborted.
  Future<CallStatus> Decide(v1::Decision decision);
  // After Decide has succeeded: brings the writes to their shards, and unlocks.
  Future<CallStatus> Deliver();
  // Both. A shard that cannot be reached keeps its lock until the home's leader has reached it.
  Future<CallStatus> Commit(v1::Decision decision = {});
  void Abort();

 private:
  CallTimeout NewTimeout() const;
  bool NeedsRoom(GroupId group) const { return needs_room_ && !batch_.full_shards.contains(group); }
  std::unexpected<CallFailure> Fail(GroupId group, CallFailure failure);
  Future<CallStatus> LockIn(GroupId group, bool extends, bool may_wait, CallTimeout timeout);
  Future<CallResult<Reply>> SendFetch(GroupId group, v1::FetchRequest& request);
  CallStatus TakeFetched(GroupId group, CallResult<Reply> reply);

  const ShardCalls calls_;
  const BatchTerms batch_;
  const TransactionId id_;
  const bool needs_room_;
  struct KnownOrders {
    SharedList<BundleOrder> open;
    std::uint64_t count = 0;
  };
  std::optional<KnownOrders> orders_;  // set: it overtakes
  std::set<TransactionId> overtaken_;  // bundles whose guards its writes may break
  MonotonicTime waits_until_;
  ShardScopes scopes_;
  bool locks_everything_ = false;
  std::map<GroupId, bool> locked_;  // where a lock was sent; true: it was fetched from since
  std::map<GroupId, v1::FetchReply> fetched_;
  std::map<GroupId, CallFailure> failures_;
  v1::Decision undelivered_;
};

}  // namespace seshat
