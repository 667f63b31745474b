// Both ends of a move of slots: slot_copy.h and slot_import.h.
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "moves/chunk_builder.h"
#include "moves/foreign_listing.h"
#include "seshat/apply/preload_rows.h"
#include "seshat/apply/slot_copy.h"
#include "seshat/base/random.h"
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
    copy.AssumeEmptyTarget();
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

// Plays the mover, and the applier that reports changes.
class SlotComparisonTest : public SlotMoveTest {
 protected:
  static constexpr std::size_t kChunkBytes = 1 << 10;

  void BeginAttempt(std::size_t changed_bytes_max = SIZE_MAX) {
    copy_.emplace(source_.store(), kTestGroup, slots_, changed_bytes_max);
    ASSERT_TRUE(copy_->BeginPass(source_.applied().places));
    sent_rows_ = 0;
  }
  void Write(const std::vector<std::string>& command) {
    const MemoryStateStore::Rows before = source_.store().Contents(kTestGroup);
    source_.Run(command);
    const MemoryStateStore::Rows after = source_.store().Contents(kTestGroup);
    std::vector<std::pair<std::string, std::string>> changed;
    std::ranges::set_symmetric_difference(before, after, std::back_inserter(changed));
    KeyspaceBatch batch;
    for (const auto& [row_key, row] : changed) batch.writes.ops.push_back({row_key, row});
    copy_->changes()->Add(copy_->changes()->Select(batch, source_.applied()));
  }
  void CopyChunk() {
    ASSERT_TRUE(!copy_->IsPassDone() || copy_->BeginPass(source_.applied().places));
    Transaction txn(target_, {.may_write = true});
    if (const SweepPosition* from = copy_->WantedListing()) {
      const std::string page = std::to_string(from->page);
      const std::array<std::string_view, 5> list = {kListForeign, from->root, page, "6000", "5000"};
      ASSERT_TRUE(copy_->AddListing(ListForeignRows(txn, list).text));
    }
    v1::ShardWrite chunk;
    ASSERT_TRUE(copy_->Fill(kChunkBytes, chunk));
    for (const v1::Root& root : chunk.roots()) sent_rows_ += 1 + root.pages_size();
    Import(txn, kMove, chunk);
    Flush();
  }
  // Without further writes.
  void FinishCopy() {
    while (!copy_->IsPassDone()) CopyChunk();
    do {
      CopyChunk();
    } while (!copy_->IsPassDone() || !copy_->IsSwept());
    EXPECT_TRUE(ValuesOf(store_.Contents(kTestGroup), target_.applied(), SlotSet::All()) ==
                ValuesOf(source_.store().Contents(kTestGroup), source_.applied(), slots_));
    // No page is left without a root.
    std::size_t pages = 0;
    for (const auto& [row_key, row] : store_.Contents(kTestGroup)) {
      pages += KindOf(row_key) == RowKind::kPage && PageOfRow(row_key) != 0;
    }
    for (const auto& [at, row] : ValuesOf(store_.Contents(kTestGroup), target_.applied(), slots_)) {
      pages -= at.page != 0;
    }
    EXPECT_EQ(pages, 0U);
    ExpectConsistent();
  }
  // The roots and pages of some slots, without the numbers of places and trees.
  static std::map<SweepPosition, std::string> ValuesOf(const MemoryStateStore::Rows& rows,
                                                       const AppliedState& applied,
                                                       const SlotSet& slots) {
    std::map<SweepPosition, std::string> values;
    for (auto [row_key, row] :
         std::vector<std::pair<std::string, std::string>>(std::from_range, rows)) {
      if (row_key >= RowPrefix(RowKind::kPage, 0)) break;
      const int place = DatabaseOf(row_key);
      if (!applied.places.Contains(place) || !slots.Contains(SlotOfRow(row_key))) continue;
      const std::string root = InDatabase(row_key, applied.places.DatabaseAt(place));
      if (ValueHead head = ReadHead(row); head.tree != 0) {
        for (auto page = rows.lower_bound(PageRowKey(place, head.tree, 1));
             page->first.starts_with(TreePrefix(place, head.tree)); ++page) {
          values[{root, PageOfRow(page->first)}] = page->second;
        }
        head.tree = 1;
        WriteHead(row, head);
      }
      values[{root}] = row;
    }
    return values;
  }

  SlotSet slots_ = SlotSet::All();
  std::optional<SlotCopy> copy_;
  int sent_rows_ = 0;  // by this attempt
};

TEST_F(SlotComparisonTest, ALaterAttemptSendsOnlyWhatDiffers) {
  SetKeys(300, 100);
  PushElements("large", 2000);
  BeginAttempt();
  FinishCopy();
  for (const char* line : {"SET 1 other", "DEL 2", "PERSIST 3", "SET new v", "LSET large 900 x"}) {
    source_.RunLine(line);
  }

  BeginAttempt();
  FinishCopy();

  EXPECT_EQ(sent_rows_, 7);  // the list's root may come again with its page
}

TEST_F(SlotComparisonTest, ALaterAttemptContinuesWithinALargeValue) {
  PushElements("large", 4000);
  BeginAttempt();
  while (sent_rows_ < 300) CopyChunk();
  const auto missing =
      source_.store().Contents(kTestGroup).size() - store_.Contents(kTestGroup).size();
  ASSERT_GT(missing, 10U);

  BeginAttempt();
  FinishCopy();

  EXPECT_EQ(sent_rows_, 2 * static_cast<int>(missing));  // each chunk has the root and a page
}

TEST_F(SlotComparisonTest, ForeignKeysOfOtherSlotsAreDeleted) {
  SetKeys(100, 10);
  BeginAttempt();
  FinishCopy();

  slots_ = {{Slot(4000), Slot(9000)}};
  BeginAttempt();
  FinishCopy();

  EXPECT_LT(target_.applied().KeyCount(), 50U);
}

TEST_F(SlotComparisonTest, SwappedAndFlushedDatabasesAreComparedByTheirNumbers) {
  SetKeys(50, 10);
  PushElements("large", 6000);
  for (const char* line : {"MOVE large 3", "MOVE 1 3", "MOVE 2 5"}) source_.RunLine(line);
  BeginAttempt();
  FinishCopy();
  for (const char* line : {"FLUSHDB", "SET 1 new", "SWAPDB 3 9"}) source_.RunLine(line);

  BeginAttempt();
  FinishCopy();

  EXPECT_EQ(target_.applied().KeyCount(), 4U);
}

TEST_F(SlotComparisonTest, SteadyWritesDoNotOverflowTheListOfChanges) {
  SetKeys(1000, 100);
  BeginAttempt(/*changed_bytes_max=*/3000);  // 28 keys

  int writes = 0;
  for (; !copy_->IsSwept() && writes < 2000; CopyChunk()) {
    for (int i = 0; i < 2; ++i) Write({"SET", std::to_string(++writes * 7 % 1000), "new"});
  }

  EXPECT_TRUE(copy_->IsSwept());
  EXPECT_GT(writes, 300);
  EXPECT_EQ(copy_->overflows(), 0U);
  FinishCopy();
}

TEST_F(SlotComparisonTest, AnOverflowCostsOnlyTheRowsThatHaveChanged) {
  SetKeys(300, 100);
  BeginAttempt(/*changed_bytes_max=*/3000);
  FinishCopy();
  sent_rows_ = 0;

  for (int i = 0; i < 40; ++i) Write({i % 2 == 0 ? "DEL" : "PERSIST", std::to_string(i)});
  FinishCopy();

  EXPECT_EQ(copy_->overflows(), 1U);
  EXPECT_EQ(sent_rows_, 40);
}

TEST_F(SlotComparisonTest, RandomWritesOverflowsAndNewAttemptsEndWithAnExactCopy) {
  slots_ = {{Slot(2000), Slot(14000)}};
  Random random(1);
  const auto key = [&] { return std::to_string(random.Below(8)); };
  const auto number = [&](std::uint64_t end) { return std::to_string(random.Below(end)); };
  for (int round = 0; round < 40 && !HasFailure(); ++round) {
    BeginAttempt(500 << random.Below(6));
    for (int step = 0; step < 60; ++step) {
      const std::vector<std::vector<std::string>> commands = {
          {"DEL", key()},
          {"RENAME", key(), key()},
          {"SETRANGE", key(), number(300'000), "v"},
          {"RPUSH", key(), std::string(1500, 'a'), std::string(1500, 'b'), std::string(1500, 'c')},
          {"LTRIM", key(), "1", "-2"},
          {"ZADD", key(), number(9), number(99) + std::string(1500, 'm')},
          {"EXPIRE", key(), "1000"}};
      Write(commands[random.Below(commands.size())]);
      if (random.Chance(2, 3)) CopyChunk();
      if (random.Chance(1, 30)) BeginAttempt(500 << random.Below(6));
    }
    FinishCopy();
  }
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
