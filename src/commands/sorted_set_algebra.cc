// Commands on several sorted sets: unions, intersections and differences.
// Source: Redis 7.0, t_zset.c.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <iterator>
#include <list>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "collections.h"
#include "command_groups.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/hash.h"
#include "seshat/types/sorted_set.h"

namespace seshat {
namespace {

enum class Operation { kUnion, kIntersection, kDifference };
enum class Purpose { kReply, kStore, kCount };
enum class Aggregate { kSum, kMin, kMax };

// One of the sets that a command combines. The members of a plain set have the score 1.
class Input {
 public:
  Input(Transaction& txn, std::string_view key) {
    const Row* const row = txn.Find(key);
    if (row != nullptr && ReadHead(row->bytes).type == ValueType::kSet) {
      plain_.emplace(txn, key);
    } else {
      sorted_.emplace(txn, key);
    }
  }

  void set_weight(double weight) { weight_ = weight; }
  std::uint64_t Count() const { return plain_ ? plain_->Count() : sorted_->Count(); }
  // Weighted; NaN for an infinite score with the weight 0.
  std::optional<double> Score(std::string_view member) {
    if (plain_) return plain_->Has(member) ? std::optional(weight_) : std::nullopt;
    const std::optional<double> score = sorted_->Score(member);
    return score ? std::optional(*score * weight_) : std::nullopt;
  }
  // Until `visit` returns false. Weighted, with 0 in the place of NaN.
  void VisitWhile(const std::function<bool(std::string_view member, double score)>& visit) {
    if (plain_) {
      plain_->VisitWhile([&](std::string_view member) { return visit(member, weight_); });
      return;
    }
    sorted_->Visit({0, sorted_->Count()}, Direction::kAscending,
                   [&](std::string_view member, double score) {
                     const double weighted = score * weight_;
                     return visit(member, std::isnan(weighted) ? 0 : weighted);
                   });
  }

 private:
  std::optional<Set> plain_;  // exactly one of the two
  std::optional<SortedSet> sorted_;
  double weight_ = 1;
};

struct Combination {
  std::list<Input> inputs = {};
  Aggregate aggregate = Aggregate::kSum;
  bool with_scores = false;
  std::uint64_t limit = 0;  // 0: none
};

void ReadOptions(OptionCursor cursor, Operation operation, Purpose purpose,
                 Combination& combination) {
  using enum Aggregate;
  const bool has_scores = operation != Operation::kDifference && purpose != Purpose::kCount;
  while (!cursor.empty()) {
    if (has_scores && cursor.Take("weights", combination.inputs.size())) {
      for (Input& input : combination.inputs) {
        input.set_weight(ToDouble(cursor.Next(), "ERR weight value is not a float"));
      }
    } else if (has_scores && cursor.Take("aggregate", 1)) {
      combination.aggregate =
          ToChoice<Aggregate>(cursor.Next(), {{"sum", kSum}, {"min", kMin}, {"max", kMax}});
    } else if (purpose == Purpose::kReply && cursor.Take("withscores")) {
      combination.with_scores = true;
    } else if (purpose == Purpose::kCount && cursor.Take("limit", 1)) {
      combination.limit = static_cast<std::uint64_t>(
          ToIntegerFrom(0, cursor.Next(), "ERR LIMIT can't be negative"));
    } else {
      ThrowSyntaxError();
    }
  }
}

// Reads the arguments from the number of keys on, which is at args[at].
Combination ToCombination(Transaction& txn, Arguments args, std::size_t at, Operation operation,
                          Purpose purpose) {
  OptionCursor cursor(args, at);
  const std::int64_t key_count = cursor.NextInteger();
  if (key_count < 1) {
    std::string error = "ERR at least 1 input key is needed for '";
    for (char c : args[0]) error.push_back(ToLower(c));
    ThrowError(error + "' command");
  }
  const Arguments keys = cursor.Next(static_cast<std::size_t>(key_count));
  Combination combination;
  for (std::string_view key : keys) combination.inputs.emplace_back(txn, key);
  ReadOptions(cursor, operation, purpose, combination);
  if (operation != Operation::kDifference) {
    // The smallest first. This sort is stable, which matters: the order decides how sums round.
    combination.inputs.sort([](const Input& a, const Input& b) { return a.Count() < b.Count(); });
  }
  return combination;
}

double Combine(Aggregate aggregate, double a, double b) {
  if (aggregate == Aggregate::kMin) return b < a ? b : a;
  if (aggregate == Aggregate::kMax) return b > a ? b : a;
  return std::isnan(a + b) ? 0 : a + b;
}

// Calls `found` for each member that all inputs have, until it returns false. The first input is
// the smallest, and no other one is read as a whole.
void Intersect(Combination& combination,
               const std::function<bool(std::string_view member, double score)>& found) {
  std::list<Input>& inputs = combination.inputs;
  inputs.front().VisitWhile([&](std::string_view member, double score) {
    for (auto input = std::next(inputs.begin()); input != inputs.end(); ++input) {
      const std::optional<double> other = input->Score(member);
      if (!other) return true;
      score = Combine(combination.aggregate, score, *other);
    }
    return found(member, score);
  });
}

std::vector<ScoredMember> Unite(Transaction& txn, Combination& combination) {
  std::unordered_map<std::string, double> scores;
  for (Input& input : combination.inputs) {
    input.VisitWhile([&](std::string_view member, double score) {
      const auto [entry, is_new] = scores.emplace(member, score);
      if (is_new) txn.Hold(2 * member.size());  // here and in the result
      if (!is_new) entry->second = Combine(combination.aggregate, entry->second, score);
      return true;
    });
  }
  std::vector<ScoredMember> members;
  members.reserve(scores.size());
  for (const auto& [member, score] : scores) members.push_back({member, score});
  return members;
}

std::vector<ScoredMember> Subtract(Transaction& txn, Combination& combination) {
  std::vector<ScoredMember> members;
  std::list<Input>& inputs = combination.inputs;
  const auto excluded = TakeSmallSets(txn, inputs);
  inputs.front().VisitWhile([&](std::string_view member, double score) {
    const bool is_elsewhere =
        excluded.contains(member) ||
        std::any_of(std::next(inputs.begin()), inputs.end(),
                    [&](Input& other) { return other.Score(member).has_value(); });
    if (is_elsewhere) return true;
    txn.Hold(member.size());
    members.push_back({std::string(member), score});
    return true;
  });
  return members;
}

std::vector<ScoredMember> Run(Transaction& txn, Operation operation, Combination& combination) {
  std::vector<ScoredMember> members;
  if (operation == Operation::kIntersection) {
    Intersect(combination, [&](std::string_view member, double score) {
      txn.Hold(member.size());
      members.push_back({std::string(member), score});
      return true;
    });
  } else {
    members = operation == Operation::kUnion ? Unite(txn, combination) : Subtract(txn, combination);
  }
  std::ranges::sort(members, [](const ScoredMember& a, const ScoredMember& b) {
    return a.score != b.score ? a.score < b.score : a.member < b.member;
  });
  return members;
}

template <Operation kOperation>
Reply ZCombine(Transaction& txn, Arguments args) {
  Combination combination = ToCombination(txn, args, 1, kOperation, Purpose::kReply);
  std::vector<Reply> items;
  for (ScoredMember& scored : Run(txn, kOperation, combination)) {
    txn.CountReply(scored.member.size(), combination.with_scores ? 2 : 1);
    items.push_back(Reply::Bulk(std::move(scored.member)));
    if (combination.with_scores) items.push_back(Reply::Double(scored.score));
  }
  return combination.with_scores ? Reply::Pairs(std::move(items)) : Reply::Array(std::move(items));
}

template <Operation kOperation>
Reply ZCombineStore(Transaction& txn, Arguments args) {
  Combination combination = ToCombination(txn, args, 2, kOperation, Purpose::kStore);
  const std::vector<ScoredMember> members = Run(txn, kOperation, combination);
  SortedSet::Store(txn, args[1], members);
  return Reply::Integer(static_cast<std::int64_t>(members.size()));
}

Reply ZInterCard(Transaction& txn, Arguments args) {
  Combination combination = ToCombination(txn, args, 1, Operation::kIntersection, Purpose::kCount);
  std::uint64_t count = 0;
  Intersect(combination, [&](std::string_view, double) { return ++count != combination.limit; });
  return Reply::Integer(static_cast<std::int64_t>(count));
}

}  // namespace

std::span<const CommandSpec> SortedSetAlgebraCommands() {
  constexpr auto kSortedSet = AclCategory::kSortedSet;
  constexpr KeyPositions kInputs{.count_at = 1};
  constexpr KeyPositions kTargetAndInputs{.first = 1, .last = 1, .step = 1, .count_at = 2};

  static constexpr CommandSpec kCommands[] = {
      {"zdiff", -3, kReads, kSortedSet, kInputs, ZCombine<Operation::kDifference>},
      {"zdiffstore", -4, kGrows, kSortedSet, kTargetAndInputs,
       ZCombineStore<Operation::kDifference>},
      {"zinter", -3, kReads, kSortedSet, kInputs, ZCombine<Operation::kIntersection>},
      {"zintercard", -3, kReads, kSortedSet, kInputs, ZInterCard},
      {"zinterstore", -4, kGrows, kSortedSet, kTargetAndInputs,
       ZCombineStore<Operation::kIntersection>},
      {"zunion", -3, kReads, kSortedSet, kInputs, ZCombine<Operation::kUnion>},
      {"zunionstore", -4, kGrows, kSortedSet, kTargetAndInputs, ZCombineStore<Operation::kUnion>},
  };
  return kCommands;
}

}  // namespace seshat
