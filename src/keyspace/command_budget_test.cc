// Commands within and over their budget: what they change, and that all replicas agree on it.
#include "seshat/keyspace/command_budget.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "random_commands.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/script_round.h"
#include "seshat/keyspace/key_layout.h"
#include "test_shard.h"

namespace seshat {
namespace {

using CallWords = std::vector<std::string>;

constexpr std::uint64_t kOneMebibyte = 1 << 20;

std::string EncodeCall(const CallWords& words, int database = 0) {
  return EncodeClientCommand(database, std::vector<std::string_view>(words.begin(), words.end()));
}

std::string EncodeExec(const std::vector<std::string>& lines) {
  std::vector<std::string> commands;
  commands.reserve(lines.size());
  for (const std::string& line : lines) commands.push_back(EncodeCall(SplitLine(line)));
  return EncodeTransaction({}, commands);
}

bool IsOverBudget(const Reply& reply) {
  return reply.IsError() && reply.text.contains("limits.command_bytes_max); not applied");
}

// `first`, then `count` distinct elements of `bytes` each, behind `before_each` if that is set.
CallWords WithElements(CallWords first, int count, std::size_t bytes,
                       const std::string& before_each = "") {
  for (int i = 0; i < count; ++i) {
    if (!before_each.empty()) first.push_back(before_each);
    first.push_back(fmt::format("{:0{}}", i, bytes));
  }
  return first;
}

MemoryStateStore::Rows RowsBesidesApplied(const MemoryStateStore& store) {
  MemoryStateStore::Rows rows = store.Contents(kTestGroup);
  rows.erase(std::string(kAppliedRowKey));
  return rows;
}

// A replica whose caller decides where its batches end.
struct BatchingReplica {
  BatchingReplica() { store.AddGroup(kTestGroup); }

  Reply Apply(const std::string& command, std::uint64_t budget) {
    DataCommand scratch;
    rows.AdoptRules({kFeatureLevelBounded, budget});
    const UnixMillis time = rows.BeginEntry(UnixMillis{1'000'000}, Term(1));
    return ApplyDataCommand(command, rows, {.entry_time = time}, scratch).value();
  }
  void Write() { store.Write(kTestGroup, rows.TakeBatch(LogIndex(1), Term(1)).writes); }

  MemoryStateStore store;
  std::unique_ptr<RowSource> source = MakeStoreRows(store, kTestGroup);
  Keyspace rows{*source};
};

// Values of many pages, under the names that RandomCommands uses.
std::vector<CallWords> LargeValues() {
  std::vector<CallWords> calls = {WithElements({"RPUSH", "list0"}, 300, 1500),
                                  WithElements({"RPUSH", "list1"}, 200, 40),
                                  WithElements({"SADD", "set0"}, 300, 40),
                                  WithElements({"HSET", "hash0"}, 300, 70),
                                  WithElements({"ZADD", "sorted-set0"}, 200, 40, "1"),
                                  {"SET", "string0", std::string(100'000, 's')}};
  for (int i = 0; i < 8; ++i) calls.push_back(WithElements({"XADD", "stream0", "*"}, 2, 500));
  return calls;
}

std::string RandomCommandOrExec(RandomCommands& commands) {
  Random& random = commands.random();
  if (random.Chance(1, 2)) return EncodeCall(commands.NextWrite());
  std::vector<std::string> queued;
  for (std::uint64_t left = 1 + random.Below(6); left > 0; --left) {
    const CallWords call = random.Chance(1, 25)  ? CallWords{"FLUSHDB"}
                           : random.Chance(1, 3) ? commands.NextRead()
                                                 : commands.NextWrite();
    queued.push_back(EncodeCall(call, random.Chance(1, 8) ? 1 : 0));
  }
  return EncodeTransaction({}, queued);
}

// Replicas that differ in their caches, their batches and their listeners.
class BudgetPropertyTest : public testing::TestWithParam<std::uint64_t> {
 protected:
  BudgetPropertyTest() {
    uncached_.rows.LimitLoadedPages(0);
    uncached_.rows.ReportKeys(true);
  }

  void ApplyEverywhere(const std::string& command, std::uint64_t budget, Random& random) {
    const MemoryStateStore::Rows before = RowsBesidesApplied(eager_.store);
    const std::size_t events_before = uncached_.rows.events().changes.size();
    const Reply reply = eager_.Apply(command, budget);
    eager_.Write();
    ASSERT_EQ(ToText(uncached_.Apply(command, budget)), ToText(reply));
    ASSERT_EQ(ToText(lazy_.Apply(command, budget)), ToText(reply));
    if (IsOverBudget(reply)) {
      ++refusals_;
      ASSERT_TRUE(RowsBesidesApplied(eager_.store) == before);
      ASSERT_EQ(uncached_.rows.events().changes.size(), events_before);
    }
    if (random.Chance(1, 5)) uncached_.Write();
    if (random.Chance(1, 60)) lazy_.Write();
  }

  BatchingReplica eager_;
  BatchingReplica uncached_;
  BatchingReplica lazy_;
  int refusals_ = 0;
};

TEST_P(BudgetPropertyTest, ReplicasRefuseTheSameCommandsAndKeepNothingOfThem) {
  RandomCommands commands(GetParam(), RandomExpiries::kSoon);
  Random& random = commands.random();
  for (int i = 0; i < 600 && !HasFatalFailure(); ++i) {
    SCOPED_TRACE(i);
    if (i % 50 == 0) {
      for (const CallWords& call : LargeValues()) {
        ApplyEverywhere(EncodeCall({"DEL", call[1]}), 64 * kOneMebibyte, random);
        ApplyEverywhere(EncodeCall(call), 64 * kOneMebibyte, random);
      }
    }
    const std::uint64_t scale = std::uint64_t{256} << random.Below(10);
    ApplyEverywhere(RandomCommandOrExec(commands), scale + random.Below(scale), random);
  }
  uncached_.Write();
  lazy_.Write();

  EXPECT_GT(refusals_, 50);
  EXPECT_EQ(InconsistencyOf(eager_.store.Contents(kTestGroup)), "");
  EXPECT_TRUE(uncached_.store.Contents(kTestGroup) == eager_.store.Contents(kTestGroup));
  EXPECT_TRUE(lazy_.store.Contents(kTestGroup) == eager_.store.Contents(kTestGroup));
}

INSTANTIATE_TEST_SUITE_P(Seeds, BudgetPropertyTest, testing::Values(1, 2, 3, 4));

class CommandBudgetTest : public testing::Test {
 protected:
  // Gives reads the budget too: they have that of the last entry.
  void SetBudget(std::uint64_t bytes) {
    shard_.command_bytes_max = bytes;
    shard_.Apply(EncodeMarkState());
  }
  // As an entry, also if it only reads.
  Reply ApplyLine(std::string_view line) { return shard_.Apply(EncodeCall(SplitLine(line))); }

  TestShard shard_;
};

TEST_F(CommandBudgetTest, AResultThatIsTooLargeNamesTheLimitAndKeepsTheOldValue) {
  shard_.RunLine("SETBIT day 4000000000 1");
  shard_.RunLine("SET out old");
  SetBudget(kOneMebibyte);

  EXPECT_EQ(shard_.RunLine("BITOP NOT out day").text,
            "ERR command needs more than 1048576 bytes of memory (limits.command_bytes_max); not "
            "applied");
  EXPECT_EQ(shard_.RunLine("GET out"), Reply::Bulk("old"));
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(CommandBudgetTest, ASparseResultOfBitopTakesNoMemoryForItsZeros) {
  shard_.RunLine("SETBIT day 80000000 1");
  SetBudget(kOneMebibyte);

  EXPECT_EQ(shard_.RunLine("BITOP OR day day day"), Reply::Integer(10'000'001));
  EXPECT_EQ(shard_.RunLine("BITPOS day 1"), Reply::Integer(80'000'000));
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(CommandBudgetTest, BitopStoresWhatSetWouldStore) {
  const std::string value = std::string(40'000, 'a') + std::string(40'000, '\0') + "b";
  TestShard other;
  for (TestShard* shard : {&shard_, &other}) shard->Run({"SET", "k", value});

  shard_.RunLine("BITOP AND k k");
  other.Run({"SET", "k", value});

  EXPECT_TRUE(shard_.store().Contents(kTestGroup) == other.store().Contents(kTestGroup));
}

TEST_F(CommandBudgetTest, ATransactionWithTooManyRepliesIsRolledBack) {
  shard_.Run({"SET", "large", std::string(100'000, 'v')});
  std::vector<std::string> lines(400, "GET large");
  lines.front() = "INCR n";
  SetBudget(kOneMebibyte);

  EXPECT_TRUE(IsOverBudget(shard_.Apply(EncodeExec(lines))));
  EXPECT_EQ(shard_.RunLine("EXISTS n"), Reply::Integer(0));
}

TEST_F(CommandBudgetTest, WhatACommandOfATransactionFreesDoesNotAddUp) {
  shard_.Run(WithElements({"SADD", "a"}, 1000, 20));
  SetBudget(4 * kOneMebibyte);

  const Reply reply = shard_.Apply(EncodeExec(std::vector<std::string>(100, "ZUNION 2 a b")));
  EXPECT_TRUE(IsOverBudget(reply)) << "the replies do";
  EXPECT_EQ(shard_.Apply(EncodeExec(std::vector<std::string>(2000, "PFADD h x"))).items.size(),
            2000U);
}

TEST_F(CommandBudgetTest, EntriesOfOlderLevelsHaveNoBudget) {
  shard_.level = kFeatureLevelShards;
  shard_.command_bytes_max = kOneMebibyte;
  shard_.RunLine("SETBIT day 40000000 1");

  EXPECT_EQ(shard_.RunLine("BITOP NOT out day"), Reply::Integer(5'000'001));
}

TEST_F(CommandBudgetTest, CommandsThatBuildLargeResultsAreRefused) {
  shard_.Run(WithElements({"RPUSH", "list"}, 3000, 1000));
  shard_.Run(WithElements({"SADD", "set"}, 3000, 1000));
  shard_.Run(WithElements({"ZADD", "zset"}, 3000, 1000, "1"));
  const std::string dump = shard_.RunLine("DUMP list").text;
  SetBudget(kOneMebibyte);
  const MemoryStateStore::Rows before = RowsBesidesApplied(shard_.store());

  for (const char* line :
       {"COPY list out", "SORT list ALPHA STORE out", "LPOP list 3000", "LRANGE list 0 -1",
        "SUNIONSTORE out set", "SDIFFSTORE out set", "SPOP set 2999", "ZUNIONSTORE out 1 zset",
        "ZINTERSTORE out 2 zset set", "ZRANGESTORE out zset 0 -1", "ZDIFF 1 zset",
        "SRANDMEMBER set -100000"}) {
    EXPECT_TRUE(IsOverBudget(shard_.RunLine(line))) << line;
  }
  EXPECT_TRUE(IsOverBudget(shard_.Run({"RESTORE", "out", "0", dump})));
  EXPECT_TRUE(RowsBesidesApplied(shard_.store()) == before);
}

TEST_F(CommandBudgetTest, CommandsGoThroughValuesThatAreLargerThanTheBudget) {
  shard_.Run(WithElements({"RPUSH", "list"}, 1000, 4000));
  shard_.Run({"SET", "bits", std::string(4'000'000, '\x01')});
  SetBudget(kOneMebibyte);

  EXPECT_EQ(ApplyLine("LINSERT list BEFORE nothing x"), Reply::Integer(-1));
  EXPECT_EQ(ApplyLine("BITCOUNT bits"), Reply::Integer(4'000'000));
  EXPECT_EQ(ApplyLine("LTRIM list 400 599"), Reply::Ok());
  EXPECT_EQ(ApplyLine("DEL bits"), Reply::Integer(1));
  EXPECT_EQ(shard_.RunLine("LINDEX list 0").text, fmt::format("{:04000}", 400));
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(CommandBudgetTest, TrimmingNearlyEverythingDropsTheTreeWithoutReadingIt) {
  shard_.Run(WithElements({"RPUSH", "list"}, 20'000, 1000));
  std::vector<std::string> adds(5000, "XADD stream * f " + std::string(1000, 'v'));
  adds.emplace_back("XGROUP CREATE stream g 0");
  adds.emplace_back("XREADGROUP GROUP g c COUNT 2 STREAMS stream >");
  shard_.Apply(EncodeExec(adds));
  const Reply kept = shard_.RunLine("LRANGE list 0 9");
  const Reply newest = shard_.RunLine("XREVRANGE stream + - COUNT 10");
  SetBudget(100'000);

  EXPECT_EQ(shard_.RunLine("LTRIM list 0 9"), Reply::Ok());
  EXPECT_EQ(shard_.RunLine("XTRIM stream MAXLEN 10"), Reply::Integer(4990));

  EXPECT_EQ(shard_.RunLine("LRANGE list 0 -1"), kept);
  EXPECT_EQ(shard_.RunLine("XREVRANGE stream + -"), newest);
  EXPECT_EQ(shard_.RunLine("XPENDING stream g").items.at(0), Reply::Integer(2));
  shard_.CollectAllGarbage();
  EXPECT_LT(shard_.store().Contents(kTestGroup).size(), 40U);
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(CommandBudgetTest, APatternThatTakesQuadraticTimeIsStopped) {
  shard_.Run({"SADD", "set", std::string(1'000'000, 'a')});
  SetBudget(4096 * kOneMebibyte);

  EXPECT_EQ(shard_.Run({"SSCAN", "set", "0", "MATCH", "*" + std::string(500'000, 'a') + "b"}).text,
            "ERR matching the pattern needs more than 10000000 steps; not applied");
}

TEST_F(CommandBudgetTest, ADifferenceWithManySmallSetsTakesLinearWork) {
  shard_.Run(WithElements({"SADD", "first"}, 2000, 10));
  std::string keys = "first";
  for (int i = 0; i < 500; ++i) {
    shard_.Run({"SADD", std::to_string(i), fmt::format("{:010}", 2 * i)});
    keys += fmt::format(" {}", i);
  }
  SetBudget(kOneMebibyte);

  EXPECT_EQ(shard_.RunLine("SDIFF " + keys).items.size(), 1500U);
  EXPECT_EQ(shard_.RunLine("ZDIFF 501 " + keys).items.size(), 1500U);
}

TEST_F(CommandBudgetTest, BlockedClientsShareOneBudgetForTheirReplies) {
  SetBudget(kOneMebibyte);
  for (std::uint64_t session = 1; session <= 50; ++session) {
    std::string command = EncodeCall(SplitLine("XREAD BLOCK 0 STREAMS s 0"));
    AppendOrigin(command, {.session = session, .number = 1, .node = 1});
    shard_.Apply(command);
  }

  shard_.Run({"XADD", "s", "*", "f", std::string(30'000, 'v')});

  ASSERT_EQ(shard_.served.size(), 50U);
  EXPECT_FALSE(shard_.served.front().reply.IsError());
  EXPECT_TRUE(IsOverBudget(shard_.served.back().reply));
  EXPECT_EQ(shard_.applied().waiting_clients, 0U);
}

TEST_F(CommandBudgetTest, TheWritesOfAScriptShareABudgetAndItsReadsDoNot) {
  shard_.Run({"SET", "large", std::string(100'000, 'v')});
  SetBudget(kOneMebibyte);
  const std::unique_ptr<ScriptRound> round =
      ScriptRound::Begin(shard_.store(),
                         {.group = kTestGroup, .term = Term(1), .stamp = shard_.now})
          .value();
  const auto call = [&](const CallWords& words) {
    const std::vector<std::string_view> arguments(words.begin(), words.end());
    return round->Call(**DataCommandTable().Resolve(arguments), 0, arguments).value();
  };

  for (int i = 0; i < 100; ++i) call({"GET", "large"});
  for (int i = 0; i < 4; ++i) call({"COPY", "large", std::to_string(i)});
  EXPECT_FALSE(round->refusal().has_value());
  call({"COPY", "large", "4"});
  EXPECT_TRUE(IsOverBudget(call({"COPY", "large", "5"})));
  EXPECT_TRUE(round->refusal().has_value());
}

// Replicas of different releases must refuse the same commands. If this fails, the change needs a
// new feature level.
TEST(BudgetFormatTest, TheLeastBudgetsOfLevel3DoNotChange) {
  std::map<std::string, std::uint64_t> least;
  for (const char* line : {"SET k v", "DEL list1", "LPUSH list0 x", "LPOS list0 x", "COPY set0 k",
                           "ZUNIONSTORE k 2 sorted-set0 set0", "HGETALL hash0",
                           "BITOP NOT k string0", "XTRIM stream0 MAXLEN 1"}) {
    BatchingReplica replica;
    for (const CallWords& call : LargeValues()) replica.Apply(EncodeCall(call), 64 * kOneMebibyte);
    replica.Write();
    std::uint64_t low = 1;
    for (std::uint64_t high = kOneMebibyte; low < high;) {
      const std::uint64_t middle = (low + high) / 2;
      AppliedState applied = replica.rows.applied();
      applied.command_bytes_max = middle;
      Keyspace rows(*replica.source, applied);
      DataCommand scratch;
      if (IsOverBudget(ApplyDataCommand(EncodeCall(SplitLine(line)), rows, {}, scratch).value())) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    least[line] = low;
  }

  const std::map<std::string, std::uint64_t> expected = {
      {"BITOP NOT k string0", 203273},
      {"COPY set0 k", 35606},
      {"DEL list1", 1236},
      {"HGETALL hash0", 50427},
      {"LPOS list0 x", 6182},
      {"LPUSH list0 x", 25174},
      {"SET k v", 527},
      {"XTRIM stream0 MAXLEN 1", 4680},
      {"ZUNIONSTORE k 2 sorted-set0 set0", 156573}};
  EXPECT_EQ(least, expected);
}

TEST(MalformedRowTest, AnEmptyOrDamagedRowIsCorruptionAndNeverAnAbsentKey) {
  for (const char* bytes : {"", "\x01short", "\x0f unknown type"}) {
    for (const char* line : {"GET k", "INCR k", "SET k v NX", "KEYS *", "SCAN 0"}) {
      BatchingReplica replica;
      StateBatch damage;
      damage.ops.push_back({.key = ValueRowKey(RowKind::kValue, 0, "k"), .value = bytes});
      replica.store.Write(kTestGroup, std::move(damage));
      DataCommand scratch;

      const Result<Reply> reply =
          ApplyDataCommand(EncodeCall(SplitLine(line)), replica.rows, {}, scratch);

      ASSERT_FALSE(reply.has_value()) << line << " on \"" << bytes << '"';
      EXPECT_EQ(reply.error().code(), ErrorCode::kCorruption);
    }
  }
}

}  // namespace
}  // namespace seshat
