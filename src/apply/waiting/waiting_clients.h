// Waiting clients: blocking commands that found nothing, such as BLPOP on an empty list.
//
// They wait in the state, in the order in which they came, so a change of leader loses neither them
// nor their order. The command that gives a key what one of them waits for serves it in the same
// log entry: nobody else sees the element in between. The client's node learns of it from the
// events of that entry (client_events.h).
//
// A client whose node has died must not get an element. So after a change of leader each node first
// says that its clients still wait, and until then who stands behind them waits too. When the
// leader does not hear a node, it logs that ahead of the next write. The clients of that node are
// then skipped, but keep their places.
// Source: docs/design.md#blocked-clients.
#pragma once

#include <functional>
#include <optional>
#include <span>

#include "seshat/apply/data_command.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/resp/reply.h"

namespace seshat {

// The command as it runs when there may be something for it.
// Lifetime: its arguments lie in those of `command` or `wait`.
DataCommand WaitingForm(const DataCommand& command, const MustWait& wait);

// The client waits for a change of one of the command's keys. Replies "WAITING <number> <ms>": what
// it waits as, and how long it wants to, 0 for ever. No command that blocks has a reply like that.
Reply BeginWaiting(Keyspace& rows, const CommandSpec& spec, const DataCommand& command,
                   const MustWait& wait);

// Runs a command that waits once more. Nothing: it has to go on waiting.
using RunWaiting = std::function<std::optional<Reply>(const DataCommand& command)>;
// After a command has changed keys: serves who waits for them, first come, first served.
void ServeWaiting(Keyspace& rows, const RunWaiting& run);

// `row_key` has the database as SELECT knows it.
bool HasBlockedClients(Keyspace& rows, std::string_view row_key);
// Whether the next client that would be served from this key uses other keys too.
bool IsAwaitedWithOtherKeys(Keyspace& rows, int database, std::string_view key);

// A lock or a part has ended, or a node was confirmed: the clients that were deferred get their
// turn.
void ResumeWaiting(Keyspace& rows);
// Slots have become foreign. Who waits for a key in them is served with an array: the reply of
// TurnedAway::kElsewhere, and the command that its node has to route again.
void TurnAwayWaiting(Keyspace& rows);

// Commands that nodes send for their clients, and that no client can send.
//   SESHAT.ENDWAITING number TIMEOUT|ERROR|GONE   -> 1, or 0 if it has been served
//   SESHAT.KEEPWAITING node first_session         -> how many of the node's clients still wait:
//                                                    those of this start; 0: of none
//   SESHAT.CHECKWAITING number session            -> 1 if it waits; else the event of its reply is
//                                                    repeated
//   SESHAT.ABSENTNODES: see reply_delivery.h
std::span<const CommandSpec> WaitingCommands();

}  // namespace seshat
