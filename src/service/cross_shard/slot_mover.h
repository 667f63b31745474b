// One attempt at a move of slots, by the leader of its source. Whatever step it is stopped at, the
// next attempt, on any node, begins the copy again or goes on behind the hand-over.
// Source: docs/design.md#shards.
#pragma once

#include "routing/shard_calls.h"
#include "seshat/cluster/cluster_state.h"

namespace seshat {

// Gives OK when the system group knows that the move is finished, else what stopped it.
// Threads: on a lane that may block.
Future<Reply> AttemptMove(const ShardCalls& calls, const SlotMove& move,
                          const GroupReplica& source);

// Removes all keys in the shard's foreign slots. `id` is that of the import under way, if any.
// Pre: without an import, this node has a replica.
Future<Reply> PurgeForeignKeys(ShardCalls calls, GroupId group, TransactionId id);

}  // namespace seshat
