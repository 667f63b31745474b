#include "seshat/apply/command_scope.h"

#include <algorithm>
#include <array>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/executor.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/check.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/collection_scan.h"
#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

// Where the keys lie that begin so: in one slot if there is a whole hash tag.
SlotSet SlotsOfPrefix(std::string_view prefix) {
  const std::optional<Slot> slot = SlotOfPrefix(prefix);
  return slot ? SlotSet{SlotRange{*slot, *slot}} : SlotSet::All();
}

// SORT's BY and GET.
void AddPatterns(Arguments arguments, SlotSet& slots) {
  for (std::size_t i = 3; i < arguments.size(); ++i) {
    const std::size_t star = arguments[i].find('*');
    const bool is_pattern =
        EqualsIgnoringCase(arguments[i - 1], "by") || EqualsIgnoringCase(arguments[i - 1], "get");
    if (is_pattern && star != std::string_view::npos) {
      slots.Add(SlotsOfPrefix(arguments[i].substr(0, star)));
    }
  }
}

bool HasStoreOption(const CommandSpec& spec) {
  return spec.find_keys != nullptr &&
         (spec.full_name == "sort" || spec.full_name.starts_with("georadius"));
}

// Below feature level 3, the key after STORE is also read as an option. Pre: HasStoreOption.
SlotSet SlotsBeforeLevel3(const CommandSpec& spec, Arguments arguments) {
  const bool is_sort = spec.full_name == "sort";
  const std::size_t first_option = static_cast<std::size_t>(-spec.arity);
  SlotSet slots;
  for (std::size_t i = first_option; i + 1 < arguments.size(); ++i) {
    const auto is = [&](std::string_view word) { return EqualsIgnoringCase(arguments[i], word); };
    if (is("store") || (!is_sort && is("storedist"))) {
      if (is_sort) slots = SlotSet();
      slots.Add(SlotOf(arguments[i + 1]));
    } else if (is_sort && is("limit")) {
      i += 2;
    } else if (is_sort && (is("get") || is("by"))) {
      ++i;
    }
  }
  slots.Add(SlotOf(arguments[1]));
  if (is_sort) AddPatterns(arguments, slots);
  return slots;
}

CommandScope ScopeOfScan(std::string_view cursor) {
  try {
    const std::uint64_t number = ToScanCursor(cursor) >> 32;
    if (number >= kSlotCount) return {};
    const Slot slot(static_cast<std::uint16_t>(number));
    return {.slots = {SlotRange{slot, slot}}};
  } catch (const CommandError&) {
    return {};  // any shard gives the error
  }
}

CommandScope ScopeOfSlot(std::string_view text) {
  const auto number = static_cast<std::uint64_t>(ParseInteger(text).value_or(-1));
  if (number >= kSlotCount) return {};  // any shard gives the error
  const Slot slot(static_cast<std::uint16_t>(number));
  return {.slots = {SlotRange{slot, slot}}};
}

CommandScope ScopeWithoutKeys(const CommandSpec& spec, Arguments arguments) {
  constexpr std::array<std::string_view, 6> kAboutAllKeys = {"dbsize", "flushall",  "flushdb",
                                                             "keys",   "randomkey", "swapdb"};
  const std::string_view name = spec.full_name;
  if (std::ranges::count(kAboutAllKeys, name) > 0) return {.slots = SlotSet::All()};
  if (name == "scan") return ScopeOfScan(arguments[1]);
  if (name.ends_with("keysinslot")) return ScopeOfSlot(arguments[2]);
  if (name == "seshat.range") return {.slots = SlotsOfPrefix(arguments[1])};
  if (spec.run == ReadTransaction) {
    DataCommand transaction;
    SESHAT_CHECK(DecodeDataCommand(arguments[1], transaction).has_value());
    return ScopeOf(transaction, DataCommandTable());
  }
  return {.texts = Has(spec.flags, CommandFlag::kRunsScripts) && spec.keys.count_at == 0};
}

}  // namespace

CommandScope ScopeOf(const CommandSpec& spec, Arguments arguments) {
  CommandScope scope;
  for (std::string_view key : KeysOf(spec, arguments)) scope.slots.Add(SlotOf(key));
  if (scope.slots.empty()) return ScopeWithoutKeys(spec, arguments);
  if (spec.full_name.starts_with("sort")) AddPatterns(arguments, scope.slots);
  // So that the shard to which it is routed accepts it at every level.
  if (HasStoreOption(spec)) scope.slots.Add(SlotsBeforeLevel3(spec, arguments));
  return scope;
}

CommandScope ScopeBeforeLevel3(const DataCommand& command) {
  CommandScope scope;
  for (const WatchedKey& watched : command.watched) scope.slots.Add(SlotOf(watched.key));
  ForEachCommand(command, DataCommandTable(), [&](const CommandSpec& spec, const DataCommand& one) {
    scope.Add(HasStoreOption(spec) ? CommandScope{.slots = SlotsBeforeLevel3(spec, one.arguments)}
                                   : ScopeOf(spec, one.arguments));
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

}  // namespace seshat
