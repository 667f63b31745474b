#include "seshat/apply/command_scope.h"

#include <algorithm>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/executor.h"
#include "seshat/base/check.h"
#include "seshat/commands/expiry_hold.h"

namespace seshat {
namespace {

SlotSet SlotsOf(const CommandSpec& spec, Arguments arguments,
                const std::vector<std::string_view>& keys) {
  SlotSet slots = spec.data.slots != nullptr ? spec.data.slots(arguments) : SlotSet();
  for (std::string_view key : keys) slots.Add(SlotOf(key));
  return slots;
}

}  // namespace

CommandScope ScopeOf(const CommandSpec& spec, Arguments arguments) {
  if (spec.run == ReadTransaction) {
    DataCommand transaction;
    SESHAT_CHECK(DecodeDataCommand(arguments[1], transaction).has_value());
    return ScopeOf(transaction, DataCommandTable());
  }
  CommandScope scope{.slots = SlotsOf(spec, arguments, KeysOf(spec, arguments))};
  // So that the shard to which it is routed accepts it at every level.
  if (const KeyFinder old_keys = spec.data.keys_before_level3) {
    scope.slots.Add(SlotsOf(spec, arguments, old_keys(arguments)));
  }
  scope.texts =
      scope.slots.empty() && Has(spec.flags, CommandFlag::kRunsScripts) && spec.keys.count_at == 0;
  if (spec.run == ControlExpiry || spec.run == RaiseRevisions) scope.texts = true;
  return scope;
}

CommandScope ScopeBeforeLevel3(const DataCommand& command) {
  CommandScope scope;
  for (const WatchedKey& watched : command.watched) scope.slots.Add(SlotOf(watched.key));
  ForEachCommand(command, DataCommandTable(), [&](const CommandSpec& spec, const DataCommand& one) {
    const KeyFinder old_keys = spec.data.keys_before_level3;
    if (old_keys == nullptr) return scope.Add(ScopeOf(spec, one.arguments));
    scope.slots.Add(SlotsOf(spec, one.arguments, old_keys(one.arguments)));
  });
  return scope;
}

CommandScope ScopeOf(const DataCommand& command, const CommandTable& table) {
  CommandScope scope;
  for (const WatchedKey& watched : command.watched) scope.slots.Add(SlotOf(watched.key));
  ForEachCommand(command, table, [&](const CommandSpec& spec, const DataCommand& one) {
    if (&one == &command) {
      scope = ScopeOf(spec, one.arguments);
    } else {
      scope.Add(ScopeOf(spec, one.arguments));
    }
  });
  return scope;
}

void TouchedKeys::Add(const CommandSpec& spec, Arguments arguments) {
  if (spec.run == ReadTransaction) {
    DataCommand transaction;
    SESHAT_CHECK(DecodeDataCommand(arguments[1], transaction).has_value());
    return Add(transaction, DataCommandTable());
  }
  for (const std::string_view key : KeysOf(spec, arguments)) keys_.push_back(MarkOf(key));
  if (spec.data.slots != nullptr) whole_slots_.Add(spec.data.slots(arguments));
}

void TouchedKeys::Add(const DataCommand& command, const CommandTable& table) {
  for (const WatchedKey& watched : command.watched) keys_.push_back(MarkOf(watched.key));
  ForEachCommand(command, table, [&](const CommandSpec& spec, const DataCommand& one) {
    Add(spec, one.arguments);
  });
}

bool TouchedKeys::IsOne() const {
  return whole_slots_.empty() &&
         std::ranges::all_of(keys_, [&](KeyMark key) { return key == keys_.front(); });
}

bool TouchedKeys::Meet(const ParkedPart& part) const {
  return part.Overlaps(whole_slots_) ||
         std::ranges::any_of(keys_, [&](KeyMark key) { return part.Has(key); });
}

bool TouchedKeys::AreParkedIn(const SharedList<ParkedPart>& parts) const {
  return std::ranges::any_of(parts, [&](const ParkedPart& part) { return Meet(part); });
}

}  // namespace seshat
