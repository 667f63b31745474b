// The first pass of a split: the keys go straight to the disks of the new shard's founders, and
// pass through no log. Source: docs/design.md#moving-slots.
#pragma once

#include "seshat/apply/slot_copy.h"
#include "seshat/routing/future.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Sends a view of the source, or the rest of one that an earlier attempt has begun to send, and
// starts the target of `move`. After OK, the target has a leader, and takes the passes of `copy`
// from the transaction `importing`. `places` are as for SlotCopy::BeginPass.
// Pre: the applier reports to `copy`. Lifetime: the arguments must outlive the result.
Future<Reply> PreloadShard(const ShardCalls& calls, const SlotMove& move,
                           const GroupReplica& source, const TransactionId& importing,
                           const DatabasePlaces& places, SlotCopy& copy);

}  // namespace seshat
