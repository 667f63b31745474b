// Commands on one sorted set. Those that combine several are in sorted_set_algebra.cc.
// Source: Redis 7.0, t_zset.c.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "collections.h"
#include "command_groups.h"
#include "seshat/base/number_text.h"
#include "seshat/commands/argument_reading.h"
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

void CheckAddOptions(const AddOptions& options, std::size_t pair_count) {
  if (options.if_absent && options.if_present) {
    ThrowError("ERR XX and NX options at the same time are not compatible");
  }
  if (options.if_absent + options.if_greater + options.if_less > 1) {
    ThrowError("ERR GT, LT, and/or NX options at the same time are not compatible");
  }
  if (options.increment && pair_count > 1) {
    ThrowError("ERR INCR option supports a single increment-element pair");
  }
}

// The score that a member gets, or none if the options forbid it.
std::optional<double> NewScore(const AddOptions& options, std::optional<double> old, double given) {
  if (!old) return options.if_present ? std::nullopt : std::optional(given);
  if (options.if_absent) return std::nullopt;
  const double score = options.increment ? *old + given : given;
  if (std::isnan(score)) ThrowError("ERR resulting score is not a number (NaN)");
  if ((options.if_less && score >= *old) || (options.if_greater && score <= *old)) {
    return std::nullopt;
  }
  return score;
}

template <bool kIncrement>
Reply ZAdd(Transaction& txn, Arguments args) {
  AddOptions options{.increment = kIncrement};
  OptionCursor cursor(args, 2);
  cursor.TakeFlags({{"nx", &options.if_absent},
                    {"xx", &options.if_present},
                    {"gt", &options.if_greater},
                    {"lt", &options.if_less},
                    {"ch", &options.count_changed},
                    {"incr", &options.increment}});
  if (options.increment) txn.event_names().name = "zincr";
  const Arguments pairs = cursor.rest();
  if (pairs.empty() || pairs.size() % 2 != 0) ThrowSyntaxError();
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
  std::vector<Reply> scores = RoomForItems(args.size() - 2);
  for (std::string_view member : args.subspan(2)) scores.push_back(ToReply(set.Score(member)));
  return Reply::Array(std::move(scores));
}

template <Direction kDirection>
Reply ZRank(Transaction& txn, Arguments args) {
  constexpr bool kIsAscending = kDirection == Direction::kAscending;
  if (args.size() > 4) throw CommandError{WrongArity(kIsAscending ? "zrank" : "zrevrank")};
  const bool with_score = args.size() == 4;
  if (with_score) OptionCursor(args, 3).Expect("withscore");
  SortedSet set(txn, args[1]);
  const std::optional<std::uint64_t> rank = set.Rank(args[2]);
  if (!rank) return with_score ? Reply::NullArray() : Reply::Null();
  Reply reply =
      Reply::Integer(static_cast<std::int64_t>(kIsAscending ? *rank : set.Count() - 1 - *rank));
  return with_score ? Reply::Array({std::move(reply), ToReply(set.Score(args[2]))}) : reply;
}

// --- Popping.

// The first `count` members in `direction`, with their scores. They are gone.
std::vector<Reply> Pop(Transaction& txn, SortedSet& set, Direction direction, std::int64_t count) {
  const std::uint64_t size = set.Count();
  const std::uint64_t popped = std::min(size, static_cast<std::uint64_t>(count));
  const RankRange ranks =
      direction == Direction::kAscending ? RankRange{0, popped} : RankRange{size - popped, size};
  std::vector<Reply> items = RoomForItems(2 * ranks.size());
  set.AppendTo(items, ranks, direction, true);
  txn.event_names().name = direction == Direction::kAscending ? "zpopmin" : "zpopmax";
  set.Remove(ranks);
  return items;
}

template <Direction kDirection>
Reply ZPop(Transaction& txn, Arguments args) {
  if (args.size() > 3) ThrowSyntaxError();
  const bool has_count = args.size() == 3;
  const std::int64_t count =
      has_count ? ToIntegerFrom(0, args[2], "ERR value is out of range, must be positive") : 1;
  SortedSet set(txn, args[1]);
  std::vector<Reply> items = Pop(txn, set, kDirection, count);
  return has_count ? Reply::Pairs(std::move(items)) : Reply::Array(std::move(items));
}

// Null: all are empty.
Reply PopFromFirstSet(Transaction& txn, const ManyKeysPop& pop) {
  const Direction direction = pop.from_last ? Direction::kDescending : Direction::kAscending;
  for (std::string_view key : pop.keys) {
    if (txn.IsPassedOver(key, ValueType::kSortedSet)) continue;
    SortedSet set(txn, key);
    if (set.Count() == 0) continue;
    std::vector<Reply> items = Pop(txn, set, direction, pop.count);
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
  const std::int64_t timeout_ms = ToTimeout(txn, args[1]);
  return OrWait(PopFromFirstSet(txn, pop), timeout_ms);
}

template <Direction kDirection>
Reply BZPop(Transaction& txn, Arguments args) {
  const std::int64_t timeout_ms = ToTimeout(txn, args.back());
  const ManyKeysPop pop{.keys = args.subspan(1, args.size() - 2),
                        .from_last = kDirection == Direction::kDescending};
  Reply popped = OrWait(PopFromFirstSet(txn, pop), timeout_ms);
  std::vector<Reply>& pair = popped.items[1].items[0].items;
  return Reply::Array({std::move(popped.items[0]), std::move(pair[0]), std::move(pair[1])});
}

// --- Picking and iterating.

// As ZSCAN shows it. In Redis 7.0 only small sets print large whole numbers in full.
std::string ScoreText(const Transaction& txn, double score, bool is_large) {
  if (txn.IsRedis74()) return FormatDouble(score);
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
  const ScanOptions options = ToScanOptions(txn, args.subspan(3), ScanOf::kSortedSet);
  std::vector<Reply> items;
  const std::uint64_t next =
      set.Scan(cursor, options.count, [&](std::string_view member, double score) {
        if (!txn.Matches(options.pattern, member)) return;
        txn.CountReply(member.size(), 2);
        items.push_back(Reply::Bulk(std::string(member)));
        if (options.with_values)
          items.push_back(Reply::Bulk(ScoreText(txn, score, set.is_large())));
      });
  return ScanReply(next, std::move(items));
}

// --- Ranges by rank, score or member. Each becomes a range of ranks, which the tree finds without
// reading the members in it.

enum class By { kRank, kScore, kMember };

// A range begins, or ends, behind the members that are less than this one and, with `and_equal`,
// behind itself.
template <typename T>
struct Bound {
  T value = {};
  bool and_equal = false;
};

// Takes everything that C reads as a number, also nothing: that is 0.
Bound<double> ToScoreBound(std::string_view text, bool is_end) {
  const bool is_exclusive = text.starts_with('(');
  const std::string number(text.substr(is_exclusive ? 1 : 0));
  const ScannedDouble score = ScanDouble(number);
  if (number[score.size] != '\0' || std::isnan(score.value)) {
    ThrowError("ERR min or max is not a float");
  }
  return {score.value, is_exclusive != is_end};
}

// No value: behind all members.
Bound<std::optional<std::string_view>> ToMemberBound(std::string_view text, bool is_end) {
  if (text == "-") return {"", false};
  if (text == "+") return {};
  const bool is_exclusive = text.starts_with('(');
  if (!is_exclusive && !text.starts_with('[')) {
    ThrowError("ERR min or max not valid string range item");
  }
  return {text.substr(1), is_exclusive != is_end};
}

// Of `ranks`, in `direction`: `limit` ranks behind the first `offset`. A negative limit is none;
// with a negative offset there is nothing.
RankRange Slice(RankRange ranks, Direction direction, std::int64_t offset, std::int64_t limit) {
  const std::uint64_t size = offset < 0 ? 0 : ranks.size();
  const std::uint64_t skipped = std::min(size, static_cast<std::uint64_t>(offset));
  const std::uint64_t taken = std::min(size - skipped, static_cast<std::uint64_t>(limit));
  if (direction == Direction::kAscending) {
    return {ranks.begin + skipped, ranks.begin + skipped + taken};
  }
  return {ranks.end - skipped - taken, ranks.end - skipped};
}

// A range as read from the arguments, to be looked for in a set.
// Lifetime: of the arguments.
using RangeFinder = std::function<RankRange(SortedSet& set)>;

RangeFinder ToRange(By by, Direction direction, std::string_view first, std::string_view last) {
  if (by == By::kRank) {
    return [direction, start = ToInteger(first), stop = ToInteger(last)](SortedSet& set) {
      const std::uint64_t size = set.Count();
      const auto [begin, end] = ToElementRange(start, stop, size);
      return direction == Direction::kAscending ? RankRange{begin, end}
                                                : RankRange{size - end, size - begin};
    };
  }
  if (direction == Direction::kDescending) std::swap(first, last);
  if (by == By::kScore) {
    return [from = ToScoreBound(first, false), to = ToScoreBound(last, true)](SortedSet& set) {
      return RankRange{set.CountBelow(from.value, from.and_equal),
                       set.CountBelow(to.value, to.and_equal)};
    };
  }
  return [from = ToMemberBound(first, false), to = ToMemberBound(last, true)](SortedSet& set) {
    const auto rank_of = [&](const auto& bound) {
      return bound.value ? set.CountBelow(*bound.value, bound.and_equal) : set.Count();
    };
    return RankRange{rank_of(from), rank_of(to)};
  };
}

template <By kBy>
Reply ZCount(Transaction& txn, Arguments args) {
  const RangeFinder range = ToRange(kBy, Direction::kAscending, args[2], args[3]);
  SortedSet set(txn, args[1]);
  return Reply::Integer(static_cast<std::int64_t>(range(set).size()));
}

template <By kBy>
Reply ZRemRange(Transaction& txn, Arguments args) {
  const RangeFinder range = ToRange(kBy, Direction::kAscending, args[2], args[3]);
  SortedSet set(txn, args[1]);
  const RankRange ranks = range(set);
  set.Remove(ranks);
  return Reply::Integer(static_cast<std::int64_t>(ranks.size()));
}

// --- ZRANGE and its kin.

// What a command's name says, and then its options.
struct RangeOptions {
  std::optional<By> by = {};
  std::optional<Direction> direction = {};
  bool with_scores = false;
  std::int64_t offset = 0;
  std::int64_t limit = -1;
};

void ReadRangeOptions(Arguments args, bool is_stored, RangeOptions& options) {
  for (OptionCursor cursor(args, 0); !cursor.empty();) {
    if (cursor.Take("limit", 2)) {
      options.offset = cursor.NextInteger();
      options.limit = cursor.NextInteger();
    } else if (!options.direction && cursor.Take("rev")) {
      options.direction = Direction::kDescending;
    } else if (!options.by && cursor.Take("bylex")) {
      options.by = By::kMember;
    } else if (!options.by && cursor.Take("byscore")) {
      options.by = By::kScore;
    } else if (is_stored || !cursor.TakeFlags({{"withscores", &options.with_scores}})) {
      ThrowSyntaxError();
    }
  }
  if (options.limit != -1 && options.by.value_or(By::kRank) == By::kRank) {
    ThrowError(
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  if (options.with_scores && options.by == By::kMember) {
    ThrowError("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
}

// What a command that gets a key, two bounds and options selects.
struct Selection {
  SortedSet set;
  RankRange ranks = {};
  Direction direction = Direction::kAscending;
  bool with_scores = false;
};

Selection Select(Transaction& txn, Arguments args, bool is_stored, RangeOptions options) {
  ReadRangeOptions(args.subspan(3), is_stored, options);
  const By by = options.by.value_or(By::kRank);
  const Direction direction = options.direction.value_or(Direction::kAscending);
  const RangeFinder range = ToRange(by, direction, args[1], args[2]);
  SortedSet set(txn, args[0]);
  RankRange ranks = range(set);
  if (by != By::kRank) ranks = Slice(ranks, direction, options.offset, options.limit);
  return {std::move(set), ranks, direction, options.with_scores};
}

template <const RangeOptions& kNamed>
Reply ZRange(Transaction& txn, Arguments args) {
  Selection selected = Select(txn, args.subspan(1), false, kNamed);
  std::vector<Reply> items = RoomForItems((selected.with_scores ? 2 : 1) * selected.ranks.size());
  selected.set.AppendTo(items, selected.ranks, selected.direction, selected.with_scores);
  return selected.with_scores ? Reply::Pairs(std::move(items)) : Reply::Array(std::move(items));
}

Reply ZRangeStore(Transaction& txn, Arguments args) {
  Selection selected = Select(txn, args.subspan(2), true, {});
  std::vector<ScoredMember> members;
  selected.set.Visit(selected.ranks, Direction::kAscending,
                     [&](std::string_view member, double score) {
                       txn.Hold(member.size());
                       members.push_back({std::string(member), score});
                       return true;
                     });
  SortedSet::Store(txn, args[1], members);
  return Reply::Integer(static_cast<std::int64_t>(members.size()));
}

constexpr RangeOptions kAny;
constexpr RangeOptions kReversed{.by = By::kRank, .direction = Direction::kDescending};
constexpr RangeOptions kByScore{.by = By::kScore, .direction = Direction::kAscending};
constexpr RangeOptions kByScoreReversed{.by = By::kScore, .direction = Direction::kDescending};
constexpr RangeOptions kByMember{.by = By::kMember, .direction = Direction::kAscending};
constexpr RangeOptions kByMemberReversed{.by = By::kMember, .direction = Direction::kDescending};

}  // namespace

std::span<const CommandSpec> SortedSetCommands() {
  constexpr auto kSortedSet = AclCategory::kSortedSet;

  constexpr auto kBlock = kWrites | CommandFlag::kBlocking;
  constexpr auto kBlockFast = kBlock | CommandFlag::kFast;
  constexpr DataPolicy kRank{.arity_before_level3 = 3};

  static constexpr CommandSpec kCommands[] = {
      {"bzmpop", -5, kBlock, kSortedSet, {.count_at = 2}, BZMPop},
      {"bzpopmax", -3, kBlockFast, kSortedSet, {1, -2, 1}, BZPop<Direction::kDescending>},
      {"bzpopmin", -3, kBlockFast, kSortedSet, {1, -2, 1}, BZPop<Direction::kAscending>},
      {"zadd", -4, kGrowsFast | kSimple, kSortedSet, {1, 1, 1}, ZAdd<false>},
      {"zcard", 2, kReadsFast, kSortedSet, {1, 1, 1}, ZCard},
      {"zcount", 4, kReadsFast, kSortedSet, {1, 1, 1}, ZCount<By::kScore>},
      {"zincrby", 4, kGrowsFast | kSimple, kSortedSet, {1, 1, 1}, ZAdd<true>},
      {"zlexcount", 4, kReadsFast, kSortedSet, {1, 1, 1}, ZCount<By::kMember>},
      {"zmpop", -4, kWrites, kSortedSet, {.count_at = 1}, ZMPop},
      {"zmscore", -3, kReadsFast, kSortedSet, {1, 1, 1}, ZMScore},
      {"zpopmax", -2, kWritesFast, kSortedSet, {1, 1, 1}, ZPop<Direction::kDescending>},
      {"zpopmin", -2, kWritesFast, kSortedSet, {1, 1, 1}, ZPop<Direction::kAscending>},
      {"zrandmember", -2, kReads, kSortedSet, {1, 1, 1}, ZRandMember},
      {"zrange", -4, kReads, kSortedSet, {1, 1, 1}, ZRange<kAny>},
      {"zrangebylex", -4, kReads, kSortedSet, {1, 1, 1}, ZRange<kByMember>},
      {"zrangebyscore", -4, kReads, kSortedSet, {1, 1, 1}, ZRange<kByScore>},
      {"zrangestore", -5, kGrows, kSortedSet, {1, 2, 1}, ZRangeStore},
      {"zrank", -3, kReadsFast, kSortedSet, {1, 1, 1}, ZRank<Direction::kAscending>, {}, kRank},
      {"zrem", -3, kWritesFast | kSimple, kSortedSet, {1, 1, 1}, ZRem},
      {"zremrangebylex", 4, kWrites | kTerse, kSortedSet, {1, 1, 1}, ZRemRange<By::kMember>},
      {"zremrangebyrank", 4, kWrites | kTerse, kSortedSet, {1, 1, 1}, ZRemRange<By::kRank>},
      {"zremrangebyscore", 4, kWrites | kTerse, kSortedSet, {1, 1, 1}, ZRemRange<By::kScore>},
      {"zrevrange", -4, kReads, kSortedSet, {1, 1, 1}, ZRange<kReversed>},
      {"zrevrangebylex", -4, kReads, kSortedSet, {1, 1, 1}, ZRange<kByMemberReversed>},
      {"zrevrangebyscore", -4, kReads, kSortedSet, {1, 1, 1}, ZRange<kByScoreReversed>},
      {"zrevrank", -3, kReadsFast, kSortedSet, {1, 1, 1}, ZRank<Direction::kDescending>, {}, kRank},
      {"zscan", -3, kReads, kSortedSet, {1, 1, 1}, ZScan},
      {"zscore", 3, kReadsFast, kSortedSet, {1, 1, 1}, ZScore},
  };
  return kCommands;
}

}  // namespace seshat
