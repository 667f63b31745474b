// The slots that a command needs, derived from its arguments. Nodes route by them, and a shard
// checks them before it applies the command.
#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/shard_state.h"

namespace seshat {

CommandScope ScopeOf(const CommandSpec& spec, Arguments arguments);
// Of a client's command or transaction. Commands that `table` does not have need nothing.
CommandScope ScopeOf(const DataCommand& command, const CommandTable& table);
// ScopeOf as entries below kFeatureLevelBounded are checked. It is a subset.
CommandScope ScopeBeforeLevel3(const DataCommand& command);

// What a command touches, as finely as parts are parked.
// Threads: a value type.
class TouchedKeys {
 public:
  explicit TouchedKeys(SlotSet whole_slots = {}) : whole_slots_(std::move(whole_slots)) {}
  TouchedKeys(const CommandSpec& spec, Arguments arguments) { Add(spec, arguments); }
  TouchedKeys(const DataCommand& command, const CommandTable& table) { Add(command, table); }

  bool IsOne() const;
  bool Meet(const ParkedPart& part) const;
  bool AreParkedIn(const SharedList<ParkedPart>& parts) const;

 private:
  void Add(const CommandSpec& spec, Arguments arguments);
  void Add(const DataCommand& command, const CommandTable& table);

  std::vector<KeyMark> keys_;
  SlotSet whole_slots_;
};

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
