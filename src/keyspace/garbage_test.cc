#include "seshat/keyspace/garbage.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/keyspace/key_layout.h"
#include "test_shard.h"

namespace seshat {
namespace {

class GarbageTest : public testing::Test {
 protected:
  // A flush of the only database would drop all rows at once.
  void KeepAnotherDatabase() {
    shard_.RunLine("SET other v");
    shard_.RunLine("MOVE other 1");
  }
  void PushPages(const std::string& key, std::size_t pages) {
    std::vector<std::string> words = {"RPUSH", key};
    words.resize(2 + pages, std::string(2000, 'e'));
    shard_.Run(words);
  }
  std::size_t RowCount() { return shard_.store().Contents(kTestGroup).size(); }
  const Garbage& garbage() const { return shard_.applied().garbage; }
  void TearDown() override { EXPECT_EQ(shard_.Inconsistency(), ""); }

  TestShard shard_;
};

TEST_F(GarbageTest, EveryWayToDeleteALargeValueLeavesItsPagesToBoundedSteps) {
  KeepAnotherDatabase();
  for (const char* line : {"DEL k", "UNLINK k", "PEXPIRE k 1", "FLUSHDB", "SET k v"}) {
    SCOPED_TRACE(line);
    PushPages("k", 600);

    shard_.RunLine(line);
    ++shard_.now.value;
    shard_.ExpireDue();

    EXPECT_NE(shard_.RunLine("TYPE k").text, "list");
    EXPECT_EQ(garbage().ObjectCount(), 1U);
    EXPECT_GT(RowCount(), 600U);
    EXPECT_EQ(shard_.CollectAllGarbage(), 3);
    EXPECT_EQ(RowCount(), 1 + shard_.applied().KeyCount());
  }
}

TEST_F(GarbageTest, NothingIsDetachedBelowLevel4) {
  shard_.level = kFeatureLevelBounded;
  KeepAnotherDatabase();
  for (const char* key : {"a", "b"}) PushPages(key, 300);

  shard_.RunLine("DEL a");
  shard_.RunLine("FLUSHDB");

  EXPECT_EQ(RowCount(), 2U);
  EXPECT_EQ(shard_.applied().places, DatabasePlaces());
}

TEST_F(GarbageTest, OneCommandErasesOnlyItsFirstSmallTrees) {
  std::vector<std::string> del = {"DEL"};
  for (int i = 0; i < 20; ++i) {
    shard_.Run({"SETRANGE", del.emplace_back(std::to_string(i)), "4000000", "v"});
  }
  PushPages("next", 10);

  shard_.Run(del);
  shard_.RunLine("DEL next");

  EXPECT_EQ(garbage().trees, 11U);
}

TEST_F(GarbageTest, AFlushWithoutAFreePlaceEmptiesTheSmallest) {
  KeepAnotherDatabase();
  shard_.RunLine("MSET a 1 b 2 c 3");

  for (int i = 0; i < 40; ++i) {
    shard_.RunLine("FLUSHDB");
    ASSERT_EQ(shard_.RunLine("SET a v NX EX 100"), Reply::Ok());
  }

  EXPECT_EQ(garbage().databases.size(), 14U);
  EXPECT_EQ(garbage().databases.front().key_count, 3U);
}

TEST_F(GarbageTest, TheBudgetLimitsTheFlushesOfATransaction) {
  shard_.level = kFeatureLevelResilient;  // whose limit on steps follows the limit on memory
  shard_.command_bytes_max = 1 << 20;
  const auto set_and_flush = [&](int times) {
    std::vector<std::string> commands;
    for (int i = 0; i < times; ++i) {
      const std::string key = std::to_string(i);
      commands.push_back(EncodeClientCommand(0, std::vector<std::string_view>{"SET", key, "v"}));
      commands.push_back(EncodeClientCommand(0, std::vector<std::string_view>{"FLUSHDB"}));
    }
    return shard_.Apply(EncodeTransaction({}, commands));
  };

  for (const bool is_only_database : {true, false}) {
    if (!is_only_database) KeepAnotherDatabase();
    EXPECT_EQ(set_and_flush(300).items.size(), 600U);
    EXPECT_TRUE(set_and_flush(1200).text.contains("steps")) << is_only_database;
  }
}

TEST_F(GarbageTest, FlushedKeysDoNotExpire) {
  KeepAnotherDatabase();
  shard_.RunLine("SET k v PX 1");
  ++shard_.now.value;
  const std::vector<ExpiringKey> late = {{0, "k", shard_.now, shard_.applied().revision}};
  const RowRange range =
      ExpiryRanges(**shard_.store().View(kTestGroup), {}, shard_.now).value().front();

  shard_.RunLine("FLUSHDB");

  EXPECT_EQ(shard_.Apply(EncodeExpireKeys(late)), Reply::Integer(0));
  EXPECT_TRUE(CollectDueKeys(**shard_.store().View(kTestGroup), range, 1)->keys.empty());
}

TEST_F(GarbageTest, AStateThatWouldCollectALiveDatabaseDoesNotDecode) {
  AppliedState state;
  state.garbage.databases = {{.place = 224, .next_row = RowPrefix(RowKind::kValue, 224)}};
  ASSERT_EQ(DecodeAppliedState(EncodeAppliedState(state)).value(), state);

  state.places.Replace(0, 224);

  EXPECT_FALSE(DecodeAppliedState(EncodeAppliedState(state)));
}

}  // namespace
}  // namespace seshat
