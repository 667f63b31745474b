// The commands that a node answers itself, without the keys: about the connection, the server and
// the cluster. With the data commands they are all that a client can call.
#pragma once

#include <expected>
#include <span>
#include <string_view>

#include "seshat/base/time.h"
#include "seshat/commands/command_spec.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/client_events.h"
#include "seshat/resp/reply.h"

namespace seshat {

std::span<const CommandSpec> AclCommands();
std::span<const CommandSpec> ClientCommands();
std::span<const CommandSpec> ClusterCommands();
std::span<const CommandSpec> ConnectionCommands();
std::span<const CommandSpec> DebugCommands();
std::span<const CommandSpec> MemoryCommands();
std::span<const CommandSpec> ObservationCommands();
std::span<const CommandSpec> PubSubCommands();
std::span<const CommandSpec> ScriptCommands();
std::span<const CommandSpec> ServerCommands();

// For how long DEBUG SLEEP with these arguments holds this node's clients up; 0: it is another
// DEBUG, or not allowed.
Duration SleepOf(const Session& session, Arguments arguments);

// CLIENT HELP and its like.
Reply TellHelp(Session& session, Arguments arguments);

// CLIENT SETNAME, and HELLO's option.
Reply SetClientName(std::string_view name, Session& session);

// CLIENT IDEMPOTENCY id number.
std::expected<CommandNumber, Reply> ReadRetry(std::string_view user, Arguments words);

// The database that SELECT names, or SELECT's error reply.
std::expected<int, Reply> ParseDatabase(std::string_view number);

// Everything that a client can call.
const CommandTable& AllCommands();

}  // namespace seshat
