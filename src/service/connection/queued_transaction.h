// What a client queued between MULTI and EXEC, on its way to the shard.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "connection/session.h"

namespace seshat {

// The commands of a transaction that this node runs itself, by their place among the others.
using OwnCommands = std::vector<std::pair<std::size_t, QueuedCommand>>;

// Threads: a value type.
struct QueuedTransaction {
  std::string encoded;     // EncodeTransaction
  bool only_reads = true;  // it never has to become an entry of the log
  bool runs_scripts = false;
  OwnCommands own_commands = {};
};

// With `logs_messages`, PUBLISH stays in the transaction (PipelineRole::publishes).
QueuedTransaction EncodeQueued(const Session& session, bool logs_messages);

// Runs `own_commands` once the shard has run the others, and merges their replies into `reply`.
Reply CompleteExec(Session& session, const ShardCalls& calls, Reply reply,
                   const OwnCommands& own_commands);

// A client's command as a DataCommand.
std::string EncodeForShard(const Session& session, int database, const CommandSpec& spec,
                           Arguments arguments);

}  // namespace seshat
