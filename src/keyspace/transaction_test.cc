// EXEC and WATCH: what a transaction of the log does, and what stops it.
#include "seshat/keyspace/transaction.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "random_commands.h"
#include "seshat/apply/data_command.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/executor.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "test_shard.h"

namespace seshat {
namespace {

using Lines = std::vector<std::string>;

// Threads: owned by its test.
class ExecTest : public testing::Test {
 protected:
  // As the service does it for WATCH.
  WatchedKey Watch(std::string_view key) {
    const Reply revisions = shard_.Run({"WATCH", std::string(key)});
    return {.database = shard_.database,
            .key = key,
            .revision = Revision(static_cast<std::uint64_t>(revisions.items.at(0).integer))};
  }
  Reply Exec(const Lines& lines, const std::vector<WatchedKey>& watched = {}) {
    std::vector<std::string> commands;
    for (const std::string& line : lines) {
      const std::vector<std::string> words = SplitLine(line);
      const std::vector<std::string_view> arguments(words.begin(), words.end());
      commands.push_back(EncodeClientCommand(shard_.database, arguments));
    }
    return shard_.Apply(EncodeTransaction(watched, commands));
  }
  // `@advance MS` lets time pass, `@expire` removes what is due, `@select N` changes the database.
  void Run(const Lines& lines) {
    for (const std::string& line : lines) {
      const std::vector<std::string> words = SplitLine(line);
      if (words[0] == "@advance") {
        shard_.now.value += std::stoll(words[1]);
      } else if (words[0] == "@expire") {
        shard_.ExpireDue();
      } else if (words[0] == "@select") {
        shard_.database = std::stoi(words[1]);
      } else {
        shard_.Run(words);
      }
    }
  }

  TestShard shard_;
};

TEST_F(ExecTest, ACommandThatFailsLeavesTheOthersAlone) {
  shard_.limits.key_bytes_max = 8;

  const Reply replies = Exec({"SET a 1", "HSET a field value", "MSET a 2 far-too-long 3",
                              "RENAME a far-too-long", "INCR a"});

  EXPECT_EQ(ToText(replies), R"(*5
  +OK
  -WRONGTYPE Operation against a key holding the wrong kind of value
  -ERR key of 12 bytes exceeds the limit of 8 bytes
  -ERR key of 12 bytes exceeds the limit of 8 bytes
  :2
)");
  EXPECT_EQ(ToText(shard_.RunLine("KEYS *")), "*1\n  \"a\"\n");
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(ExecTest, TimeStandsStillAndWhatIsDueIsGone) {
  Run({"SET due v PX 100", "SET later v PX 101", "@advance 100"});

  const Reply replies = Exec({"GET due", "PTTL later", "DBSIZE", "SET due w KEEPTTL", "PTTL due",
                              "PEXPIRE later 0", "GET later", "SET new v PX 1", "GET new"});

  EXPECT_EQ(ToText(replies), R"(*9
  (nil)
  :1
  :1
  +OK
  :-1
  :1
  (nil)
  +OK
  "v"
)");
  EXPECT_EQ(shard_.Inconsistency(), "");
}

struct WatchCase {
  const char* name;
  Lines before;
  Lines after;  // WATCH key, and before EXEC
  bool runs = false;
};

class WatchTest : public ExecTest, public testing::WithParamInterface<WatchCase> {};

TEST_P(WatchTest, OnlyAChangeOfTheKeyStopsTheTransaction) {
  Run(GetParam().before);
  const WatchedKey watched = Watch("key");
  Run(GetParam().after);
  shard_.database = 0;

  const Reply reply = Exec({"SET ran yes"}, {watched});

  EXPECT_EQ(reply, GetParam().runs ? Reply::Array({Reply::Ok()}) : Reply::NullArray());
  EXPECT_EQ(shard_.RunLine("EXISTS ran").integer, GetParam().runs ? 1 : 0);
  EXPECT_EQ(shard_.Inconsistency(), "");
}

const WatchCase kWatchCases[] = {
    {"Absent", {}, {}, true},
    {"AbsentAndStillSo", {}, {"DEL key", "GET key", "SET other v", "FLUSHALL"}, true},
    {"AbsentThenCreated", {}, {"SET key v"}},
    {"AbsentThenCreatedAndDeleted", {}, {"SET key v", "DEL key"}},
    {"AbsentThenCreatedAndExpired", {}, {"SET key v PX 5", "@advance 5", "@expire"}},
    {"AbsentThenCreatedAndFlushed", {}, {"SET key v", "FLUSHALL"}},
    {"AbsentThenRenamedToAndAway", {"SET other v"}, {"RENAME other key", "RENAME key other"}},
    {"AbsentThenWatchedByOthers", {}, {"WATCH key", "WATCH other"}, true},
    {"Present", {"SET key v"}, {}, true},
    {"PresentAndRead", {"SET key v"}, {"GET key", "HSET key f v", "SET key w NX"}, true},
    {"PresentInAnotherDatabase", {"SET key v"}, {"@select 1", "SET key w", "FLUSHDB"}, true},
    {"PresentThenWrittenAsItWas", {"SET key v"}, {"SET key v"}},
    {"PresentThenWithALifetime", {"SET key v"}, {"EXPIRE key 100"}},
    {"PresentThenDeleted", {"SET key v"}, {"DEL key"}},
    {"PresentThenDeletedAndMadeAnew", {"SET key v"}, {"DEL key", "SET key v"}},
    {"PresentThenFlushed", {"SET key v"}, {"FLUSHDB"}},
    {"AbsentThenSwappedIn", {"@select 1", "SET key v", "@select 0"}, {"SWAPDB 0 1"}},
    {"AbsentThenSwappedInAndDeleted",
     {"@select 1", "SET key v", "@select 0"},
     {"SWAPDB 0 1", "DEL key"}},
    {"PresentThenSwappedAway", {"SET key v"}, {"SWAPDB 1 0"}},
    {"PresentAndOthersSwapped", {"SET key v"}, {"SWAPDB 1 2", "SWAPDB 0 0"}, true},
    {"PresentThenMovedAway", {"SET key v"}, {"MOVE key 1"}},
    {"PresentThenDue", {"SET key v PX 5"}, {"@advance 5"}},
    {"PresentThenExpired", {"SET key v PX 5"}, {"@advance 5", "@expire"}},
    {"Due", {"SET key v PX 5", "@advance 5"}, {}, true},
    {"DueThenMadeAnew", {"SET key v PX 5", "@advance 5"}, {"SET key v"}},
    {"DeletedBefore", {"SET key v", "DEL key"}, {}, true},
    {"FieldThatWasNotThere", {"HSET key f v"}, {"HDEL key g"}, true},
    {"FieldWritten", {"HSET key f v"}, {"HSET key f v"}},
    {"MemberOfALargeSet", {"ZADD key 1 a"}, {"ZADD key 2 a"}},
};

INSTANTIATE_TEST_SUITE_P(Keys, WatchTest, testing::ValuesIn(kWatchCases),
                         [](const auto& tested) { return std::string(tested.param.name); });

// The oldest transactions then fail although nothing has changed: clients try again.
TEST_F(ExecTest, BelowLevel3Only256AbsentKeysAreRemembered) {
  shard_.level = kFeatureLevelShards;
  const WatchedKey oldest = Watch("oldest");
  for (int i = 0; i < 255; ++i) Watch(fmt::format("absent{}", i));
  EXPECT_EQ(Exec({}, {oldest}), Reply::Array({}));

  const WatchedKey newest = Watch("newest");

  EXPECT_EQ(Exec({}, {oldest}), Reply::NullArray());
  EXPECT_EQ(Exec({}, {newest}), Reply::Array({}));
}

// Nothing is rolled back: a command finds out all that can be wrong before it changes something.
TEST(TransactionTest, ACommandThatFailsHasChangedNothing) {
  constexpr UnixMillis kNow{1'000'000};
  int failures = 0;
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    TestShard shard;
    RandomCommands commands(seed, RandomExpiries::kFarOrPast);
    for (int i = 0; i < 300; ++i) {
      const std::vector<std::string> call = commands.NextWrite();
      const std::vector<std::string_view> arguments(call.begin(), call.end());
      const auto spec = DataCommandTable().Resolve(arguments);
      if (!spec) continue;
      const std::unique_ptr<RowSource> source = MakeStoreRows(shard.store(), kTestGroup);
      Keyspace rows(*source, shard.applied());
      rows.BeginCommand();
      // So that keys are refused, and what is long in replies.
      Transaction txn(rows, {.now = kNow,
                             .limits = {.key_bytes_max = commands.random().Chance(1, 3) ? 7U : 99U},
                             .may_write = true,
                             .reply_bytes_max = commands.random().Below(10)});
      Reply reply;
      try {
        reply = (*spec)->run(txn, arguments);
      } catch (const CommandError& error) {
        reply = error.reply;
      } catch (const MustWait& wait) {
        reply = wait.if_it_cannot;
      }
      if (reply.IsError()) {
        ++failures;
        const MemoryStateStore::Rows before = shard.store().Contents(kTestGroup);
        const KeyspaceBatch batch = rows.TakeBatch(LogIndex(1), Term(1));
        EXPECT_TRUE(batch.writes.erased_prefixes.empty());
        for (const StateOp& op : batch.writes.ops) {
          const auto row = before.find(op.key);
          const bool is_same = row == before.end() ? !op.value : op.value == row->second;
          EXPECT_TRUE(is_same || op.key == kAppliedRowKey)
              << testing::PrintToString(call) << " " << reply.text << " " << PrintableKey(op.key);
        }
      }
      shard.Run(call);
    }
  }
  EXPECT_GT(failures, 500);
}

}  // namespace
}  // namespace seshat
