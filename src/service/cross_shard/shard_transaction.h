// ShardTransaction: the coordinator's side of the protocol that locks slots in several shards and
// changes them together. What is changed is its user's business: a client's command, the hand-over
// of slots, or nothing. Source: docs/design.md#shards.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "routing/shard_calls.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

v1::ShardStep StepOf(const TransactionId& id);
// Whether the reply to a step is neither an error nor a refusal.
inline bool IsAccepted(const Reply& reply) {
  return !reply.IsError() && reply != Reply::Integer(0);
}
// Brings each write to its shard, then has the home forget the decision. `done` does not wait for
// that. Pre: `decision` has writes, none of them the home's.
void DeliverDecision(const ShardCalls& calls, const TransactionId& id, const v1::Decision& decision,
                     ShardCalls::Done done);

// One call at a time. Each `done` gets OK or an error reply for the client. After one that
// WhyTurnedAway knows, another transaction may succeed. End it with Commit or Abort; else the
// shards' leaders do, once it is destroyed.
// Threads: owned by the lane's executor.
class ShardTransaction : public std::enable_shared_from_this<ShardTransaction> {
 public:
  using Done = ShardCalls::Done;

  // `needs_room`: as ShardCalls::Step.
  ShardTransaction(ShardCalls calls, GroupId home, bool needs_room);
  ~ShardTransaction();
  ShardTransaction(const ShardTransaction&) = delete;
  ShardTransaction& operator=(const ShardTransaction&) = delete;

  const TransactionId& id() const { return id_; }

  // Once. It waits for the lock in the first shard, which is the home or a move's source. With
  // `in_order` it then waits in one shard after the other. Else it asks all others at once, and
  // fails if it would have to wait.
  void Lock(ShardScopes scopes, bool in_order, Done done);
  // Locks what `scopes` has beyond what is locked. It never waits. `done` may run inside the call.
  void Extend(ShardScopes scopes, Done done);
  // Sends each request that asks for something, or whose shard has new locks. Only this shows that
  // a shard serves the slots that were locked in it.
  void Fetch(std::map<GroupId, v1::FetchRequest> requests, Done done);
  const std::map<GroupId, v1::FetchReply>& fetched() const { return fetched_; }

  // `decision` has a write for each shard, or none at all. In the place of OK `done` may get an
  // array: the client's session has a reply already, and nothing was written.
  void Commit(v1::Decision decision, Done done);
  void Abort();

 private:
  void LockFrom(ShardScopes::const_iterator next, bool in_order, Done done);
  void SendLock(GroupId group, bool extends, bool may_wait, Done done);
  void AwaitLock(GroupId group, Done done);
  void SendFetch(GroupId group, v1::FetchRequest request, Done done);
  Reply TakeFetched(GroupId group, Reply reply);
  void OnDecided(Reply reply, const v1::Decision& for_others, Done done);

  const ShardCalls calls_;
  const TransactionId id_;
  const bool needs_room_;
  MonotonicTime waits_until_;
  ShardScopes scopes_;
  bool locks_everything_ = false;
  std::map<GroupId, bool> locked_;  // where a lock was sent; true: it was fetched from since
  std::map<GroupId, v1::FetchReply> fetched_;
};

// Locks everything in all shards, and fetches. `done` gets no transaction with an error.
void HoldAllShards(const ShardCalls& calls,
                   UniqueFunction<void(Reply, std::shared_ptr<ShardTransaction>)> done);

}  // namespace seshat
