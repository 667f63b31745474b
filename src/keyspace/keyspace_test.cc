#include "seshat/keyspace/keyspace.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "seshat/apply/executor.h"
#include "seshat/base/random.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "test_shard.h"

namespace seshat {
namespace {

class KeyspaceTest : public testing::Test {
 protected:
  KeyspaceTest() { store_.AddGroup(kTestGroup); }

  Transaction In(int database) { return {rows_, {.database = database, .may_write = true}}; }
  void Put(int database, std::string_view key, UnixMillis expires_at = {}) {
    rows_.BeginCommand();
    In(database).Create(key, ValueType::kString, expires_at);
  }
  KeyspaceBatch Flush() {
    KeyspaceBatch batch = rows_.TakeBatch(rows_.applied().index.Next(), Term(1));
    store_.Write(kTestGroup, batch.writes);
    EXPECT_EQ(InconsistencyOf(store_.Contents(kTestGroup)), "");
    return batch;
  }
  // Of a database, as a scan of the overlay has them.
  std::string Keys(int database) {
    std::string keys;
    const std::string prefix = RowPrefix(RowKind::kValue, database);
    rows_.Scan(prefix, PrefixEnd(prefix), [&](std::string_view row_key, std::string_view) {
      keys += UserKeyOf(row_key);
      return true;
    });
    std::ranges::sort(keys);
    return keys;
  }

  MemoryStateStore store_;
  const std::unique_ptr<RowSource> source_ = MakeStoreRows(store_, kTestGroup);
  Keyspace rows_{*source_};
};

TEST_F(KeyspaceTest, ARollbackUndoesAnyMixOfOverwritesAndEdits) {
  Random random(1);
  const auto row = [&](std::size_t number) -> Row& {
    return rows_.Find(std::string(kScriptRowPrefix) + std::to_string(number));
  };
  std::vector<std::string> kept(3, std::string(100, '-'));
  for (std::size_t i = 0; i < kept.size(); ++i) rows_.Edit(row(i)) = kept[i];

  for (int command = 0; command < 500; ++command) {
    std::vector<std::string> changed = kept;
    rows_.SetSavepoint();
    for (std::uint64_t left = random.Below(25); left > 0; --left) {
      const std::size_t i = random.Below(kept.size());
      const std::size_t offset = random.Below(50);
      const std::string bytes(random.Below(50), static_cast<char>('a' + random.Below(26)));
      if (random.Chance(1, 15)) {
        rows_.Edit(row(i)) = changed[i] = (bytes + changed[i]).substr(0, 100);
      } else {
        rows_.Overwrite(row(i), offset, bytes);
        changed[i].replace(offset, bytes.size(), bytes);
      }
    }
    if (random.Chance(1, 2)) {
      rows_.RollBack();
    } else {
      kept = changed;
    }
    rows_.ReleaseSavepoint();

    for (std::size_t i = 0; i < kept.size(); ++i) ASSERT_EQ(row(i).bytes, kept[i]) << command;
    if (random.Chance(1, 10)) Flush();
  }
}

TEST(StringLayoutTest, TheLongestStringInOneRowDependsOnTheFeatureLevel) {
  const auto has_pages = [](FeatureLevel level, std::size_t bytes) {
    TestShard shard;
    shard.level = level;
    shard.Run({"SET", "k", std::string(bytes, 'v')});
    return shard.applied().last_tree > 0;
  };

  EXPECT_FALSE(has_pages(FeatureLevel(2), 64 << 10));
  EXPECT_TRUE(has_pages(FeatureLevel(2), (64 << 10) + 1));
  EXPECT_FALSE(has_pages(kFeatureLevelBounded, 32 << 10));
  EXPECT_TRUE(has_pages(kFeatureLevelBounded, (32 << 10) + 1));
}

TEST(StringLayoutTest, ALongRowOfAnEarlierLevelCanBeChangedAndGrow) {
  TestShard shard;
  const std::string text(50'000, 'v');
  shard.level = FeatureLevel(2);
  shard.Run({"SET", "k", text});
  shard.level = kFeatureLevelBounded;

  shard.RunLine("SETRANGE k 0 a");
  shard.RunLine("APPEND k z");

  EXPECT_EQ(shard.RunLine("GET k").text, "a" + text.substr(1) + "z");
  EXPECT_EQ(shard.Inconsistency(), "");
}

TEST_F(KeyspaceTest, AScannedRowIsNeitherReadNorKept) {
  const std::string row_key = std::string(kScriptRowPrefix) + "s";
  const auto store = [&](const char* bytes) {
    StateBatch batch;
    batch.ops.push_back({row_key, bytes});
    store_.Write(kTestGroup, std::move(batch));
  };
  store("stored");

  Row& row = rows_.FindScanned(row_key, "scanned");
  EXPECT_EQ(row.bytes, "scanned");
  rows_.Edit(row) = "changed";
  EXPECT_EQ(rows_.FindScanned(row_key, "scanned").bytes, "changed");
  EXPECT_EQ(rows_.TakeBatch(LogIndex(1), Term(1)).writes.ops.front().value, "changed");
  EXPECT_EQ(rows_.Find(row_key).bytes, "stored");
}

TEST_F(KeyspaceTest, AScanSeesWhatIsStoredAndWhatIsNotYet) {
  for (std::string_view key : {"a", "b", "c"}) Put(0, key);
  Flush();

  In(0).Delete("b");
  Put(0, "d");
  Put(1, "e");

  EXPECT_EQ(Keys(0), "acd");
  EXPECT_EQ(Keys(1), "e");
}

TEST_F(KeyspaceTest, ABatchHasItsRowsTheirExpiryIndexAndTheGroupsStateLast) {
  rows_.BeginEntry(UnixMillis{7}, Term(1));
  Put(0, "k", UnixMillis{5000});
  Put(0, "a");

  const KeyspaceBatch batch = rows_.TakeBatch(LogIndex(9), Term(3));
  store_.Write(kTestGroup, batch.writes);

  ASSERT_EQ(batch.writes.ops.size(), 4U);
  for (const std::string& key :
       {ValueRowKey(RowKind::kValue, 0, "a"), ValueRowKey(RowKind::kValue, 0, "k"),
        ExpiryRowKey(0, UnixMillis{5000}, "k")}) {
    EXPECT_EQ(std::ranges::count(batch.writes.ops, key, &StateOp::key), 1) << PrintableKey(key);
  }
  EXPECT_EQ(batch.writes.ops.back().key, kAppliedRowKey);
  EXPECT_EQ(batch.earliest_expiry, UnixMillis{5000});
  const AppliedState applied = ReadAppliedState(store_, kTestGroup).value();
  EXPECT_EQ(applied, rows_.applied());
  EXPECT_EQ(applied.index, LogIndex(9));
  EXPECT_EQ(applied.term, Term(3));
  EXPECT_EQ(applied.clock, UnixMillis{7});
  EXPECT_EQ(applied.revision, Revision(2));
  EXPECT_EQ(applied.databases[0].volatile_count, 1U);
}

TEST_F(KeyspaceTest, TheGroupClockNeverGoesBack) {
  EXPECT_EQ(rows_.BeginEntry(UnixMillis{10}, Term(1)), UnixMillis{10});
  EXPECT_EQ(rows_.BeginEntry(UnixMillis{5}, Term(1)), UnixMillis{10});
  EXPECT_EQ(rows_.BeginEntry(UnixMillis{11}, Term(1)), UnixMillis{11});
}

TEST_F(KeyspaceTest, AKeyThatComesAndGoesWithinABatchLeavesNothing) {
  Put(0, "k", UnixMillis{5000});
  In(0).Delete("k");

  const KeyspaceBatch batch = Flush();

  EXPECT_EQ(batch.writes.ops.size(), 1U);
  EXPECT_EQ(batch.earliest_expiry, std::nullopt);
}

TEST_F(KeyspaceTest, ErasingADatabaseHidesWhatIsStoredAndNothingElse) {
  Put(0, "a", UnixMillis{5000});
  Put(1, "b");
  Flush();

  rows_.EraseDatabase(0);
  EXPECT_EQ(In(0).Find("a"), nullptr);
  Put(0, "c");
  EXPECT_EQ(Keys(0), "c");
  EXPECT_EQ(Keys(1), "b");
  EXPECT_FALSE(Flush().writes.clear_all_but_prefix.has_value());

  rows_.EraseAll();
  Put(0, "d");
  EXPECT_EQ(Keys(0) + Keys(1), "d");
  EXPECT_EQ(Flush().writes.clear_all_but_prefix, std::string(kGroupRowPrefix));
  EXPECT_EQ(Keys(0) + Keys(1), "d");
}

}  // namespace
}  // namespace seshat
