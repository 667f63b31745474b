// Redirection: MOVED for clients that want to talk to leaders themselves.
//
// It only saves a hop. So a command is forwarded as usual whenever a redirection could do harm:
// when it depends on its connection, has keys of several slots, or no leader is known.
#pragma once

#include <optional>

#include "connection/session.h"
#include "seshat/routing/router.h"

namespace seshat {

// Whether the command reads all keys, of which this client sees only the slots of its node.
bool ReadsOwnSlots(const Session& session, const RoutingTable& table, const CommandSpec& spec);

// Whether RedirectionOf goes by a survey of the leaders for this command.
bool RedirectsBySurvey(const Session& session, const RoutingTable& table, const CommandSpec& spec,
                       Arguments arguments);
// "MOVED slot host:port". Nothing: this node serves the command.
std::optional<Reply> RedirectionOf(const Session& session, const RoutingTable& table,
                                   const CommandSpec& spec, Arguments arguments);

}  // namespace seshat
