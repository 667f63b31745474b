// Reading ahead on RocksDB. The meter's clock decides which reads have waited, and can hold one.
#include "seshat/ports/read_ahead.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <latch>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "seshat/base/random.h"
#include "seshat/ports/disk_meter.h"
#include "storage_fixture.h"
#include "stores/reader_threads.h"

namespace seshat {
namespace {

// Runs once, when its thread next begins to read a file.
thread_local std::function<void()> before_file_read;

class ReadAheadTest : public StorageFixture, Clock {
 protected:
  static constexpr std::size_t kRows = 600;

  void SetUp() override {
    options_.meter = &meter_;
    options_.erasure_bytes_max = 0;
    OpenWithGroup();
    for (std::size_t i = 0; i < kRows; ++i) Write(Puts({{KeyAt(i), old_value_}}));
    WriteOutAndEvict();
    for (const std::size_t i : {kRows - 1, kRows - 2}) ASSERT_EQ(Get(KeyAt(i)), old_value_);
    ASSERT_NE(store().ReaderIfDiskBound(), nullptr);
  }
  void TearDown() override { engine_.reset(); }

  MonotonicTime Now() const override {
    if (before_file_read) std::exchange(before_file_read, nullptr)();
    return {std::chrono::milliseconds(now_ms_ += read_ms_)};
  }
  UnixMillis WallNow() const override { return {}; }

  static std::string KeyAt(std::size_t i) { return "row" + std::to_string(1000 + i); }
  StateStore& store() { return engine_->state(); }
  void Write(StateBatch batch) { store().Write(kFirstDataGroup, std::move(batch)); }
  void WriteOutAndEvict() {
    engine_->SetMemory({.row_cache_bytes = 0});
    // RocksDB 9 caches the first and last block of a file that it ingests.
    StateBatch batch = Puts({{"!first", old_value_}, {"~last", old_value_}});
    batch.is_durable = true;
    Write(std::move(batch));
    engine_->SetMemory({});
  }
  Lookup Read(const std::string& key, ReadTier tier) {
    return store().Get(kFirstDataGroup, key, tier).value();
  }
  // Runs `change` while another thread is reading the old value of `key` from its file.
  void OvertakeReadOf(const std::string& key, const std::function<void()>& change) {
    std::latch is_reading(1);
    std::latch is_changed(1);
    std::thread reader([&] {
      before_file_read = [&] {
        is_reading.count_down();
        is_changed.wait();
      };
      LoadInParallel(store(), 1, [&](std::size_t /*i*/, ReadTier tier) {
        return store().Get(kFirstDataGroup, key, tier).has_value();
      });
    });
    is_reading.wait();
    change();
    is_changed.count_down();
    reader.join();
  }
  // Reads most rows in order. Returns how many were not in memory at their turn.
  int MissesOfALoop() {
    int misses = 0;
    RowReadAhead ahead(500, [](const DiskWait& /*wait*/, std::size_t i) { return KeyAt(i); });
    for (std::size_t i = 0; i < 500; ++i, ahead.Advance()) {
      if (Read(KeyAt(i), ReadTier::kMemory).outcome == Lookup::Outcome::kWouldBlock) ++misses;
      EXPECT_EQ(Get(KeyAt(i)), old_value_);
    }
    return misses;
  }

  const std::string old_value_ = std::string(5000, 'o');  // a block of its own
  std::atomic<std::int64_t> read_ms_ = 1;
  mutable std::atomic<std::int64_t> now_ms_ = 0;
  DiskMeter meter_{*this};
};

TEST_F(ReadAheadTest, ALoopWaitsOnceForEachWindow) {
  EXPECT_EQ(MissesOfALoop(), 2);
}

TEST_F(ReadAheadTest, NothingIsReadAheadFromThePageCache) {
  read_ms_ = 0;

  EXPECT_EQ(MissesOfALoop(), 500);
  EXPECT_EQ(store().ReaderIfDiskBound(), nullptr);
}

TEST_F(ReadAheadTest, ALoadedRowDoesNotReplaceADirtyOne) {
  OvertakeReadOf(KeyAt(0), [&] { Write(Puts({{KeyAt(0), "new"}})); });

  EXPECT_EQ(Get(KeyAt(0)), "new");
  WriteOutAndEvict();
  EXPECT_EQ(Get(KeyAt(0)), "new");
}

TEST_F(ReadAheadTest, ALoadedRowDoesNotReplaceOneThatWasWrittenOutAndEvicted) {
  OvertakeReadOf(KeyAt(0), [&] {
    Write(Puts({{KeyAt(0), "new"}}));
    WriteOutAndEvict();
  });

  EXPECT_EQ(Get(KeyAt(0)), "new");
}

TEST_F(ReadAheadTest, ALoadedRowDoesNotUndoAnErasure) {
  StateBatch erasure;
  erasure.erased_prefixes = {KeyAt(0)};

  OvertakeReadOf(KeyAt(0), [&] { Write(erasure); });

  EXPECT_EQ(Get(KeyAt(0)), std::nullopt);
}

// A snapshot is installed in the same way.
TEST_F(ReadAheadTest, ALoadedRowDoesNotEnterTheNextGeneration) {
  StateBatch flush;
  flush.clear_all_but_prefix = "~last";

  OvertakeReadOf(KeyAt(0), [&] { Write(flush); });

  EXPECT_EQ(Get(KeyAt(0)), std::nullopt);
}

TEST_F(ReadAheadTest, AGroupCanBeDroppedWhileItsRowIsLoaded) {
  OvertakeReadOf(KeyAt(0), [&] { EXPECT_TRUE(engine_->log().DropGroup(kFirstDataGroup, "gone")); });

  EXPECT_FALSE(store().Get(kFirstDataGroup, KeyAt(0), ReadTier::kAnywhere));
}

TEST_F(ReadAheadTest, LargeRowsAreLeftToTheCommandWhetherOrNotTheyCompress) {
  std::string noise;
  for (Random random(1); noise.size() <= kSmallRowBytesMax;) {
    noise += static_cast<char>(random.Next());
  }
  for (const std::string& value : {noise, std::string(1 << 20, 'x')}) {
    Write(Puts({{"large", value}}));
    WriteOutAndEvict();
    engine_->CompactState(kFirstDataGroup);

    EXPECT_EQ(Read("large", ReadTier::kSmallRows).outcome, Lookup::Outcome::kWouldBlock);
    EXPECT_EQ(Read("large", ReadTier::kMemory).outcome, Lookup::Outcome::kWouldBlock);
    EXPECT_TRUE(Get("large") == value);
    EXPECT_EQ(Read("large", ReadTier::kSmallRowsInMemory).outcome, Lookup::Outcome::kWouldBlock);
    EXPECT_EQ(Read("large", ReadTier::kSmallRows).outcome, Lookup::Outcome::kWouldBlock);
  }
}

TEST_F(ReadAheadTest, AnEmptyHookHidesTheOuterOnes) {
  int calls = 0;
  const DiskWaitHook outer([&](const DiskWait& /*wait*/) { ++calls; });
  {
    const DiskWaitHook mask;
    Get(KeyAt(0));
  }
  const DiskWaitHook inner([&](const DiskWait& /*wait*/) { Get(KeyAt(1)); });

  Get(KeyAt(2));
  Get(KeyAt(2));

  EXPECT_EQ(calls, 1);
}

TEST(ReaderThreadsTest, TheReadsOfOneCallAreInFlightTogether) {
  ReaderThreads readers;
  for (int round = 0; round < 3; ++round) {
    std::latch all(ReaderThreads::kWidthMax);
    readers.RunAll(100, [&](std::size_t i) {
      if (i < ReaderThreads::kWidthMax) all.arrive_and_wait();
    });
  }
}

TEST(ReaderThreadsTest, ACallerFinishesWhileAllThreadsHang) {
  std::latch hanging(ReaderThreads::kThreads);
  std::latch healed(1);
  ReaderThreads readers;
  for (std::size_t i = 0; i < ReaderThreads::kThreads; ++i) {
    readers.Post([&] {
      hanging.count_down();
      healed.wait();
    });
  }
  hanging.wait();
  std::size_t sum = 0;

  readers.RunAll(5, [&](std::size_t i) { sum += i; });
  healed.count_down();

  EXPECT_EQ(sum, 10u);
}

TEST(ReaderThreadsTest, StopRunsWhatWasPostedAndDropsLaterTasks) {
  std::atomic<int> ran = 0;
  ReaderThreads readers;
  for (int i = 0; i < 100; ++i) readers.Post([&] { ++ran; });

  readers.Stop();
  readers.Post([&] { ++ran; });
  readers.RunAll(2, [&](std::size_t /*i*/) { ++ran; });

  EXPECT_EQ(ran, 102);
}

}  // namespace
}  // namespace seshat
