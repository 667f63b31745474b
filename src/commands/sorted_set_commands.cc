// Commands on members of sorted sets. Those on ranges and on several sets are in
// sorted_set_ranges.cc and sorted_set_algebra.cc. Source: Redis 7.0, t_zset.c.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "random_picks.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/collection_scan.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/sorted_set.h"

namespace seshat {
namespace {

Reply ToReply(std::optional<double> score) {
  return score ? Reply::Double(*score) : Reply::Null();
}

// --- ZADD and ZINCRBY.

struct AddOptions {
  bool if_absent = false;   // NX
  bool if_present = false;  // XX
  bool if_greater = false;  // GT
  bool if_less = false;     // LT
  bool count_changed = false;
  bool increment = false;
};

// Reads the options that begin at args[at], and moves `at` behind them.
AddOptions ToAddOptions(Arguments args, std::size_t& at) {
  AddOptions options;
  for (; at < args.size(); ++at) {
    if (EqualsIgnoringCase(args[at], "nx")) {
      options.if_absent = true;
    } else if (EqualsIgnoringCase(args[at], "xx")) {
      options.if_present = true;
    } else if (EqualsIgnoringCase(args[at], "gt")) {
      options.if_greater = true;
    } else if (EqualsIgnoringCase(args[at], "lt")) {
      options.if_less = true;
    } else if (EqualsIgnoringCase(args[at], "ch")) {
      options.count_changed = true;
    } else if (EqualsIgnoringCase(args[at], "incr")) {
      options.increment = true;
    } else {
      break;
    }
  }
  return options;
}

void CheckAddOptions(const AddOptions& options, std::size_t pair_count) {
  if (options.if_absent && options.if_present) {
    throw CommandError{Reply::Error("ERR XX and NX options at the same time are not compatible")};
  }
  if (options.if_absent + options.if_greater + options.if_less > 1) {
    throw CommandError{
        Reply::Error("ERR GT, LT, and/or NX options at the same time are not compatible")};
  }
  if (options.increment && pair_count > 1) {
    throw CommandError{Reply::Error("ERR INCR option supports a single increment-element pair")};
  }
}

// The score that a member gets, or none if the options forbid it.
std::optional<double> NewScore(const AddOptions& options, std::optional<double> old, double given) {
  if (!old) return options.if_present ? std::nullopt : std::optional(given);
  if (options.if_absent) return std::nullopt;
  const double score = options.increment ? *old + given : given;
  if (std::isnan(score)) {
    throw CommandError{Reply::Error("ERR resulting score is not a number (NaN)")};
  }
  if ((options.if_less && score >= *old) || (options.if_greater && score <= *old)) {
    return std::nullopt;
  }
  return score;
}

template <bool kIncrement>
Reply ZAdd(Transaction& txn, Arguments args) {
  std::size_t first = 2;
  AddOptions options = ToAddOptions(args, first);
  options.increment |= kIncrement;
  const Arguments pairs = args.subspan(first);
  if (pairs.empty() || pairs.size() % 2 != 0) throw CommandError{SyntaxError()};
  CheckAddOptions(options, pairs.size() / 2);
  std::vector<double> scores;
  for (std::size_t i = 0; i < pairs.size(); i += 2) scores.push_back(ToDouble(pairs[i]));

  SortedSet set(txn, args[1]);
  std::int64_t added = 0;
  std::int64_t updated = 0;
  std::optional<double> score;
  for (std::size_t i = 0; i < scores.size(); ++i) {
    const std::string_view member = pairs[2 * i + 1];
    const std::optional<double> old = set.Score(member);
    score = NewScore(options, old, scores[i]);
    if (!score || score == old) continue;
    set.Put(member, *score, old);
    ++(old ? updated : added);
  }
  if (options.increment) return ToReply(score);
  return Reply::Integer(options.count_changed ? added + updated : added);
}

// --- One member, or some.

Reply ZRem(Transaction& txn, Arguments args) {
  SortedSet set(txn, args[1]);
  std::int64_t removed = 0;
  for (std::string_view member : args.subspan(2)) removed += set.Remove(member) ? 1 : 0;
  return Reply::Integer(removed);
}

Reply ZCard(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(SortedSet(txn, args[1]).Count()));
}

Reply ZScore(Transaction& txn, Arguments args) {
  return ToReply(SortedSet(txn, args[1]).Score(args[2]));
}

Reply ZMScore(Transaction& txn, Arguments args) {
  SortedSet set(txn, args[1]);
  std::vector<Reply> scores;
  for (std::string_view member : args.subspan(2)) scores.push_back(ToReply(set.Score(member)));
  return Reply::Array(std::move(scores));
}

template <Direction kDirection>
Reply ZRank(Transaction& txn, Arguments args) {
  SortedSet set(txn, args[1]);
  const std::optional<std::uint64_t> rank = set.Rank(args[2]);
  if (!rank) return Reply::Null();
  return Reply::Integer(static_cast<std::int64_t>(
      kDirection == Direction::kAscending ? *rank : set.Count() - 1 - *rank));
}

// --- Popping.

// The first `count` members in `direction`, with their scores. They are gone.
std::vector<Reply> Pop(SortedSet& set, Direction direction, std::int64_t count) {
  const std::uint64_t size = set.Count();
  const std::uint64_t popped = std::min(size, static_cast<std::uint64_t>(count));
  const RankRange ranks =
      direction == Direction::kAscending ? RankRange{0, popped} : RankRange{size - popped, size};
  std::vector<Reply> items;
  set.AppendTo(items, ranks, direction, true);
  set.Remove(ranks);
  return items;
}

template <Direction kDirection>
Reply ZPop(Transaction& txn, Arguments args) {
  if (args.size() > 3) throw CommandError{SyntaxError()};
  if (args.size() == 2) {
    SortedSet set(txn, args[1]);
    return Reply::Array(Pop(set, kDirection, 1));
  }
  const std::int64_t count =
      ToIntegerFrom(0, args[2], "ERR value is out of range, must be positive");
  SortedSet set(txn, args[1]);
  return Reply::Pairs(Pop(set, kDirection, count));
}

// Null: all are empty.
Reply PopFromFirstSet(Transaction& txn, const ManyKeysPop& pop) {
  const Direction direction = pop.from_last ? Direction::kDescending : Direction::kAscending;
  for (std::string_view key : pop.keys) {
    if (txn.IsPassedOver(key, ValueType::kSortedSet)) continue;
    SortedSet set(txn, key);
    if (set.Count() == 0) continue;
    std::vector<Reply> items = Pop(set, direction, pop.count);
    std::vector<Reply> pairs;
    for (std::size_t i = 0; i < items.size(); i += 2) {
      pairs.push_back(Reply::Array({std::move(items[i]), std::move(items[i + 1])}));
    }
    return Reply::Array({Reply::Bulk(std::string(key)), Reply::Array(std::move(pairs))});
  }
  return Reply::NullArray();
}

Reply ZMPop(Transaction& txn, Arguments args) {
  return PopFromFirstSet(txn, ToManyKeysPop(args.subspan(1), "min", "max"));
}

Reply BZMPop(Transaction& txn, Arguments args) {
  const ManyKeysPop pop = ToManyKeysPop(args.subspan(2), "min", "max");
  const std::int64_t timeout_ms = ToTimeout(args[1]);
  return OrWait(PopFromFirstSet(txn, pop), timeout_ms);
}

template <Direction kDirection>
Reply BZPop(Transaction& txn, Arguments args) {
  const std::int64_t timeout_ms = ToTimeout(args.back());
  for (std::string_view key : args.subspan(1, args.size() - 2)) {
    if (txn.IsPassedOver(key, ValueType::kSortedSet)) continue;
    SortedSet set(txn, key);
    if (set.Count() == 0) continue;
    std::vector<Reply> reply = Pop(set, kDirection, 1);
    reply.insert(reply.begin(), Reply::Bulk(std::string(key)));
    return Reply::Array(std::move(reply));
  }
  return OrWait(Reply::NullArray(), timeout_ms);
}

// --- Picking and iterating.

// As ZSCAN shows it: small sets print whole numbers in full, as far as half of a 64-bit integer
// goes.
std::string ScoreText(double score, bool is_large) {
  const bool is_integer = !is_large && std::abs(score) <= 0x1p62 && std::trunc(score) == score;
  return is_integer ? fmt::format("{}", static_cast<std::int64_t>(score))
                    : fmt::format("{:.17g}", score);
}

Reply ZRandMember(Transaction& txn, Arguments args) {
  const PickOptions picks = ToPickOptions(args.subspan(2), "withscores");
  SortedSet set(txn, args[1]);
  std::vector<Reply> items;
  PickElements(txn, picks.count, set.Count(), [&](std::uint64_t begin, std::uint64_t end) {
    set.AppendTo(items, {begin, end}, Direction::kAscending, picks.with_values);
  });
  return PickReply(picks, std::move(items));
}

Reply ZScan(Transaction& txn, Arguments args) {
  const std::uint64_t cursor = ToScanCursor(args[2]);
  SortedSet set(txn, args[1]);
  if (set.Count() == 0) return ScanReply(0, {});
  const ScanOptions options = ToScanOptions(args.subspan(3));
  std::vector<Reply> items;
  const std::uint64_t next =
      set.Scan(cursor, options.count, [&](std::string_view member, double score) {
        if (!txn.Matches(options.pattern, member)) return;
        txn.CountReply(member.size(), 2);
        items.push_back(Reply::Bulk(std::string(member)));
        items.push_back(Reply::Bulk(ScoreText(score, set.is_large())));
      });
  return ScanReply(next, std::move(items));
}

}  // namespace

std::span<const CommandSpec> SortedSetCommands() {
  constexpr auto kRead = CommandFlag::kReadOnly;
  constexpr auto kFastRead = CommandFlag::kReadOnly | CommandFlag::kFast;
  constexpr auto kRemove = CommandFlag::kWrite | CommandFlag::kFast;
  constexpr auto kAdd = CommandFlag::kWrite | CommandFlag::kDenyOom | CommandFlag::kFast;
  constexpr auto kSortedSet = AclCategory::kSortedSet;

  constexpr auto kBlock = CommandFlag::kWrite | CommandFlag::kBlocking;
  constexpr auto kBlockFast = kBlock | CommandFlag::kNoScript | CommandFlag::kFast;

  static constexpr CommandSpec kCommands[] = {
      {"bzmpop", -5, kBlock, kSortedSet, {.count_at = 2}, BZMPop},
      {"bzpopmax", -3, kBlockFast, kSortedSet, {1, -2, 1}, BZPop<Direction::kDescending>},
      {"bzpopmin", -3, kBlockFast, kSortedSet, {1, -2, 1}, BZPop<Direction::kAscending>},
      {"zadd", -4, kAdd, kSortedSet, {1, 1, 1}, ZAdd<false>},
      {"zcard", 2, kFastRead, kSortedSet, {1, 1, 1}, ZCard},
      {"zincrby", 4, kAdd, kSortedSet, {1, 1, 1}, ZAdd<true>},
      {"zmpop", -4, CommandFlag::kWrite, kSortedSet, {.count_at = 1}, ZMPop},
      {"zmscore", -3, kFastRead, kSortedSet, {1, 1, 1}, ZMScore},
      {"zpopmax", -2, kRemove, kSortedSet, {1, 1, 1}, ZPop<Direction::kDescending>},
      {"zpopmin", -2, kRemove, kSortedSet, {1, 1, 1}, ZPop<Direction::kAscending>},
      {"zrandmember", -2, kRead, kSortedSet, {1, 1, 1}, ZRandMember},
      {"zrank", 3, kFastRead, kSortedSet, {1, 1, 1}, ZRank<Direction::kAscending>},
      {"zrem", -3, kRemove, kSortedSet, {1, 1, 1}, ZRem},
      {"zrevrank", 3, kFastRead, kSortedSet, {1, 1, 1}, ZRank<Direction::kDescending>},
      {"zscan", -3, kRead, kSortedSet, {1, 1, 1}, ZScan},
      {"zscore", 3, kFastRead, kSortedSet, {1, 1, 1}, ZScore},
  };
  return kCommands;
}

}  // namespace seshat
