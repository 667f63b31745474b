// Commands that every node runs for itself, such as PUBLISH.
#pragma once

#include <cstdint>
#include <vector>

#include "seshat/routing/future.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Sends the command to all other nodes, and gives the replies of those that answer within a second.
// The messages that a lane publishes in one turn share one request to each node, and keep their
// order. Pub/sub commands do not wait for a slow node that has no subscribers.
// `message_number` is set for a message that is also in the log.
Future<std::vector<Reply>> Broadcast(const ShardCalls& calls, const CommandSpec& spec,
                                     Arguments arguments, std::uint64_t message_number = 0);

// Calls `done` when the messages that the lane has broadcast so far are no longer awaited.
void AfterBroadcastMessages(IoLane& lane, UniqueFunction<void()> done);
// Until the subscribers of all nodes have the messages in the log of `group`, `through` that index,
// so that no later message of the same client overtakes them. Waits a second at most.
Future<CallStatus> AwaitLoggedMessages(const ShardCalls& calls, GroupId group, LogIndex through);
// Whether a node that may have subscribers is behind with its answers.
bool AreBroadcastsLate(IoLane& lane);

}  // namespace seshat
