// The pages of large values, which a transaction across shards sends ahead of its decision. No root
// leads to them until the decision is applied. Source: docs/design.md#writes-across-shards.
#pragma once

#include "shard_writes.h"

namespace seshat {

// Replies with the number of the tree, or 0 if `id` does not hold its lock.
Reply StagePages(Transaction& txn, const TransactionId& id, const v1::StagedPages& staged);
// The transaction has ended. Removes its trees, except those that `applied` has taken.
void EndStaging(Keyspace& rows, const TransactionId& id, const v1::ShardWrite& applied);

}  // namespace seshat
