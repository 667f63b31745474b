// The slots that a command needs, derived from its arguments. Nodes route by them, and a shard
// checks them before it applies the command.
#pragma once

#include <string_view>

#include "seshat/apply/data_command.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/shard_state.h"

namespace seshat {

CommandScope ScopeOf(const CommandSpec& spec, Arguments arguments);
// Of a client's command or transaction. Commands that `table` does not have need nothing.
CommandScope ScopeOf(const DataCommand& command, const CommandTable& table);
// ScopeOf as entries below kFeatureLevelBounded are checked. It is a subset.
CommandScope ScopeBeforeLevel3(const DataCommand& command);

// Calls `visit` with a client's command, or with each one of a transaction.
template <typename Visit>
void ForEachCommand(const DataCommand& command, const CommandTable& table, const Visit& visit) {
  const auto resolve = [&](const DataCommand& one) {
    if (one.kind != DataCommand::Kind::kClient) return;
    if (const auto spec = table.Resolve(one.arguments)) visit(**spec, one);
  };
  resolve(command);
  DataCommand part;
  for (std::string_view bytes : command.commands) {
    if (DecodeDataCommand(bytes, part)) resolve(part);
  }
}

}  // namespace seshat
