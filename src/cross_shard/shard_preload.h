// The first pass of a split: the keys go straight to the disks of the new shard's founders, and
// pass through no log. Source: docs/design.md#moving-slots.
#pragma once

#include "seshat/apply/slot_copy.h"
#include "seshat/routing/future.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Sends the pass that `copy` has begun, and starts the target of `move`. After OK, the target has a
// leader, and takes the later passes from the transaction `importing`.
// Lifetime: the arguments must outlive the result.
Future<Reply> PreloadShard(const ShardCalls& calls, const SlotMove& move,
                           const GroupReplica& source, const TransactionId& importing,
                           SlotCopy& copy);

}  // namespace seshat
