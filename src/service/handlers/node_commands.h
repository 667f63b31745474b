// The commands that a node answers itself, without the keys: about the connection, the server and
// the cluster. With the data commands they are all that a client can call.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "connection/session.h"
#include "seshat/clients/command_text.h"
#include "seshat/commands/command_spec.h"
#include "seshat/commands/command_table.h"
#include "seshat/resp/reply.h"

namespace seshat {

std::span<const CommandSpec> AclCommands();
std::span<const CommandSpec> ClientCommands();
std::span<const CommandSpec> ClusterCommands();
std::span<const CommandSpec> ConfigCommands();
std::span<const CommandSpec> ConnectionCommands();
std::span<const CommandSpec> DebugCommands();
std::span<const CommandSpec> InfoCommands();
std::span<const CommandSpec> LeaderCommands();
std::span<const CommandSpec> MemoryCommands();
std::span<const CommandSpec> MigrateCommands();
std::span<const CommandSpec> ObjectCommands();
std::span<const CommandSpec> ObservationCommands();
std::span<const CommandSpec> PubSubCommands();
std::span<const CommandSpec> ScriptCommands();
std::span<const CommandSpec> SentinelCommands();
std::span<const CommandSpec> ServerCommands();
std::span<const CommandSpec> SyncCommands();

extern const CommandSpec kClusterFailover;
extern const CommandSpec kClusterSlotStats;

inline constexpr CommandFlag kAnyTime = CommandFlag::kLoading | CommandFlag::kStale;

// The row of a command without keys. `serve` is null if `policy` says how it runs.
constexpr CommandSpec NodeCommand(std::string_view full_name, int arity, CommandFlag flags,
                                  AclCategory categories, SessionFunction serve,
                                  const NodePolicy& policy = {}) {
  return {.full_name = full_name,
          .arity = arity,
          .flags = flags,
          .categories = categories,
          .serve = serve,
          .node = policy};
}

// For NodePolicy::is_secret: all arguments from kFirst on.
template <std::size_t kFirst>
bool SecretFrom(Arguments /*arguments*/, std::size_t position) {
  return position >= kFirst;
}

// The error for a command of Redis Cluster on a node that does not call itself a cluster.
std::optional<Reply> RefusalOutsideCluster(const Environment& env);
template <SessionFunction kServe>
Reply OnlyInCluster(Session& session, Arguments arguments) {
  if (std::optional<Reply> refusal = RefusalOutsideCluster(session.node->env)) return *refusal;
  return kServe(session, arguments);
}

// CLIENT HELP and its like.
Reply TellHelp(Session& session, Arguments arguments);
// INFO ALL without text that clients chose, and without Keyspace, which needs other nodes.
std::string ShareableInfo(const Session& session);
// CLIENT SETNAME, and HELLO's option.
Reply SetClientName(std::string_view name, Session& session);
// Takes all of the node's configuration, or nothing. Pre: arguments are those of CONFIG SET.
Reply SetConfig(Subsystems& node, Arguments arguments, LogLevel log_level);
// The session of an id of CLIENT IDEMPOTENCY. It always has the bit kClientSession, so a client
// cannot name a node's session.
std::uint64_t SessionOfId(std::string_view user, std::uint64_t id);
// A node's name among Redis Cluster clients: 40 hex digits made of the cluster's id and the node's.
std::string ClusterNodeName(const std::string& cluster_id, NodeId node);

// Everything that a client can call.
const CommandTable& AllCommands();

}  // namespace seshat
