#include "append_history.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "append_history_file.h"
#include "seshat/base/random.h"

namespace seshat {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Optional;
using AppendOperations = std::vector<AppendOperation>;
using AppendTransactions = std::vector<AppendTransaction>;
using Values = std::vector<std::uint64_t>;

AppendOperation Append(std::string key, std::uint64_t value) {
  return {true, std::move(key), {value}};
}
AppendOperation Read(std::string key, Values values) {
  return {false, std::move(key), std::move(values)};
}

AppendTransaction Done(std::int64_t called, std::int64_t returned, AppendOperations operations) {
  return {"node 1", SimTime(called), SimTime(returned), TransactionOutcome::kDone,
          std::move(operations)};
}
AppendTransaction Unknown(std::int64_t called, AppendOperations operations) {
  return {.where = "node 2", .called = SimTime(called), .operations = std::move(operations)};
}
AppendTransaction NotApplied(std::int64_t called, AppendOperations operations) {
  AppendTransaction transaction = Unknown(called, std::move(operations));
  transaction.outcome = TransactionOutcome::kNotApplied;
  return transaction;
}

TEST(AppendHistoryTest, AnHonestHistoryHasNoAnomaly) {
  const AppendTransactions history{
      Done(0, 9, {Append("x", 1), Read("x", {1}), Append("x", 2), Append("y", 3)}),
      Done(1, 8, {Read("x", {}), Read("y", {})}),
      Done(2, 7, {Read("y", {3}), Read("x", {1, 2}), Append("x", 4), Read("x", {1, 2, 4})}),
      Done(10, 11, {Read("x", {1, 2, 4}), Read("y", {3})}),
  };

  EXPECT_EQ(FindAnomaly(history), std::nullopt);
  EXPECT_EQ(FindAnomaly({}), std::nullopt);
}

TEST(AppendHistoryTest, AnUnknownTransactionMayHaveHappenedLateOrNever) {
  const AppendTransactions history{
      Unknown(0, {Append("x", 1), Append("y", 2)}), Unknown(0, {Append("x", 3)}),
      Done(5, 6, {Read("x", {}), Read("y", {})}), Done(7, 8, {Read("x", {1}), Read("y", {2})})};

  EXPECT_EQ(FindAnomaly(history), std::nullopt);
}

TEST(AppendHistoryTest, APipelineTakesEffectInItsOrderUnlessAnOutcomeIsUnknown) {
  AppendTransactions history{Done(0, 9, {Append("x", 1)}), Done(0, 9, {Append("y", 2)}),
                             Done(0, 9, {Read("x", {}), Read("y", {2})})};
  EXPECT_EQ(FindAnomaly(history), std::nullopt);

  history[0].pipeline = history[1].pipeline = 1;
  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("it was ahead in their pipeline")));

  history[0].outcome = TransactionOutcome::kUnknown;
  history.push_back(Done(10, 11, {Read("x", {1})}));
  EXPECT_EQ(FindAnomaly(history), std::nullopt);
}

TEST(AppendHistoryTest, AnAppendIsWhereItsReplySaid) {
  AppendTransactions history{Done(0, 9, {Append("x", 1)}), Done(0, 9, {Append("x", 2)}),
                             Done(0, 9, {Read("x", {1, 2})})};
  std::size_t& length = history[1].operations[0].length;

  length = 2;
  EXPECT_EQ(FindAnomaly(history), std::nullopt);
  for (const std::size_t wrong : {1U, 3U}) {
    length = wrong;
    EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("not where its reply said")));
  }
}

TEST(AppendHistoryTest, WhatOneReadShowsIsChecked) {
  const AppendTransaction two = Done(0, 9, {Append("x", 1), Append("x", 2)});
  const std::vector<std::pair<AppendTransactions, std::string>> cases{
      {{two, Done(0, 9, {Read("x", {1, 2, 3})})}, "nobody appended: 3 in x"},
      {{two, Done(0, 9, {Read("x", {1, 2, 1})})}, "there twice: 1 in x"},
      {{two, Done(0, 9, {Read("x", {1})})}, "half a transaction: 1 in x"},
      {{NotApplied(0, {Append("x", 1)}), Done(0, 9, {Read("x", {1})})}, "not applied: 1 in x"},
      {{two, Done(0, 9, {Append("x", 3), Read("x", {1, 2})})}, "does not see of x"},
      {{two, Done(0, 9, {Append("x", 3), Read("x", {3, 1, 2})})}, "does not see of x"},
      {{two, Done(0, 9, {Read("x", {1, 2, 3}), Append("x", 3)})}, "does not see of x"},
      {{two, two}, "unusable history: 1 is appended to x by two"},
  };

  for (const auto& [history, words] : cases) {
    EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr(words)));
  }
}

TEST(AppendHistoryTest, TwoReadsMayNotShowDifferentOrders) {
  const AppendTransactions history{Done(0, 9, {Append("x", 1)}), Done(0, 9, {Append("x", 2)}),
                                   Done(0, 9, {Read("x", {1, 2})}), Done(0, 9, {Read("x", {2})})};

  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("two orders of the appends to x")));
}

TEST(AppendHistoryTest, AppendsThatCrossEachOtherAreG0) {
  const AppendTransactions history{
      Done(0, 9, {Append("x", 1), Append("y", 2)}), Done(0, 9, {Append("x", 3), Append("y", 4)}),
      Done(0, 9, {Read("x", {1, 3})}), Done(0, 9, {Read("y", {4, 2})})};

  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("(G0)")));
}

TEST(AppendHistoryTest, TransactionsThatReadEachOtherAreG1c) {
  const AppendTransactions history{Done(0, 9, {Append("x", 1), Read("y", {2})}),
                                   Done(0, 9, {Append("y", 2), Read("x", {1})})};

  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("(G1c)")));
}

TEST(AppendHistoryTest, HalfOfWhatAnotherDidIsGSingle) {
  const AppendTransactions history{Done(0, 9, {Append("x", 1), Append("y", 2)}),
                                   Done(0, 9, {Read("x", {1}), Read("y", {})}),
                                   Done(0, 9, {Read("y", {2})})};

  EXPECT_EQ(FindAnomaly(history), R"(no order explains these transactions (G-single):
  1: node 1 [0.000000, 0.000000] append x 1; append y 2
  2: node 1 [0.000000, 0.000000] read x [1]; read y []
  1 comes before 2: it appended 1 to x, which 2 read
  2 comes before 1: it read y without 2)");
}

TEST(AppendHistoryTest, WritesOnWhatBothReadIsG2) {
  const AppendTransactions history{Done(0, 9, {Read("x", {}), Append("y", 1)}),
                                   Done(0, 9, {Read("y", {}), Append("x", 2)}),
                                   Done(10, 11, {Read("x", {2}), Read("y", {1})})};

  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("(G2)")));
}

TEST(AppendHistoryTest, ALostUpdateIsFoundThoughNobodyReadsAgain) {
  const AppendTransactions history{Done(0, 9, {Read("x", {}), Append("x", 1)}),
                                   Done(0, 9, {Read("x", {}), Append("x", 2)})};

  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("(G2)")));
}

TEST(AppendHistoryTest, AStaleReadIsFoundByRealTimeAlone) {
  AppendTransactions history{Done(0, 1, {Append("x", 1)}), Done(2, 3, {Read("x", {})}),
                             Done(4, 5, {Read("x", {1})})};

  EXPECT_THAT(FindAnomaly(history),
              Optional(AllOf(HasSubstr("(G-single, in real time)"),
                             HasSubstr("it had returned before 2 was called"))));
  history[1].called = SimTime(1);
  EXPECT_EQ(FindAnomaly(history), std::nullopt) << "they may have run at once";
}

TEST(AppendHistoryTest, AnAppendThatWasAcknowledgedAndIsLostIsFound) {
  const AppendTransactions history{Done(0, 1, {Append("x", 1)}), Done(2, 3, {Append("x", 2)}),
                                   Done(4, 5, {Read("x", {2})}), Done(6, 7, {Read("x", {2})})};

  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("without 1")));
}

TEST(AppendHistoryTest, AReadOfWhatIsAppendedLaterIsFound) {
  const AppendTransactions history{Done(0, 1, {Read("x", {1})}), Unknown(2, {Append("x", 1)})};

  EXPECT_THAT(FindAnomaly(history), Optional(HasSubstr("(G1c, in real time)")));
}

// Executes transactions one after the other.
using Lists = std::map<std::string, Values>;

bool Execute(const AppendTransaction& transaction, Lists& lists) {
  for (const AppendOperation& operation : transaction.operations) {
    Values& list = lists[operation.key];
    if (operation.is_append) {
      list.push_back(operation.values.front());
    } else if (transaction.outcome == TransactionOutcome::kDone && list != operation.values) {
      return false;
    }
  }
  return true;
}

// Tries every order.
bool HasOrder(const AppendTransactions& history, std::uint32_t done, const Lists& lists) {
  SimTime first_return = SimTime::max();
  for (std::size_t i = 0; i < history.size(); ++i) {
    const bool has_to_go = history[i].outcome == TransactionOutcome::kDone && !(done >> i & 1);
    if (has_to_go) first_return = std::min(first_return, history[i].returned);
  }
  if (first_return == SimTime::max()) return true;
  for (std::size_t i = 0; i < history.size(); ++i) {
    if ((done >> i & 1) != 0 || history[i].called > first_return) continue;
    Lists after = lists;
    if (Execute(history[i], after) && HasOrder(history, done | 1U << i, after)) return true;
  }
  return false;
}

// Honest, or with reads of other moments. At the end all lists are read.
AppendTransactions RandomHistory(Random& random) {
  AppendTransactions history;
  std::uint64_t last_value = 0;
  for (std::uint64_t i = 0, count = 2 + random.Below(4); i < count; ++i) {
    const auto called = static_cast<std::int64_t>(random.Below(100) * 10 + i);
    AppendOperations operations;
    for (std::uint64_t j = 0, size = 1 + random.Below(3); j < size; ++j) {
      std::string key(1, static_cast<char>('x' + random.Below(2)));
      operations.push_back(random.Chance(1, 2) ? Append(std::move(key), ++last_value)
                                               : Read(std::move(key), {}));
    }
    const auto took = static_cast<std::int64_t>(random.Below(60) * 10 + 5);
    history.push_back(random.Chance(1, 6) ? Unknown(called, std::move(operations))
                                          : Done(called, called + took, std::move(operations)));
  }
  // They take effect as they stand, which is not always an order that real time allows.
  if (random.Chance(3, 4)) std::ranges::sort(history, {}, &AppendTransaction::called);
  history.push_back(Done(5000, 5001, {Read("x", {}), Read("y", {})}));
  Lists lists;
  for (AppendTransaction& transaction : history) {
    if (transaction.outcome == TransactionOutcome::kUnknown && random.Chance(1, 2)) continue;
    for (AppendOperation& operation : transaction.operations) {
      Values& list = lists[operation.key];
      if (operation.is_append) {
        list.push_back(operation.values.front());
      } else {
        operation.values = list;
        if (!list.empty() && random.Chance(1, 12)) operation.values.pop_back();
      }
    }
  }
  return history;
}

TEST(AppendHistoryTest, AgreesWithTryingEveryOrder) {
  Random random(1);
  std::map<bool, int> verdicts;
  for (int i = 0; i < 20'000; ++i) {
    const AppendTransactions history = RandomHistory(random);
    const bool has_order = HasOrder(history, 0, {});
    ++verdicts[has_order];
    const std::optional<std::string> anomaly = FindAnomaly(history);
    ASSERT_EQ(!anomaly, has_order) << "history " << i << ": " << anomaly.value_or("no anomaly");
  }
  EXPECT_GT(std::min(verdicts[true], verdicts[false]), 4'000);
}

// Ten clients, each with one transaction at a time.
AppendTransactions LongHistory(std::int64_t transactions) {
  AppendTransactions history;
  Lists lists;
  Random random(1);
  for (std::int64_t i = 0; i < transactions; ++i) {
    AppendOperations operations;
    for (int j = 0; j < 4; ++j) {
      const std::string key = fmt::format("{}", i / 30 * 3 + static_cast<int>(random.Below(3)));
      if (random.Chance(1, 2)) {
        operations.push_back(Append(key, static_cast<std::uint64_t>(4 * i + j)));
        lists[key].push_back(operations.back().values.front());
      } else {
        operations.push_back(Read(key, lists[key]));
      }
    }
    history.push_back(Done(10 * i, 10 * i + 95, std::move(operations)));
  }
  return history;
}

TEST(AppendHistoryTest, LongHistoriesTakeNoLongerThanTheyHaveTo) {
  AppendTransactions history = LongHistory(100'000);
  EXPECT_EQ(FindAnomaly(history), std::nullopt);

  // Someone reads at the end what had been so at the beginning.
  const SimTime end = history.back().returned;
  history.push_back(Done(end.count() + 1, end.count() + 2, {Read("0", {})}));
  const std::optional<std::string> anomaly = FindAnomaly(history);
  EXPECT_THAT(anomaly, Optional(HasSubstr("(G-single, in real time)")));
  EXPECT_EQ(std::ranges::count(*anomaly, '\n'), 4) << *anomaly;
}

TEST(AppendHistoryFileTest, ReadsWhatOtherLanguagesWrite) {
  std::istringstream lines(
      R"({"where": "a", "called": 1, "returned": 2, "outcome": "done", "operations": [["append", "x", 5]]}
{"where": "b", "called": 3, "returned": 4, "outcome": "done", "operations": [["read", "x", []]]}
{"where": "c", "called": 5, "outcome": "unknown", "operations": [["read", "x", null]]}
)");

  const auto history = ReadAppendHistory(lines);

  ASSERT_TRUE(history.has_value()) << history.error().message();
  EXPECT_EQ(history->size(), 3);
  EXPECT_THAT(FindAnomaly(*history), Optional(HasSubstr("1: a [0.000000, 0.000000] append x 5")));
}

TEST(AppendHistoryFileTest, NamesTheLineThatIsWrong) {
  for (const char* line : {"{", "[]", R"({"where": "a", "called": 1, "outcome": "lost"})"}) {
    std::istringstream lines(std::string(R"({"where": "a", "called": 1, "outcome": "unknown",)") +
                             R"("operations": []})" + "\n" + line);
    const auto history = ReadAppendHistory(lines);
    ASSERT_FALSE(history.has_value()) << line;
    EXPECT_THAT(history.error().message(), HasSubstr("line 2: "));
  }
}

}  // namespace
}  // namespace seshat
