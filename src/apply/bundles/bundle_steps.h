// The steps of bundles in the logs of shards. What each takes and answers is in shard.proto, and
// the protocol in docs/design.md#bundles.
//
// A bundle's id has a session and a number of its node. Under that number, shard 1 keeps whether
// the bundle was ordered or aborted. Under the next one, each shard keeps the replies of its part,
// because any node's step may run it.
#pragma once

#include "seshat/keyspace/transaction.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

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

// --- In shard 1 (orders.cc).

// A step without an order aborts the bundle. Either does nothing if the bundle is decided already.
Reply DecideBundle(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step);
void CloseOrders(ShardState& shard, const v1::ShardStep& step);

}  // namespace seshat
