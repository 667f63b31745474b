// One attempt at a move of slots, by the leader of its source. Whatever step it is stopped at, the
// next attempt, on any node, begins the copy again or goes on behind the hand-over.
// Source: docs/design.md#shards.
#pragma once

#include <functional>
#include <string>

#include "routing/shard_calls.h"
#include "seshat/cluster/cluster_state.h"

namespace seshat {

// As Service::ProposeSystemCommand.
using ProposeToSystem = std::function<void(std::string, UniqueFunction<void(Result<Reply>)>)>;

// `done` gets OK when the system group knows that the move is finished, else what stopped it.
// Threads: on a lane that may block.
void AttemptMove(const ShardCalls& calls, const SlotMove& move, const GroupReplica& source,
                 const ProposeToSystem& propose, ShardCalls::Done done);

// Removes all keys in the shard's foreign slots. `id` is that of the import under way, if any.
void PurgeForeignKeys(const ShardCalls& calls, GroupId group, const TransactionId& id,
                      ShardCalls::Done done, const std::string& from = "");

}  // namespace seshat
