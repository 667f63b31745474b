// What a client queued between MULTI and EXEC, on its way to the shard.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "connection/session.h"

namespace seshat {

// Threads: a value type.
struct QueuedTransaction {
  std::string encoded;     // EncodeTransaction
  bool only_reads = true;  // it never has to become an entry of the log
  bool runs_scripts = false;
  // Commands that this node runs itself, by their place among the others.
  std::vector<std::pair<std::size_t, QueuedCommand>> own_commands = {};
};

QueuedTransaction EncodeQueued(const Session& session);

// A client's command for the log, or for the leader that runs it before: without passwords, and
// with the text of a script that only this node knows.
std::string EncodeForShard(ServiceContext& context, int database, const CommandSpec& spec,
                           Arguments arguments);

}  // namespace seshat
