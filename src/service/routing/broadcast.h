// Commands that every node runs for itself, such as PUBLISH.
#pragma once

#include <vector>

#include "routing/future.h"
#include "routing/shard_calls.h"

namespace seshat {

// Sends the command to all other nodes, and gives the replies of those that answer within a second.
// The messages that a lane publishes in one turn share one request to each node, and keep their
// order. Pub/sub commands do not wait for a slow node that has no subscribers.
Future<std::vector<Reply>> Broadcast(const ShardCalls& calls, const CommandSpec& spec,
                                     Arguments arguments);

}  // namespace seshat
