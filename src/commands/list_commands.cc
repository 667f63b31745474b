// Commands on lists. Source: Redis 7.0, t_list.c.
#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "collections.h"
#include "command_groups.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/list.h"

namespace seshat {
namespace {

constexpr std::uint64_t kAll = std::numeric_limits<std::uint64_t>::max();

// --- Arguments.

ListEnd ToEnd(std::string_view text) {
  return ToChoice<ListEnd>(text, {{"left", ListEnd::kLeft}, {"right", ListEnd::kRight}});
}

// -1 is the last element.
ListPlace ToPlace(std::string_view text) {
  const std::int64_t index = ToInteger(text);
  if (index >= 0) return {ListEnd::kLeft, static_cast<std::uint64_t>(index)};
  return {ListEnd::kRight, static_cast<std::uint64_t>(-(index + 1))};
}

// Of a number that stands for a direction and a count.
std::uint64_t Magnitude(std::int64_t number) {
  const auto bits = static_cast<std::uint64_t>(number);
  return number < 0 ? 0 - bits : bits;
}

// --- Reading.

// As many as there are, `count` at most.
std::vector<Reply> Read(Transaction& txn, const List& list, ListPlace first, std::uint64_t count) {
  std::vector<Reply> elements = RoomForItems(std::min(count, list.Count()));
  if (count == 0) return elements;
  list.Visit(first, [&](std::string_view element) {
    elements.push_back(txn.CountedBulk(element));
    return elements.size() < count;
  });
  return elements;
}

Reply LLen(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(List(txn, args[1]).Count()));
}

Reply LIndex(Transaction& txn, Arguments args) {
  const List list(txn, args[1]);
  if (list.Count() == 0) return Reply::Null();
  std::vector<Reply> found = Read(txn, list, ToPlace(args[2]), 1);
  return found.empty() ? Reply::Null() : std::move(found[0]);
}

Reply LRange(Transaction& txn, Arguments args) {
  const std::int64_t start = ToInteger(args[2]);
  const std::int64_t stop = ToInteger(args[3]);
  const List list(txn, args[1]);
  const IndexRange range = ToElementRange(start, stop, list.Count());
  return Reply::Array(Read(txn, list, {ListEnd::kLeft, range.begin}, range.end - range.begin));
}

// --- Searching.

struct ListSearch {
  ListEnd from = ListEnd::kLeft;
  std::uint64_t skipped = 0;  // of the equal ones
  std::uint64_t found_max = kAll;
  std::uint64_t compared_max = kAll;  // at least one is compared
};

// Where elements are equal to `wanted`, counted from the end at which the search begins.
std::vector<std::uint64_t> Find(Transaction& txn, const List& list, std::string_view wanted,
                                ListSearch search) {
  std::vector<std::uint64_t> found;
  std::uint64_t compared = 0;
  list.Visit({search.from, 0}, [&](std::string_view element) {
    const std::uint64_t n = compared++;
    if (element == wanted) {
      if (search.skipped > 0) {
        --search.skipped;
      } else {
        txn.Hold(2 * sizeof n, 0);
        found.push_back(n);
      }
    }
    return found.size() < search.found_max && compared < search.compared_max;
  });
  return found;
}

Reply LPos(Transaction& txn, Arguments args) {
  std::int64_t rank = 1;
  std::optional<std::int64_t> count;
  std::int64_t length_max = 0;
  for (OptionCursor cursor(args, 3); !cursor.empty();) {
    if (cursor.Take("count", 1)) {
      count = ToIntegerFrom(0, cursor.Next(), "ERR COUNT can't be negative");
    } else if (cursor.Take("maxlen", 1)) {
      length_max = ToIntegerFrom(0, cursor.Next(), "ERR MAXLEN can't be negative");
    } else {
      cursor.Expect("rank", 1);
      rank = cursor.NextInteger();
      if (txn.IsRedis74()) CheckCanBeNegated(rank);
      if (rank != 0) continue;
      ThrowError(
          "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or "
          "use negative to start from the end of the list");
    }
  }
  const auto or_all = [](std::int64_t max) { return max == 0 ? kAll : Magnitude(max); };
  const List list(txn, args[1]);
  const ListSearch search{.from = rank < 0 ? ListEnd::kRight : ListEnd::kLeft,
                          .skipped = Magnitude(rank) - 1,
                          .found_max = or_all(count.value_or(1)),
                          .compared_max = or_all(length_max)};
  std::vector<Reply> places;
  for (std::uint64_t n : Find(txn, list, args[2], search)) {
    txn.Hold(0);
    const std::uint64_t place = rank < 0 ? list.Count() - 1 - n : n;
    places.push_back(Reply::Integer(static_cast<std::int64_t>(place)));
  }
  if (count) return Reply::Array(std::move(places));
  return places.empty() ? Reply::Null() : std::move(places[0]);
}

// --- Adding.

enum class Condition { kNone, kIfExists };

template <ListEnd kEnd, Condition kCondition>
Reply Push(Transaction& txn, Arguments args) {
  List list(txn, args[1]);
  if (kCondition == Condition::kIfExists && list.Count() == 0) return Reply::Integer(0);
  txn.event_names().name = kEnd == ListEnd::kLeft ? "lpush" : "rpush";
  for (std::string_view element : args.subspan(2)) list.Insert({kEnd, 0}, element);
  return Reply::Integer(static_cast<std::int64_t>(list.Count()));
}

Reply LInsert(Transaction& txn, Arguments args) {
  const bool is_after = ToChoice<bool>(args[2], {{"after", true}, {"before", false}});
  List list(txn, args[1]);
  if (list.Count() == 0) return Reply::Integer(0);
  const std::vector<std::uint64_t> pivot = Find(txn, list, args[3], {.found_max = 1});
  if (pivot.empty()) return Reply::Integer(-1);
  list.Insert({ListEnd::kLeft, pivot[0] + (is_after ? 1 : 0)}, args[4]);
  return Reply::Integer(static_cast<std::int64_t>(list.Count()));
}

Reply LSet(Transaction& txn, Arguments args) {
  List list(txn, args[1]);
  if (list.Count() == 0) return Reply::Error("ERR no such key");
  if (!list.Replace(ToPlace(args[2]), args[3])) return Reply::Error("ERR index out of range");
  return Reply::Ok();
}

// --- Removing.

std::string_view PopEvent(ListEnd end) {
  return end == ListEnd::kLeft ? "lpop" : "rpop";
}

// Pre: list.Count() > 0.
std::vector<Reply> PopFrom(Transaction& txn, List& list, ListEnd end, std::int64_t count) {
  std::vector<Reply> elements = Read(txn, list, {end, 0}, static_cast<std::uint64_t>(count));
  txn.event_names().name = PopEvent(end);
  list.Erase({end, 0}, elements.size());
  return elements;
}

template <ListEnd kEnd>
Reply Pop(Transaction& txn, Arguments args) {
  if (args.size() > 3) throw CommandError{WrongArity(kEnd == ListEnd::kLeft ? "lpop" : "rpop")};
  if (args.size() == 2) {
    List list(txn, args[1]);
    return list.Count() == 0 ? Reply::Null() : std::move(PopFrom(txn, list, kEnd, 1)[0]);
  }
  const std::int64_t count =
      ToIntegerFrom(0, args[2], "ERR value is out of range, must be positive");
  List list(txn, args[1]);
  if (list.Count() == 0) return Reply::NullArray();
  return Reply::Array(count == 0 ? std::vector<Reply>() : PopFrom(txn, list, kEnd, count));
}

// Null: all are empty.
Reply PopFromFirst(Transaction& txn, const ManyKeysPop& pop) {
  const ListEnd end = pop.from_last ? ListEnd::kRight : ListEnd::kLeft;
  for (std::string_view key : pop.keys) {
    if (txn.IsPassedOver(key, ValueType::kList)) continue;
    List list(txn, key);
    if (list.Count() == 0) continue;
    return Reply::Array(
        {Reply::Bulk(std::string(key)), Reply::Array(PopFrom(txn, list, end, pop.count))});
  }
  return Reply::NullArray();
}

Reply LMPop(Transaction& txn, Arguments args) {
  return PopFromFirst(txn, ToManyKeysPop(args.subspan(1), "left", "right"));
}

Reply BLMPop(Transaction& txn, Arguments args) {
  const ManyKeysPop pop = ToManyKeysPop(args.subspan(2), "left", "right");
  const std::int64_t timeout_ms = ToTimeout(txn, args[1]);
  return OrWait(PopFromFirst(txn, pop), timeout_ms);
}

template <ListEnd kEnd>
Reply BPop(Transaction& txn, Arguments args) {
  const std::int64_t timeout_ms = ToTimeout(txn, args.back());
  const ManyKeysPop pop{.keys = args.subspan(1, args.size() - 2),
                        .from_last = kEnd == ListEnd::kRight};
  Reply popped = OrWait(PopFromFirst(txn, pop), timeout_ms);
  return Reply::Array({std::move(popped.items[0]), std::move(popped.items[1].items[0])});
}

Reply LRem(Transaction& txn, Arguments args) {
  const std::int64_t count = ToInteger(args[2]);
  List list(txn, args[1]);
  const ListEnd from = count < 0 ? ListEnd::kRight : ListEnd::kLeft;
  const std::vector<std::uint64_t> found =
      Find(txn, list, args[3], {.from = from, .found_max = count == 0 ? kAll : Magnitude(count)});
  // The farthest first: the others then keep their places.
  for (std::uint64_t n : found | std::views::reverse) list.Erase({from, n}, 1);
  return Reply::Integer(static_cast<std::int64_t>(found.size()));
}

Reply LTrim(Transaction& txn, Arguments args) {
  const std::int64_t start = ToInteger(args[2]);
  const std::int64_t stop = ToInteger(args[3]);
  List list(txn, args[1]);
  const std::uint64_t size = list.Count();
  if (size == 0) return Reply::Ok();
  const IndexRange kept = ToElementRange(start, stop, list.Count());
  if (kept.begin == kept.end) {
    list.Erase({ListEnd::kLeft, 0}, size);
  } else {
    list.Erase({ListEnd::kRight, 0}, size - kept.end);
    list.Erase({ListEnd::kLeft, 0}, kept.begin);
  }
  return Reply::Ok();
}

// --- Moving from list to list.

Reply MoveElement(Transaction& txn, Arguments keys, ListEnd from, ListEnd to) {
  if (txn.IsPassedOver(keys[0], ValueType::kList)) return Reply::Null();
  std::vector<Reply> moved = Read(txn, List(txn, keys[0]), {from, 0}, 1);
  if (moved.empty()) return Reply::Null();
  txn.event_names() = {.name = to == ListEnd::kLeft ? "lpush" : "rpush", .source = PopEvent(from)};
  // Added before it is removed: if both are one list, that must not be gone in between.
  List(txn, keys[1]).Insert({to, 0}, moved[0].text);
  List(txn, keys[0]).Erase({from, 0}, 1);
  return std::move(moved[0]);
}

Reply LMove(Transaction& txn, Arguments args) {
  const ListEnd from = ToEnd(args[3]);
  const ListEnd to = ToEnd(args[4]);
  return MoveElement(txn, args.subspan(1, 2), from, to);
}

Reply RPopLPush(Transaction& txn, Arguments args) {
  return MoveElement(txn, args.subspan(1, 2), ListEnd::kRight, ListEnd::kLeft);
}

Reply BLMove(Transaction& txn, Arguments args) {
  const ListEnd from = ToEnd(args[3]);
  const ListEnd to = ToEnd(args[4]);
  const std::int64_t timeout_ms = ToTimeout(txn, args[5]);
  return OrWait(MoveElement(txn, args.subspan(1, 2), from, to), timeout_ms);
}

Reply BRPopLPush(Transaction& txn, Arguments args) {
  const std::int64_t timeout_ms = ToTimeout(txn, args[3]);
  return OrWait(RPopLPush(txn, args), timeout_ms);
}

std::vector<AwaitedKey> AwaitSource(Arguments args) {
  return {{.key = args[1]}};
}

}  // namespace

std::span<const CommandSpec> ListCommands() {
  constexpr auto kList = AclCategory::kList;

  constexpr auto kBlock = kWrites | CommandFlag::kBlocking;
  constexpr auto kBlockAdd = kBlock | CommandFlag::kDenyOom;
  constexpr DataPolicy kMove{.awaited_keys = AwaitSource};

  constexpr auto kAlways = Condition::kNone;
  constexpr auto kIfExists = Condition::kIfExists;

  static constexpr CommandSpec kCommands[] = {
      {"blmove", 6, kBlockAdd, kList, {1, 2, 1}, BLMove, {}, kMove},
      {"blmpop", -5, kBlock, kList, {.count_at = 2}, BLMPop},
      {"blpop", -3, kBlock, kList, {1, -2, 1}, BPop<ListEnd::kLeft>},
      {"brpop", -3, kBlock, kList, {1, -2, 1}, BPop<ListEnd::kRight>},
      {"brpoplpush", 4, kBlockAdd, kList, {1, 2, 1}, BRPopLPush, {}, kMove},
      {"lindex", 3, kReads, kList, {1, 1, 1}, LIndex},
      {"linsert", 5, kGrows | kTerse, kList, {1, 1, 1}, LInsert},
      {"llen", 2, kReadsFast, kList, {1, 1, 1}, LLen},
      {"lmove", 5, kGrows, kList, {1, 2, 1}, LMove},
      {"lmpop", -4, kWrites, kList, {.count_at = 1}, LMPop},
      {"lpop", -2, kWritesFast, kList, {1, 1, 1}, Pop<ListEnd::kLeft>},
      {"lpos", -3, kReads, kList, {1, 1, 1}, LPos},
      {"lpush", -3, kGrowsFast | kSimple, kList, {1, 1, 1}, Push<ListEnd::kLeft, kAlways>},
      {"lpushx", -3, kGrowsFast | kSimple, kList, {1, 1, 1}, Push<ListEnd::kLeft, kIfExists>},
      {"lrange", 4, kReads, kList, {1, 1, 1}, LRange},
      {"lrem", 4, kWrites | kTerse, kList, {1, 1, 1}, LRem},
      {"lset", 4, kGrows | kSimple, kList, {1, 1, 1}, LSet},
      {"ltrim", 4, kWrites | kTerse, kList, {1, 1, 1}, LTrim},
      {"rpop", -2, kWritesFast, kList, {1, 1, 1}, Pop<ListEnd::kRight>},
      {"rpoplpush", 3, kGrows, kList, {1, 2, 1}, RPopLPush},
      {"rpush", -3, kGrowsFast | kSimple, kList, {1, 1, 1}, Push<ListEnd::kRight, kAlways>},
      {"rpushx", -3, kGrowsFast | kSimple, kList, {1, 1, 1}, Push<ListEnd::kRight, kIfExists>},
  };
  return kCommands;
}

}  // namespace seshat
