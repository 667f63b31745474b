// How one decoded command runs on a keyspace: for the applier, and for what the leader runs ahead
// of the log (script_round.h). Both must come to the same rows. Errors are thrown: StoreFailure
// (command_stops.h).
#pragma once

#include <optional>
#include <utility>

#include "seshat/apply/executor.h"

namespace seshat {

// Empty: there is no such row. It also throws NotInMemory.
RowData RowOrThrow(std::string_view row_key, Result<Lookup> row);
// For bytes from the log or the store.
void DecodeOrThrow(std::string_view bytes, DataCommand& command);
// Pre: the table has the command, and its arguments fit.
const CommandSpec& SpecOf(const DataCommand& command);

// Runs a command or transaction whole, or not at all if it exceeds a budget of `bytes_max`.
template <typename Run>
Reply RunWithinBudget(Keyspace& rows, std::uint64_t bytes_max, const ApplyOptions& options,
                      const Run& run) {
  if (bytes_max == 0) return run();
  struct Scope {
    ~Scope() {
      rows.ReleaseSavepoint();
      rows.SetBudget({});
    }
    Keyspace& rows;
  };
  rows.SetBudget(
      CommandBudget::AtLevel(rows.applied().feature_level, bytes_max, options.on_large_command));
  rows.SetSavepoint();
  const Scope scope{rows};
  try {
    Reply reply = run();
    rows.ChargeLastEdit();
    return reply;
  } catch (OverBudget& over) {
    rows.RollBack();
    rows.BeginCommand();  // it counts, like any other command that fails
    return std::move(over.reply);
  }
}

// Why the shard turns the command away. Nothing: it may run. A client that has been blocked on one
// key since before it was parked takes effect before the parts that have yet to run.
std::optional<TurnedAway> WhyNotRun(const DataCommand& command, const Keyspace& rows,
                                    bool is_blocked = false);
// A blocking command of a client. Throws MustWait when it finds nothing.
Reply RunBlockingCommand(const DataCommand& command, Keyspace& rows, const ApplyOptions& options,
                         bool has_waited);
// Whether it has run before is the caller's to know.
Reply RunDataCommand(const DataCommand& command, Keyspace& rows, const ApplyOptions& options);
// Attributes the key changes from `first` on to a command, unless they have one. Call it before
// blocked clients are served: their changes are nobody's, so all tracking clients hear of them.
void SignChanges(Keyspace& rows, std::size_t first, const CommandOrigin& origin);
// After each command that may have changed what clients wait for.
void ServeWaitingClients(Keyspace& rows, const ApplyOptions& options);

// The steps of cross-shard transactions and slot moves (shard_commands.cc).
std::span<const CommandSpec> ShardCommands();
std::span<const CommandSpec> ShardReadCommands();
std::span<const CommandSpec> CensusCommands();

}  // namespace seshat
