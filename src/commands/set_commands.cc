// Commands on sets. Source: Redis 7.0, t_set.c.
#include <algorithm>
#include <cstdint>
#include <functional>
#include <iterator>
#include <list>
#include <optional>
#include <set>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "collections.h"
#include "command_groups.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/hash.h"
#include "value_types.h"

namespace seshat {
namespace {

// The members in the order in which Redis shows them: it keeps small sets of integers sorted.
std::vector<Reply> InOrder(std::vector<Reply> members) {
  constexpr std::size_t kSortedMax = 512;
  std::vector<std::int64_t> numbers;
  if (members.size() > kSortedMax) return members;
  for (const Reply& member : members) {
    const std::optional<std::int64_t> number = ParseInteger(member.text);
    if (!number) return members;
    numbers.push_back(*number);
  }
  std::ranges::sort(numbers);
  for (std::size_t i = 0; i < numbers.size(); ++i) members[i].text = std::to_string(numbers[i]);
  return members;
}

// --- Members of one set.

Reply SAdd(Transaction& txn, Arguments args) {
  Set set(txn, args[1]);
  std::int64_t added = 0;
  for (std::string_view member : args.subspan(2)) added += set.Add(member) ? 1 : 0;
  return Reply::Integer(added);
}

Reply SRem(Transaction& txn, Arguments args) {
  Set set(txn, args[1]);
  std::int64_t removed = 0;
  for (std::string_view member : args.subspan(2)) removed += set.Erase(member) ? 1 : 0;
  return Reply::Integer(removed);
}

Reply SMove(Transaction& txn, Arguments args) {
  Set from(txn, args[1]);
  if (from.Count() == 0) return Reply::Integer(0);  // whatever the other key has
  Set to(txn, args[2]);
  if (!from.Has(args[3])) return Reply::Integer(0);
  if (args[1] == args[2]) return Reply::Integer(1);
  txn.CheckKeySize(args[2]);
  txn.event_names() = {.name = "sadd", .source = "srem"};
  from.Erase(args[3]);
  to.Add(args[3]);
  return Reply::Integer(1);
}

Reply SCard(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(Set(txn, args[1]).Count()));
}

Reply SIsMember(Transaction& txn, Arguments args) {
  return Reply::Integer(Set(txn, args[1]).Has(args[2]) ? 1 : 0);
}

Reply SMIsMember(Transaction& txn, Arguments args) {
  const Set set(txn, args[1]);
  std::vector<Reply> answers = RoomForItems(args.size() - 2);
  for (std::string_view member : args.subspan(2)) {
    answers.push_back(Reply::Integer(set.Has(member) ? 1 : 0));
  }
  return Reply::Array(std::move(answers));
}

Reply SScan(Transaction& txn, Arguments args) {
  const std::uint64_t cursor = ToScanCursor(args[2]);
  const Set set(txn, args[1]);
  if (set.Count() == 0) return ScanReply(0, {});
  ScanOptions options = ToScanOptions(txn, args.subspan(3), ScanOf::kSet);
  // Redis returns a listpack whole. Unlike small hashes, small sets of strings are stored by hash.
  if (txn.rows().AtLevel(kFeatureLevelResilient) && options.count < set.Count() &&
      TraitsOf(ValueType::kSet).encoding(txn, args[1]) == "listpack") {
    options.count = set.Count();
  }
  std::vector<Reply> members;
  const std::uint64_t next =
      set.Scan(cursor, options.count, [&](std::string_view member, std::string_view) {
        if (txn.Matches(options.pattern, member)) {
          members.push_back(txn.CountedBulk(member));
        }
      });
  return ScanReply(next, InOrder(std::move(members)));
}

// --- Members picked at random.

std::vector<Reply> Pick(Transaction& txn, const Set& set, std::int64_t count) {
  std::vector<Reply> members;
  PickElements(txn, count, set.Count(), [&](std::uint64_t begin, std::uint64_t end) {
    set.Visit(begin, end, [&](std::string_view member, std::string_view) {
      members.push_back(txn.CountedBulk(member));
    });
  });
  return members;
}

Reply SRandMember(Transaction& txn, Arguments args) {
  const PickOptions picks = ToPickOptions(args.subspan(2), "");
  return PickReply(picks, Pick(txn, Set(txn, args[1]), picks.count));
}

Reply SPop(Transaction& txn, Arguments args) {
  if (args.size() > 3) ThrowSyntaxError();
  const bool has_count = args.size() == 3;
  const std::int64_t count =
      has_count ? ToIntegerFrom(0, args[2], "ERR value is out of range, must be positive") : 1;
  Set set(txn, args[1]);
  std::vector<Reply> members = Pick(txn, set, count);
  if (members.size() == set.Count()) {
    txn.Delete(args[1]);  // at once, however many there are
  } else {
    for (const Reply& member : members) set.Erase(member.text);
  }
  if (has_count) return Reply::Set(std::move(members));
  return members.empty() ? Reply::Null() : std::move(members[0]);
}

// --- Several sets.

enum class SetOperation { kUnion, kIntersection, kDifference };

// Calls `found` for each member of the result until it returns false. An intersection reads only
// the smallest set as a whole.
void Combine(Transaction& txn, SetOperation operation, Arguments keys,
             const std::function<bool(std::string_view member)>& found) {
  std::list<Set> sets;
  for (std::string_view key : keys) sets.emplace_back(txn, key);
  if (operation == SetOperation::kUnion) {
    std::unordered_set<std::string> seen;
    for (const Set& set : sets) {
      set.VisitWhile([&](std::string_view member) {
        if (!seen.emplace(member).second) return true;
        txn.Hold(member.size());
        return found(member);
      });
    }
    return;
  }
  const bool is_intersection = operation == SetOperation::kIntersection;
  std::set<std::string, std::less<>> excluded;
  if (is_intersection) {
    sets.sort([](const Set& a, const Set& b) { return a.Count() < b.Count(); });
  } else {
    excluded = TakeSmallSets(txn, sets);
  }
  sets.front().VisitWhile([&](std::string_view member) {
    if (excluded.contains(member)) return true;
    const bool belongs = std::all_of(std::next(sets.begin()), sets.end(), [&](const Set& other) {
      return other.Has(member) == is_intersection;
    });
    return !belongs || found(member);
  });
}

template <SetOperation kOperation>
Reply SCombine(Transaction& txn, Arguments args) {
  std::vector<Reply> members;
  Combine(txn, kOperation, args.subspan(1), [&](std::string_view member) {
    members.push_back(txn.CountedBulk(member));
    return true;
  });
  return Reply::Set(InOrder(std::move(members)));
}

template <SetOperation kOperation>
Reply SCombineStore(Transaction& txn, Arguments args) {
  std::vector<std::string> members;
  Combine(txn, kOperation, args.subspan(2), [&](std::string_view member) {
    txn.Hold(member.size());
    members.emplace_back(member);
    return true;
  });
  Set::Store(txn, args[1], members);
  return Reply::Integer(static_cast<std::int64_t>(members.size()));
}

Reply SInterCard(Transaction& txn, Arguments args) {
  OptionCursor cursor(args, 1);
  const Arguments keys = cursor.NextKeys();
  std::int64_t limit = 0;  // none
  while (!cursor.empty()) {
    cursor.Expect("limit", 1);
    limit = ToIntegerFrom(0, cursor.Next(), "ERR LIMIT can't be negative");
  }
  std::int64_t count = 0;
  Combine(txn, SetOperation::kIntersection, keys,
          [&](std::string_view) { return ++count != limit; });
  return Reply::Integer(count);
}

}  // namespace

std::span<const CommandSpec> SetCommands() {
  constexpr auto kSet = AclCategory::kSet;

  static constexpr CommandSpec kCommands[] = {
      {"sadd", -3, kGrowsFast | kSimple, kSet, {1, 1, 1}, SAdd},
      {"scard", 2, kReadsFast, kSet, {1, 1, 1}, SCard},
      {"sdiff", -2, kReads, kSet, {1, -1, 1}, SCombine<SetOperation::kDifference>},
      {"sdiffstore", -3, kGrows, kSet, {1, -1, 1}, SCombineStore<SetOperation::kDifference>},
      {"sinter", -2, kReads, kSet, {1, -1, 1}, SCombine<SetOperation::kIntersection>},
      {"sintercard", -3, kReads, kSet, {.count_at = 1}, SInterCard},
      {"sinterstore", -3, kGrows, kSet, {1, -1, 1}, SCombineStore<SetOperation::kIntersection>},
      {"sismember", 3, kReadsFast, kSet, {1, 1, 1}, SIsMember},
      {"smembers", 2, kReads, kSet, {1, 1, 1}, SCombine<SetOperation::kIntersection>},
      {"smismember", -3, kReadsFast, kSet, {1, 1, 1}, SMIsMember},
      {"smove", 4, kWritesFast | kTerse, kSet, {1, 2, 1}, SMove},
      {"spop", -2, kWritesFast, kSet, {1, 1, 1}, SPop},
      {"srandmember", -2, kReads, kSet, {1, 1, 1}, SRandMember},
      {"srem", -3, kWritesFast | kSimple, kSet, {1, 1, 1}, SRem},
      {"sscan", -3, kReads, kSet, {1, 1, 1}, SScan},
      {"sunion", -2, kReads, kSet, {1, -1, 1}, SCombine<SetOperation::kUnion>},
      {"sunionstore", -3, kGrows, kSet, {1, -1, 1}, SCombineStore<SetOperation::kUnion>},
  };
  return kCommands;
}

}  // namespace seshat
