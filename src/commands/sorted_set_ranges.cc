// Commands on ranges of sorted sets: by rank, by score and by member.
//
// Each range becomes one of ranks, which the tree finds without reading what is in it.
// Source: Redis 7.0, t_zset.c.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/check.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/sorted_set.h"

namespace seshat {
namespace {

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
  char* end = nullptr;
  const double score = std::strtod(number.c_str(), &end);
  if (*end != '\0' || std::isnan(score)) {
    throw CommandError{Reply::Error("ERR min or max is not a float")};
  }
  return {score, is_exclusive != is_end};
}

// No value: behind all members.
Bound<std::optional<std::string_view>> ToMemberBound(std::string_view text, bool is_end) {
  if (text == "-") return {"", false};
  if (text == "+") return {};
  const bool is_exclusive = text.starts_with('(');
  if (!is_exclusive && !text.starts_with('[')) {
    throw CommandError{Reply::Error("ERR min or max not valid string range item")};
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
      const auto size = static_cast<std::int64_t>(set.Count());
      const std::int64_t offset =
          std::clamp<std::int64_t>(start < 0 ? size + start : start, 0, size);
      const std::int64_t end = std::min(stop < 0 ? size + stop : stop, size - 1) + 1;
      return Slice({0, set.Count()}, direction, offset, std::max<std::int64_t>(end - offset, 0));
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
  for (std::size_t i = 0; i < args.size(); ++i) {
    if (!is_stored && EqualsIgnoringCase(args[i], "withscores")) {
      options.with_scores = true;
    } else if (EqualsIgnoringCase(args[i], "limit") && i + 2 < args.size()) {
      options.offset = ToInteger(args[++i]);
      options.limit = ToInteger(args[++i]);
    } else if (!options.direction && EqualsIgnoringCase(args[i], "rev")) {
      options.direction = Direction::kDescending;
    } else if (!options.by && EqualsIgnoringCase(args[i], "bylex")) {
      options.by = By::kMember;
    } else if (!options.by && EqualsIgnoringCase(args[i], "byscore")) {
      options.by = By::kScore;
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  if (options.limit != -1 && options.by.value_or(By::kRank) == By::kRank) {
    throw CommandError{
        Reply::Error("ERR syntax error, LIMIT is only supported in combination with either "
                     "BYSCORE or BYLEX")};
  }
  if (options.with_scores && options.by == By::kMember) {
    throw CommandError{
        Reply::Error("ERR syntax error, WITHSCORES not supported in combination with BYLEX")};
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
  std::vector<Reply> items;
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

std::span<const CommandSpec> SortedSetRangeCommands() {
  constexpr auto kRead = CommandFlag::kReadOnly;
  constexpr auto kFastRead = CommandFlag::kReadOnly | CommandFlag::kFast;
  constexpr auto kWrite = CommandFlag::kWrite;
  constexpr auto kSortedSet = AclCategory::kSortedSet;

  static constexpr CommandSpec kCommands[] = {
      {"zcount", 4, kFastRead, kSortedSet, {1, 1, 1}, ZCount<By::kScore>},
      {"zlexcount", 4, kFastRead, kSortedSet, {1, 1, 1}, ZCount<By::kMember>},
      {"zrange", -4, kRead, kSortedSet, {1, 1, 1}, ZRange<kAny>},
      {"zrangebylex", -4, kRead, kSortedSet, {1, 1, 1}, ZRange<kByMember>},
      {"zrangebyscore", -4, kRead, kSortedSet, {1, 1, 1}, ZRange<kByScore>},
      {"zrangestore", -5, kWrite | CommandFlag::kDenyOom, kSortedSet, {1, 2, 1}, ZRangeStore},
      {"zremrangebylex", 4, kWrite, kSortedSet, {1, 1, 1}, ZRemRange<By::kMember>},
      {"zremrangebyrank", 4, kWrite, kSortedSet, {1, 1, 1}, ZRemRange<By::kRank>},
      {"zremrangebyscore", 4, kWrite, kSortedSet, {1, 1, 1}, ZRemRange<By::kScore>},
      {"zrevrange", -4, kRead, kSortedSet, {1, 1, 1}, ZRange<kReversed>},
      {"zrevrangebylex", -4, kRead, kSortedSet, {1, 1, 1}, ZRange<kByMemberReversed>},
      {"zrevrangebyscore", -4, kRead, kSortedSet, {1, 1, 1}, ZRange<kByScoreReversed>},
  };
  return kCommands;
}

}  // namespace seshat
