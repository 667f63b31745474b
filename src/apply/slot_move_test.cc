// Both ends of a move of slots: slot_copy.h and slot_import.h.
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "seshat/apply/preload_rows.h"
#include "seshat/apply/slot_copy.h"
#include "seshat/base/slot.h"
#include "slot_import.h"
#include "test_shard.h"

namespace seshat {
namespace {

constexpr TransactionId kMove{NodeId(1), 1, 1, kTestGroup};

class SlotMoveTest : public testing::Test {
 protected:
  SlotMoveTest() {
    store_.AddGroup(kTestGroup);
    target_.applied().shard = {.foreign = SlotSet::All(), .importing = kMove};
  }

  void SetKeys(int count, std::size_t value_bytes) {
    for (int i = 0; i < count; ++i) {
      source_.Run({"SET", std::to_string(i), std::string(value_bytes, 'v'), "EX", "100"});
    }
  }
  void PushElements(const std::string& key, std::size_t count) {
    std::vector<std::string> push(2 + count, std::string(100, 'e'));
    push[0] = "RPUSH";
    push[1] = key;
    source_.Run(push);
  }
  void LeaveGarbage() {
    SetKeys(400, 10);
    source_.RunLine("MOVE 0 1");
    for (const char* key : {"deleted", "flushed"}) source_.Run({"SETRANGE", key, "5000000", "v"});
    source_.RunLine("DEL deleted");
    source_.RunLine("FLUSHDB");
    ASSERT_EQ(source_.applied().garbage.ObjectCount(), 401U);
  }
  // Delivers the chunks as late as their copy allows, the newest first. Returns how often it had to
  // wait for them.
  int CopyBackwards(std::size_t chunk_bytes) {
    SlotCopy copy(source_.store(), kTestGroup, SlotSet::All(), SIZE_MAX);
    EXPECT_TRUE(copy.BeginPass(source_.applied().places));
    int waits = 0;
    for (std::vector<v1::ShardWrite> chunks; !copy.IsPassDone();) {
      EXPECT_TRUE(copy.Fill(chunk_bytes, chunks.emplace_back()));
      if (!copy.MustPrecedeNextChunk() && !copy.IsPassDone()) continue;
      ++waits;
      for (const v1::ShardWrite& chunk : chunks | std::views::reverse) {
        Transaction txn(target_, {.may_write = true});
        Import(txn, kMove, chunk);
        Flush();
      }
      chunks.clear();
    }
    return waits;
  }
  void Flush() {
    store_.Write(kTestGroup, target_.TakeBatch(target_.applied().index.Next(), Term(1)).writes);
  }
  void ExpectConsistent() {
    // InconsistencyOf knows no foreign keys.
    AppliedState applied = target_.applied();
    for (DatabaseState& database : applied.databases) {
      EXPECT_EQ(std::exchange(database.foreign_count, 0), database.key_count);
    }
    MemoryStateStore::Rows rows = store_.Contents(kTestGroup);
    rows[std::string(kAppliedRowKey)] = EncodeAppliedState(applied);
    EXPECT_EQ(InconsistencyOf(rows), "");
  }
  // The number of keys that one step removes.
  std::uint64_t PurgeOnce(const std::string& from = "") {
    const std::uint64_t before = target_.applied().KeyCount();
    Purge(target_, kMove, from);
    Flush();
    ExpectConsistent();
    return before - target_.applied().KeyCount();
  }
  void ExpectAsManyRowsAsTheSource() {
    ExpectConsistent();
    EXPECT_EQ(store_.Contents(kTestGroup).size(), source_.store().Contents(kTestGroup).size());
  }
  void RaiseLevel() { target_.AdoptRules({kFeatureLevelBounded, 1 << 30}); }

  TestShard source_;
  MemoryStateStore store_;
  const std::unique_ptr<RowSource> rows_ = MakeStoreRows(store_, kTestGroup);
  Keyspace target_{*rows_};
};

TEST_F(SlotMoveTest, ChunksMayOvertakeAllButOneThatBeginsALargeTree) {
  SetKeys(300, 100);
  PushElements("large", 2000);

  EXPECT_EQ(CopyBackwards(8 << 10), 2);
  ExpectAsManyRowsAsTheSource();
}

TEST_F(SlotMoveTest, TreesSmallerThanAChunkNeverMakeItWait) {
  for (int i = 0; i < 50; ++i) PushElements(std::to_string(i), 100);

  EXPECT_EQ(CopyBackwards(16 << 10), 1);
  ExpectAsManyRowsAsTheSource();
}

TEST_F(SlotMoveTest, AnImportReplacesTheKeysThatTheTargetHas) {
  SetKeys(100, 10);
  CopyBackwards(1 << 10);
  SetKeys(200, 20);

  CopyBackwards(1 << 10);

  ExpectAsManyRowsAsTheSource();
}

TEST_F(SlotMoveTest, ACopyLeavesGarbageInTheSource) {
  LeaveGarbage();
  SetKeys(10, 10);

  CopyBackwards(1 << 10);

  source_.CollectAllGarbage();
  ExpectAsManyRowsAsTheSource();
}

TEST_F(SlotMoveTest, APreloadIsTheSourceWithoutItsOtherSlots) {
  const SlotSet slots{{Slot(0), Slot(kSlotCount / 2)}};
  LeaveGarbage();
  SetKeys(300, 100);
  for (int i = 0; i < 6; ++i) PushElements("list" + std::to_string(i), i < 4 ? 6000 : 100);
  for (int i = 0; i < 4; ++i) source_.Run({"MOVE", "list" + std::to_string(i), "5"});
  for (int i = 0; i < 400; ++i) {
    source_.Run(
        {"ZADD", "zset" + std::to_string(i % 4), "1", std::string(99, 'm') + std::to_string(i)});
  }
  source_.Run({"SWAPDB", "0", "7"});

  const std::unique_ptr<StateView> view = source_.store().View(kTestGroup).value();
  PreloadRows preload(*view, source_.applied(), slots, {.importing = kMove});
  MemoryStateStore::Rows rows;
  while (!preload.is_done()) {
    ASSERT_TRUE(preload.Read(1 << 10, [&](std::string_view row_key, std::string_view row) {
      EXPECT_TRUE(rows.empty() || rows.rbegin()->first < row_key);
      rows.emplace(row_key, row);
    }));
  }

  for (source_.database = 0; source_.database < kDatabaseCount; ++source_.database) {
    for (const Reply& key : source_.Run({"KEYS", "*"}).items) {
      if (!slots.Contains(SlotOf(key.text))) source_.Run({"DEL", key.text});
    }
  }
  source_.CollectAllGarbage();
  AppliedState applied = DecodeAppliedState(rows.at(std::string(kAppliedRowKey))).value();
  for (DatabaseState& database : applied.databases) {
    EXPECT_EQ(std::exchange(database.foreign_count, 0), database.key_count);
  }
  EXPECT_EQ(applied.databases, source_.applied().databases);
  EXPECT_EQ(applied.places, source_.applied().places);
  EXPECT_EQ(applied.last_tree, source_.applied().last_tree);
  EXPECT_TRUE(rows.rbegin()->first.starts_with(kMovedTreeRowPrefix));
  MemoryStateStore::Rows expected = source_.store().Contents(kTestGroup);
  for (auto* each : {&rows, &expected}) each->erase(std::string(kAppliedRowKey));
  EXPECT_TRUE(rows == expected);
}

TEST_F(SlotMoveTest, APurgeStepRemoves500RowsBelowLevel3AndMoreSmallOnesAtIt) {
  SetKeys(1300, 10);
  CopyBackwards(1 << 20);

  EXPECT_EQ(PurgeOnce(), 500u);
  RaiseLevel();
  EXPECT_EQ(PurgeOnce(), 800u);
}

TEST_F(SlotMoveTest, APurgeStepRemovesFewerKeysThatHaveManyPages) {
  for (int i = 0; i < 200; ++i) PushElements(std::to_string(i), 1000);
  CopyBackwards(1 << 20);
  RaiseLevel();

  EXPECT_LT(PurgeOnce(), 200u);
}

TEST_F(SlotMoveTest, APurgeGoesOnAtTheFirstKeyThatIsLeft) {
  SetKeys(600, 10);
  CopyBackwards(1 << 20);
  PurgeOnce();

  const std::string cursor = *FindPurgeCursor(store_, kTestGroup);

  EXPECT_EQ(cursor, PurgeCursorAt(store_.Contents(kTestGroup).begin()->first));
  EXPECT_EQ(PurgeOnce(cursor), 100u);
  EXPECT_EQ(Purge(target_, kMove, *FindPurgeCursor(store_, kTestGroup)), Accepted(true));
}

TEST_F(SlotMoveTest, APurgeOfSomeSlotsReportsWhetherKeysRemainInOthers) {
  const SlotSet slots{{SlotOf("0"), SlotOf("0")}};
  SetKeys(10, 10);
  CopyBackwards(1 << 20);
  target_.AdoptRules({kFeatureLevelResilient, 1 << 30});

  EXPECT_EQ(Purge(target_, kMove, "", slots), Reply::Integer(kForeignKeysRemain));
  Flush();

  EXPECT_EQ(target_.applied().KeyCount(), 9U);
  EXPECT_EQ(*FindPurgeCursor(store_, kTestGroup, slots), kGroupRowPrefix);
  EXPECT_EQ(Purge(target_, kMove, "", slots.Complement()), Accepted(true));
}

TEST_F(SlotMoveTest, APurgeCoversAllSlotsBelowLevel4) {
  SetKeys(10, 10);
  CopyBackwards(1 << 20);
  RaiseLevel();

  EXPECT_EQ(Purge(target_, kMove, "", {{SlotOf("0"), SlotOf("0")}}), Accepted(true));

  EXPECT_EQ(target_.applied().KeyCount(), 0U);
}

}  // namespace
}  // namespace seshat
