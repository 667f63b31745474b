// CLUSTER SLOT-STATS. Shards keep no count for each slot, so it walks the keys.
// Source: the replies of Redis 8 without cluster-slot-stats-enabled.
#include <fmt/format.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/base/heavy_hitters.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/cross_shard/census_walk.h"

namespace seshat {
namespace {

struct SlotStatsQuery {
  SlotSet slots = SlotSet::All();
  int direction = 0;  // 1: most keys first; -1: fewest first; 0: by slot
  std::size_t limit = kSlotCount;
};

Slot ToStatsSlot(std::string_view text) {
  const std::int64_t number = ParseInteger(text).value_or(-1);
  if (number < 0 || std::cmp_greater_equal(number, kSlotCount))
    ThrowError("ERR Invalid or out of range slot");
  return Slot(static_cast<std::uint16_t>(number));
}

SlotStatsQuery ToSlotOrder(OptionCursor cursor) {
  if (!cursor.Take("key-count")) ThrowError("ERR Unrecognized sort metric for ORDERBY.");
  std::optional<int> direction;
  std::optional<std::size_t> limit;
  const auto set_once = [](auto& option, auto value) {
    if (option) ThrowError("ERR Multiple filters of the same type are disallowed.");
    option = value;
  };
  while (!cursor.empty()) {
    if (cursor.Take("asc")) {
      set_once(direction, -1);
    } else if (cursor.Take("desc")) {
      set_once(direction, 1);
    } else {
      cursor.Expect("limit", 1);
      const auto count = static_cast<std::size_t>(ParseInteger(cursor.Next()).value_or(0));
      if (count == 0 || count > kSlotCount)
        ThrowError("ERR Limit has to lie in between 1 and 16384 (maximum number of slots).");
      set_once(limit, count);
    }
  }
  return {.direction = direction.value_or(1), .limit = limit.value_or(kSlotCount)};
}

// Throws CommandError.
SlotStatsQuery ToSlotStatsQuery(Arguments arguments) {
  OptionCursor cursor(arguments, 2);
  if (cursor.Take("orderby")) return ToSlotOrder(cursor);
  if (!cursor.Take("slotsrange") || cursor.rest().size() != 2)
    throw CommandError{WrongSubcommand("CLUSTER", arguments[1])};
  const SlotRange range{ToStatsSlot(arguments[3]), ToStatsSlot(arguments[4])};
  if (range.first > range.last) {
    ThrowError(fmt::format("ERR Start slot number {} is greater than end slot number {}",
                           range.first.value(), range.last.value()));
  }
  return {.slots = {range}};
}

std::optional<Reply> RefuseSlotStats(Session& session, Arguments arguments) {
  std::optional<Reply> refusal = RefusalOutsideCluster(session.node->env);
  try {
    if (!refusal) ToSlotStatsQuery(arguments);
  } catch (CommandError& error) {
    refusal = std::move(error.reply);
  }
  return refusal;
}

Reply SlotStatsReply(const SlotStatsQuery& query, const std::vector<std::int64_t>& keys) {
  std::vector<std::uint16_t> slots;
  for (const SlotRange& range : query.slots) {
    for (auto slot = range.first.value(); slot <= range.last.value(); ++slot) slots.push_back(slot);
  }
  KeepHeaviest(slots, query.limit,
               [&](std::uint16_t slot) { return query.direction * keys[slot]; });
  std::vector<Reply> rows;
  for (const std::uint16_t slot : slots) {
    rows.push_back(Reply::Array({Reply::Integer(slot), Reply::Map({Reply::Bulk("key-count"),
                                                                   Reply::Integer(keys[slot])})}));
  }
  return Reply::Array(std::move(rows));
}

Future<Reply> SlotStats(const AsyncCall& call) {
  SlotStatsQuery query = ToSlotStatsQuery(call.command.arguments.view());
  if (call.sees_own_slots && call.calls.table()->shards().size() > 1) {
    query.slots = query.slots.Intersection(
        call.calls.routing().leaders.Masters()->SlotsOf(call.calls.env().options.node));
  }
  std::vector<std::int64_t> keys(kSlotCount);
  CensusWalk walk(call.calls, call.database, query.slots);
  while (!walk.IsDone()) {
    const auto reading = walk.Next(v1::CensusRequest());
    const auto page = co_await reading;
    if (!page) co_return page.error();
    for (const auto& counted : page->keys_by_slot()) {
      if (counted.first < kSlotCount)
        keys[counted.first] += static_cast<std::int64_t>(counted.second);
    }
  }
  co_return SlotStatsReply(query, keys);
}

}  // namespace

constinit const CommandSpec kClusterSlotStats = {
    .full_name = "cluster|slot-stats",
    .arity = -4,
    .flags = kAnyTime | CommandFlag::kNoScript | CommandFlag::kNoMulti | CommandFlag::kAlone,
    .node = {.needs_survey = [](Arguments /*arguments*/) { return true; },
             .answer_locally = RefuseSlotStats,
             .serve_async = SlotStats}};

}  // namespace seshat
