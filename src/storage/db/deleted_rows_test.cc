// Deleted rows stop costing time and disk space by themselves, and erasing many takes little
// memory.
#include <rocksdb/perf_context.h>
#include <rocksdb/perf_level.h>

#include <chrono>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include "faulty_disk.h"
#include "seshat/base/random.h"
#include "snapshot_fixture.h"

namespace seshat {
namespace {

class DeletedRowsTest : public SnapshotFixture {
 protected:
  static constexpr std::uint64_t kOneMebibyte = std::uint64_t{1} << 20;

  static std::string KeyOf(const std::string& prefix, int number) {
    return prefix + std::to_string(10'000'000 + number);
  }
  std::string Incompressible(std::size_t bytes) {
    std::string value(bytes, '\0');
    for (std::size_t at = 0; at + 8 <= bytes; at += 8) {
      const std::uint64_t word = random_.Next();
      std::memcpy(&value[at], &word, sizeof word);
    }
    return value;
  }
  void Fill(const std::string& prefix, int count, std::size_t value_bytes = 8) {
    StateBatch batch;
    for (int i = 0; i < count; ++i) {
      batch.ops.push_back({.key = KeyOf(prefix, i), .value = Incompressible(value_bytes)});
    }
    engine_->state().Write(kFirstDataGroup, std::move(batch));
  }
  void Delete(const std::string& prefix, int first, int end) {
    StateBatch batch;
    for (int i = first; i < end; ++i) batch.ops.push_back({.key = KeyOf(prefix, i), .value = {}});
    engine_->state().Write(kFirstDataGroup, std::move(batch));
  }
  // Erases a*, in the way of FLUSHDB: with new rows before, inside and behind the prefix.
  static StateBatch Erasure() {
    StateBatch batch = Puts({{"0", "x"}, {KeyOf("a", 5), "x"}, {"az", "x"}, {"~applied", "2"}});
    batch.ops.push_back({.key = KeyOf("a", 5), .value = "y"});
    batch.ops.push_back({.key = KeyOf("b", 0), .value = {}});
    batch.erased_prefixes = {"a1", "a", "a"};
    batch.kept_prefixes = {"a1000001"};
    return batch;
  }
  static StateRows AfterErasure(StateRows rows) {
    std::erase_if(rows, [](const auto& row) {
      return row.first.starts_with("a") && !row.first.starts_with("a1000001");
    });
    rows.erase(KeyOf("b", 0));
    rows["~applied"] = "2";
    rows.insert({{"0", "x"}, {KeyOf("a", 5), "y"}, {"az", "x"}});
    return rows;
  }
  // What a node does in that many seconds.
  void Idle(int seconds) {
    for (int passed = 0; passed < seconds; passed += 3) {
      now_ = now_ + std::chrono::seconds(3);
      engine_->ReclaimSpace(now_);
    }
  }
  std::uint64_t TombstonesInAScan() {
    rocksdb::SetPerfLevel(rocksdb::PerfLevel::kEnableCount);
    rocksdb::get_perf_context()->Reset();
    RowsOf(*engine_);
    return rocksdb::get_perf_context()->internal_delete_skipped_count;
  }

  Random random_{1};
  MonotonicTime now_{std::chrono::hours(1)};
};

TEST_F(DeletedRowsTest, DeletionsInMemoryGo) {
  OpenWithGroup();
  Fill("a", 20'000);
  Delete("a", 10, 20'000);
  ASSERT_GT(engine_->StateBytes(kFirstDataGroup), kOneMebibyte);

  Idle(60);

  EXPECT_LT(engine_->StateBytes(kFirstDataGroup), 20'000U);
  EXPECT_EQ(TombstonesInAScan(), 0U);
  EXPECT_EQ(RowsOf(*engine_).size(), 10U);
}

TEST_F(DeletedRowsTest, TombstonesInTableFilesGoAlsoAfterARestart) {
  OpenWithGroup();
  Fill("a", 20'000);
  engine_->CompactState(kFirstDataGroup);
  Delete("a", 10, 20'000);
  Reopen();
  ASSERT_EQ(TombstonesInAScan(), 19'990U);

  Idle(60);

  EXPECT_EQ(TombstonesInAScan(), 0U);
  EXPECT_LT(engine_->MeasureTables().live, 20'000U);
}

TEST_F(DeletedRowsTest, LargeRowsInManyFilesGoAfterARestart) {
  constexpr int kFiles = 60;  // one for each prefix; RocksDB counts the rows of 20
  options_.open_tables_max = 20;
  OpenWithGroup();
  const auto prefix = [](int file) { return std::to_string(10 + file); };
  for (int file = 0; file < kFiles; ++file) Fill(prefix(file), 4, 100'000);
  engine_->CompactState(kFirstDataGroup);
  Reopen();
  ASSERT_GT(engine_->MeasureTables().live, 20 * kOneMebibyte);

  for (int file = 0; file < kFiles; ++file) Delete(prefix(file), 0, 4);
  Idle(60);

  EXPECT_LT(engine_->MeasureTables().live, kOneMebibyte);
}

TEST_F(DeletedRowsTest, AFewDeletionsStartNoCompaction) {
  OpenWithGroup();
  Fill("a", 50'000);
  engine_->CompactState(kFirstDataGroup);
  Delete("a", 0, 2000);

  Idle(60);

  Reopen();  // writes the deletions out
  EXPECT_EQ(TombstonesInAScan(), 2000U);
}

TEST_F(DeletedRowsTest, AnUrgentCompactionIsCanceledAtItsLimitAndRepeatedWithMoreSpace) {
  OpenWithGroup();
  Fill("a", 2000, 10'000);
  engine_->CompactState(kFirstDataGroup);
  Delete("a", 0, 1000);

  EXPECT_FALSE(engine_->ReclaimUrgently(now_, kOneMebibyte));
  EXPECT_GT(engine_->MeasureTables().live, 19 * kOneMebibyte);

  Delete("a", 1000, 1001);
  EXPECT_TRUE(engine_->ReclaimUrgently(now_ + std::chrono::hours(1), 12 * kOneMebibyte));
  EXPECT_LT(engine_->MeasureTables().live, 10 * kOneMebibyte);
  EXPECT_EQ(RowsOf(*engine_).size(), 999U);
}

TEST_F(DeletedRowsTest, WithoutRoomForItsInputACompactionRunsOnlyIfItsOutputIsSmall) {
  OpenWithGroup();
  Fill("a", 1000, 10'000);
  engine_->CompactState(kFirstDataGroup);
  Delete("a", 0, 950);
  engine_->LimitCompactions(UINT64_MAX);

  engine_->CompactState(kFirstDataGroup);
  EXPECT_GT(engine_->MeasureTables().live, 9 * kOneMebibyte);

  EXPECT_TRUE(engine_->ReclaimUrgently(now_, kOneMebibyte));
  EXPECT_LT(engine_->MeasureTables().live, kOneMebibyte);
}

TEST_F(DeletedRowsTest, AFamilyThatIsLargerThanTheFreeSpaceIsCompactedInSlices) {
  constexpr int kFiles = 18;  // so large that RocksDB uses two levels
  OpenWithGroup();
  const auto prefix = [](int file) { return KeyOf("a", file); };
  for (int file = 0; file < kFiles; ++file) {
    StateBatch batch;
    for (int i = 0; i < 17; ++i)
      batch.ops.push_back({.key = KeyOf(prefix(file), i), .value = Incompressible(kOneMebibyte)});
    batch.is_durable = true;
    engine_->state().Write(kFirstDataGroup, std::move(batch));
  }
  for (int file = 0; file < kFiles; ++file) Delete(prefix(file), 5, 7);

  while (engine_->ReclaimUrgently(now_, 40 * kOneMebibyte)) now_ = now_ + std::chrono::hours(1);

  EXPECT_EQ(engine_->MeasureTables().live / kOneMebibyte, kFiles * 15U);
}

TEST_F(DeletedRowsTest, DeletionsThatNeverEndAreCompactedToo) {
  OpenWithGroup();
  Fill("a", 20'000);
  Delete("a", 0, 10'000);

  for (int round = 0; round < 20; ++round) {
    Delete("a", 10'000 + round, 10'001 + round);
    Idle(3);
  }

  EXPECT_LT(TombstonesInAScan(), 20U);
}

// The time stands still in these tests, so the pause after a compaction never ends.
class PausedCompactionTest : public DeletedRowsTest {
 protected:
  void CompactHalf() {
    OpenWithGroup();
    Fill("a", 20'000);
    Delete("a", 0, 10'000);
    Idle(6);
    ASSERT_EQ(TombstonesInAScan(), 0U);
  }
};

TEST_F(PausedCompactionTest, TheEndOfAMassDeletionEndsThePause) {
  CompactHalf();
  const std::uint64_t half_bytes = engine_->MeasureTables().live;
  for (int first = 10'000; first < 20'000; first += 1000) {
    Delete("a", first, first + 1000);
    engine_->ReclaimSpace(now_);
  }
  EXPECT_EQ(engine_->MeasureTables().live, half_bytes);

  engine_->ReclaimSpace(now_);

  EXPECT_LT(engine_->MeasureTables().live, half_bytes / 4);
}

TEST_F(PausedCompactionTest, ANearlyFullDiskDoesNotWait) {
  CompactHalf();
  const std::uint64_t half_bytes = engine_->MeasureTables().live;
  Delete("a", 10'000, 20'000);

  EXPECT_TRUE(engine_->ReclaimUrgently(now_, kOneMebibyte));

  EXPECT_LT(engine_->MeasureTables().live, half_bytes / 4);
}

TEST_F(DeletedRowsTest, AFewLargeRowsBesideManySmallOnesGiveTheirSpaceBack) {
  OpenWithGroup();
  for (int i = 0; i < 66; ++i) Put(KeyOf("a", i), Incompressible(kOneMebibyte));
  Fill("b", 20'000);
  engine_->CompactState(kFirstDataGroup);
  ASSERT_GT(engine_->MeasureTables().live, 66 * kOneMebibyte);

  Delete("a", 0, 66);
  Idle(60);

  EXPECT_LT(engine_->MeasureTables().live, 4 * kOneMebibyte);
}

TEST_F(DeletedRowsTest, ACutLogGivesItsSpaceBack) {
  OpenWithGroup();
  for (std::uint64_t index = 1; index <= 8; ++index) {
    ASSERT_TRUE(WriteAndWait(Records(kFirstDataGroup, index, {Incompressible(kOneMebibyte)})));
  }
  Reopen();
  ASSERT_TRUE(WriteAndWait(Compaction(8, "snapshot")));
  engine_->log().RemoveCompacted(kFirstDataGroup);
  ASSERT_GT(engine_->MeasureTables().live, 8 * kOneMebibyte);

  Idle(60);

  EXPECT_LT(engine_->MeasureTables().live, 2 * kOneMebibyte);
  EXPECT_EQ(ReadLog().size(), 1U);
}

TEST_F(DeletedRowsTest, ALongLogIsCutByWholeFiles) {
  OpenWithGroup();
  for (std::uint64_t index = 1; index <= 12; ++index) {
    ASSERT_TRUE(WriteAndWait(Records(kFirstDataGroup, index, {Incompressible(kOneMebibyte)})));
    if (index % 2 == 0) Reopen();
  }
  ASSERT_TRUE(WriteAndWait(Compaction(6, "snapshot")));

  EXPECT_TRUE(Eventually([&] {
    engine_->log().RemoveCompacted(kFirstDataGroup);
    return engine_->MeasureTables().live < 9 * kOneMebibyte;
  }));

  Reopen();
  Idle(60);
  EXPECT_GT(engine_->MeasureTables().live, 8 * kOneMebibyte);  // record 5 shares a file with 6
  EXPECT_EQ(ReadLog().size(), 7U);
}

TEST_F(DeletedRowsTest, WhatOnlySnapshotsHoldIsMeasured) {
  OpenWithGroup();
  Fill("a", 2000, 1000);
  TakeAndKeep(1);
  EXPECT_EQ(engine_->MeasureTables().only_in_snapshots, 0U);

  Delete("a", 0, 2000);
  Idle(60);
  EXPECT_GT(engine_->MeasureTables().only_in_snapshots, 2'000'000U);

  TakeAndKeep(2);
  TakeAndKeep(3);
  EXPECT_LT(engine_->MeasureTables().only_in_snapshots, 20'000U);
}

TEST_F(DeletedRowsTest, ALargeErasureBypassesTheMemtable) {
  OpenWithGroup();
  Fill("a", 200'000);
  Fill("b", 10);
  const StateRows before = RowsOf(*engine_);
  const std::unique_ptr<StateView> view = engine_->state().View(kFirstDataGroup).value();
  ASSERT_TRUE(Get(KeyOf("a", 1)));  // into the row cache

  engine_->state().Write(kFirstDataGroup, Erasure());

  EXPECT_LT(engine_->StateBytes(kFirstDataGroup), engine_->MeasureTables().live + kOneMebibyte);
  EXPECT_EQ(Get(KeyOf("a", 1)), std::nullopt);
  EXPECT_TRUE(RowsOf(*engine_) == AfterErasure(before));
  EXPECT_TRUE(RowsOf(*view) == before);
  EXPECT_THAT(NamesIn(incoming_dir()), testing::IsEmpty());
}

TEST_F(DeletedRowsTest, ALargeErasureIsAtomicAtEveryPowerFailure) {
  options_.erasure_bytes_max = 0;
  const std::filesystem::path root = options_.data_dir;
  options_.data_dir = root / "data";
  bool is_complete = false;
  for (int operation = 1; !is_complete; ++operation) {
    SCOPED_TRACE(operation);
    std::filesystem::remove_all(root);
    FaultyDisk disk(root);
    options_.env = disk.env();
    OpenWithGroup();
    Fill("a", 100);
    Fill("b", 10);
    StateBatch durable = Puts({{"~applied", "0"}});
    durable.is_durable = true;
    engine_->state().Write(kFirstDataGroup, std::move(durable));
    const StateRows flushed = RowsOf(*engine_);
    engine_->state().Write(kFirstDataGroup, Puts({{"c", "unflushed"}, {"~applied", "1"}}));
    const StateRows before = RowsOf(*engine_);

    disk.CutPowerAt(operation);
    engine_->state().Write(kFirstDataGroup, Erasure());
    is_complete = !disk.power_is_off();
    disk.CutPower();
    engine_.reset();
    disk.Restart();
    disk.LoseUnsynced(random_);
    ASSERT_NO_FATAL_FAILURE(Open());

    const StateRows rows = RowsOf(*engine_);
    EXPECT_TRUE(rows == AfterErasure(before) ||
                (!is_complete && (rows == before || rows == flushed)));
    engine_.reset();
  }
  options_.data_dir = root;
}

}  // namespace
}  // namespace seshat
