// The subcommands of CLIENT that show or affect other connections, on whichever node those are.
// Each function that ends in "Here" is the part that another node runs for its own clients.
#pragma once

#include "connection/session.h"

namespace seshat {

// CLIENT INFO
Reply DescribeOwnClient(Session& session, Arguments arguments);
// CLIENT LIST [TYPE normal|master|replica|pubsub] [ID client-id ...]
Future<Reply> ListClients(const AsyncCall& call);
Reply ListClientsHere(Routing& routing, Arguments arguments);
// CLIENT KILL addr, or CLIENT KILL filter value [filter value ...]
Future<Reply> KillClients(const AsyncCall& call);
Reply KillClientsHere(Routing& routing, Arguments arguments);
// CLIENT UNBLOCK client-id [TIMEOUT|ERROR]
Future<Reply> UnblockClient(const AsyncCall& call);
Reply UnblockClientHere(Routing& routing, Arguments arguments);
// CLIENT PAUSE timeout [WRITE|ALL]
Future<Reply> PauseClients(const AsyncCall& call);
Future<Reply> UnpauseClients(const AsyncCall& call);

}  // namespace seshat
