// Preparation: with several shards, some commands that a node answers itself need other nodes
// first. SUBSCRIBE and CLIENT TRACKING need the events of all shards; CLUSTER and INFO need a
// survey.
#pragma once

#include "connection/session.h"
#include "seshat/routing/io_lane.h"
#include "seshat/routing/router.h"

namespace seshat {

// False: the command has to wait, and the client's inbox gets kGoOn when it is time to ask again.
// It waits for a few seconds at most. `is_next`: all earlier commands are answered; if not, ask
// again when they are.
bool IsPrepared(Session& session, IoLane& lane, const RoutingTable& table, const CommandSpec& spec,
                Arguments arguments, bool is_next);

}  // namespace seshat
