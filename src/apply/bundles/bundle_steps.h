// The steps of bundles in the logs of shards. What each takes and answers is in shard.proto, and
// the protocol in docs/design.md#bundles.
//
// A bundle's id has a session and a number of its node. Under that number, shard 1 keeps whether
// the bundle was ordered or aborted. Under the next one, each shard keeps the replies of its part,
// because any node's step may run it.
#pragma once

#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

inline bool IsBundle(const TransactionId& id) {
  return id.session != 0 && (id.session & kClientSession) == 0;
}

// --- In every shard (parts.cc).

// `step.park()` has each unit's number in the bundle, and its Unit::Share::pieces with their
// length.
Reply ParkPart(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step);
void DropPart(Keyspace& rows, const TransactionId& bundle);

enum class RunEnd {
  kComplete,
  kLocked,  // the next part has to wait for a lock that has overtaken it
  kPaused,  // one step has done enough
};
// Runs the parts of `step.orders()` that the shard still has, in that order.
RunEnd RunParts(Transaction& txn, const v1::ShardStep& step);
// The step `run`.
Reply RunPartsAndReply(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step);

// --- The share of a unit that its node has run (guards.cc).

// Ascending. Throws an error reply if the message is malformed.
std::vector<KeyMark> GuardedKeys(const v1::GuardedWrite& guarded);
enum class GuardCheck {
  kCurrent,
  kStale,
  kAwaited,  // a client is blocked on one of the keys
};
GuardCheck CheckGuards(Transaction& txn, const v1::GuardedWrite& guarded);
void ApplyGuardedWrite(Transaction& txn, v1::ShardWrite& write);

// --- In shard 1 (orders.cc).

// A step without an order aborts the bundle. Either does nothing if the bundle is decided already.
Reply DecideBundle(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step);
void CloseOrders(ShardState& shard, const v1::ShardStep& step);

}  // namespace seshat
