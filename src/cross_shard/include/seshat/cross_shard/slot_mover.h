// One attempt at a move of slots, by the leader of its source. Whatever step it is stopped at, the
// next attempt, on any node, continues from what the target has, or behind the hand-over.
// Source: docs/design.md#moving-slots.
#pragma once

#include "seshat/cluster/cluster_state.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Gives OK when the system group knows that the move is finished or canceled, else what stopped it.
// Threads: on a lane that may block.
Future<Reply> AttemptMove(const ShardCalls& calls, const SlotMove& move,
                          const GroupReplica& source);

// Keeps later attempts from handing over, and tells the system group whether an earlier one has.
// Needs the target only if a hand-over is in progress. Repeat it while the move `is_canceling`.
// Pre: this node has a replica of the source.
Future<Reply> AttemptCancel(ShardCalls calls, SlotMove move);

// Removes all keys in the shard's foreign slots. `id` is that of the import under way, if any.
// `slots`, unless empty, limits the search (ShardStep.purge_slots).
// Pre: without an import, this node has a replica.
Future<Reply> PurgeForeignKeys(ShardCalls calls, GroupId group, TransactionId id,
                               SlotSet slots = {});

}  // namespace seshat
