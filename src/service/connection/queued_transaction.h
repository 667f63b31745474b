// What a client queued between MULTI and EXEC, on its way to the shard.
#pragma once

#include <cstddef>
#include <optional>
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

// Runs a transaction's own commands once the shard has run the others, and merges the replies.
// Threads: owned by the connection's I/O executor.
class ExecCompletion {
 public:
  ExecCompletion(const CommandSpec& spec, MonotonicTime started_at, OwnCommands own_commands)
      : spec_(&spec), started_at_(started_at), own_commands_(std::move(own_commands)) {}

  // Takes the shard's reply, and returns that of EXEC. If it returns none, run awaited() through
  // NodePolicy::serve_async, and call again with the reply of that command.
  std::optional<Reply> Advance(Session& session, const ShardCalls& calls, Reply reply);
  const QueuedCommand& awaited() const { return own_commands_[next_own_].second; }

  // Of the EXEC.
  const CommandSpec* spec() const { return spec_; }
  MonotonicTime started_at() const { return started_at_; }

 private:
  // Moves the shard's replies that come before the command at `place`.
  void TakeApplied(std::size_t place);

  const CommandSpec* spec_;
  MonotonicTime started_at_;
  OwnCommands own_commands_;
  std::size_t next_own_ = 0;
  bool has_begun_ = false;
  std::vector<Reply> applied_;
  std::optional<Reply> dropped_;  // the error in place of `applied_`, if that was too large
  std::size_t next_applied_ = 0;
  std::vector<Reply> replies_;
};

// A client's command as a DataCommand.
std::string EncodeForShard(const Session& session, int database, const CommandSpec& spec,
                           Arguments arguments);

}  // namespace seshat
