// ShardTransaction: the coordinator's side of the protocol that locks slots in several shards and
// changes them together. What is changed is its user's business: a client's command, the hand-over
// of slots, or nothing. Source: docs/design.md#shards.
#pragma once

#include <map>

#include "routing/shard_calls.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

v1::ShardStep StepOf(const TransactionId& id);
// Whether the reply to a step is neither an error nor a refusal.
inline bool IsAccepted(const Reply& reply) {
  return !reply.IsError() && reply != Reply::Integer(0);
}
// Brings each write to its shard, then has the home forget the decision, without waiting for that.
// Pre: `decision` has writes, none of them the home's.
Future<Reply> DeliverDecision(ShardCalls calls, TransactionId id, const v1::Decision& decision);

// One call at a time. Each gives OK or an error reply for the client. After one that WhyTurnedAway
// knows, another transaction may succeed. End it with Commit or Abort; else the shards' leaders do,
// once it is destroyed.
// Threads: owned by the lane's executor. Lifetime: it outlives its calls.
class ShardTransaction {
 public:
  // `needs_room`: as ShardCalls::Step.
  ShardTransaction(ShardCalls calls, GroupId home, bool needs_room);
  ~ShardTransaction();
  ShardTransaction(const ShardTransaction&) = delete;
  ShardTransaction& operator=(const ShardTransaction&) = delete;

  const TransactionId& id() const { return id_; }

  // Once. It waits for the lock in the first shard, which is the home or a move's source. With
  // `in_order` it then waits in one shard after the other. Else it asks all others at once, and
  // fails if it would have to wait.
  Future<Reply> Lock(ShardScopes scopes, bool in_order);
  // Locks all slots, users and scripts, and fetches. Pre: the home is shard 1.
  Future<Reply> LockAll();
  // Locks what `scopes` has beyond what is locked. It never waits.
  Future<Reply> Extend(ShardScopes scopes);
  // Sends each request that asks for something, or whose shard has new locks. Only this shows that
  // a shard serves the slots that were locked in it.
  Future<Reply> Fetch(std::map<GroupId, v1::FetchRequest> requests = {});
  const std::map<GroupId, v1::FetchReply>& fetched() const { return fetched_; }

  // `decision` has a write for each shard, or none at all. In the place of OK it may give an
  // array: the client's session has a reply already, and nothing was written.
  Future<Reply> Commit(v1::Decision decision = {});
  void Abort();

 private:
  Future<Reply> LockIn(GroupId group, bool extends, bool may_wait);
  Future<Reply> SendFetch(GroupId group, v1::FetchRequest& request);
  Reply TakeFetched(GroupId group, Reply reply);

  const ShardCalls calls_;
  const TransactionId id_;
  const bool needs_room_;
  MonotonicTime waits_until_;
  ShardScopes scopes_;
  bool locks_everything_ = false;
  std::map<GroupId, bool> locked_;  // where a lock was sent; true: it was fetched from since
  std::map<GroupId, v1::FetchReply> fetched_;
};

}  // namespace seshat
