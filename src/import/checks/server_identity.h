// Whether two addresses lead to the same data. A server that does not tell passes these checks.
// Every function throws ImportFailure.
#pragma once

#include <vector>

#include "import_target.h"
#include "server_client.h"
#include "server_link.h"
#include "seshat/import/redis_endpoint.h"

namespace seshat {

// Fails if the source is the target, its replica, its primary or a node of its cluster.
void RequireSeparateSource(ServerClient& target, ServerLink& source);
// The same for servers without ids: fails if the source has the checkpoint that was just stored.
void RequireSourceWithoutCheckpoint(const ImportTarget& target, const RedisEndpoint& source);
// Fails if one of `nodes` answers, and is no part of the target.
void RequireOneTarget(ServerClient& target, const std::vector<RedisEndpoint>& nodes);

}  // namespace seshat
