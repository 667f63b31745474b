#include <fstream>

#include "faulty_disk.h"
#include "storage_fixture.h"

namespace seshat {
namespace {

class WriteOutTest : public StorageFixture {
 protected:
  WriteOutTest() { options_.redo_time_max = std::chrono::hours(1); }

  void Put(const std::string& key, const std::string& value, GroupId group = kFirstDataGroup) {
    engine_->state().Write(group, Puts({{key, value}}));
  }
  bool HasTableFile() const {
    return std::ranges::any_of(std::filesystem::directory_iterator(rocksdb_dir()),
                               [](const auto& file) {
                                 const std::string name = file.path().filename();
                                 return name.ends_with(".sst") && !name.starts_with("pending-");
                               });
  }
};

TEST_F(WriteOutTest, AKillLosesNoMoreThanTheWriteBuffersHold) {
  constexpr int kRows = 400;
  constexpr std::size_t kValueBytes = 100 << 10;
  constexpr std::size_t kBufferBytes = 4 << 20;
  FaultyDisk disk(options_.data_dir);
  options_.env = disk.env();
  options_.memory.write_buffer_bytes = kBufferBytes;
  OpenWithGroup();
  ASSERT_TRUE(engine_->log().CreateGroup(GroupId(7), ""));
  const auto group_of = [](int row) { return row % 3 == 0 ? GroupId(7) : kFirstDataGroup; };

  for (int row = 0; row < kRows; ++row) {
    Put(std::to_string(row), std::string(kValueBytes, 'v'), group_of(row));
  }
  disk.CutPower();
  engine_.reset();
  disk.Restart();
  Open();

  std::size_t lost = 0;
  for (int row = 0; row < kRows; ++row) lost += Get(std::to_string(row), group_of(row)) ? 0 : 1;
  EXPECT_LE(lost * kValueBytes, kBufferBytes);
  engine_.reset();
}

TEST_F(WriteOutTest, RowsThatTookLongToApplyAreWrittenOut) {
  options_.redo_time_max = std::chrono::milliseconds(0);
  OpenWithGroup();
  ASSERT_FALSE(HasTableFile());

  EXPECT_TRUE(Eventually([&] {
    Put("key", "value");
    return HasTableFile();
  }));
}

TEST_F(WriteOutTest, RowsThatAReplayWouldTakeLongToReadAreWrittenOut) {
  options_.redo_time_max = StorageOptions().redo_time_max;
  OpenWithGroup();
  StateBatch batch;
  for (int i = 0; i < 110'000; ++i) batch.ops.push_back({.key = std::to_string(i), .value = "v"});

  engine_->state().Write(kFirstDataGroup, std::move(batch));

  EXPECT_TRUE(Eventually([&] { return HasTableFile(); }));
}

TEST_F(WriteOutTest, LaterRowsWinOverThoseThatAFlushOfTheKeyspaceKept) {
  OpenWithGroup();
  Put("~kept", "dirty");
  StateBatch clear = Puts({{"~applied", "1"}});
  clear.clear_all_but_prefix = "~";
  engine_->state().Write(kFirstDataGroup, std::move(clear));
  Put("~applied", "2");

  Reopen();

  EXPECT_EQ(Get("~kept"), "dirty");
  EXPECT_EQ(Get("~applied"), "2");
}

TEST_F(WriteOutTest, ANewBeginningWinsOverDirtyRows) {
  OpenWithGroup();
  Put("~applied", "old");

  ASSERT_TRUE(engine_->BeginAnew(
      {{.group = kFirstDataGroup, .rows = {{"~applied", "new"}}, .first_index = LogIndex(9)}}));

  EXPECT_EQ(Get("~applied"), "new");
  Reopen();
  EXPECT_EQ(Get("~applied"), "new");
}

TEST_F(WriteOutTest, AStartRemovesTheFilesOfAnUnfinishedOne) {
  OpenWithGroup();
  const std::filesystem::path left = rocksdb_dir() / "pending-1-000001.sst";
  engine_.reset();
  std::ofstream(left) << "half a table";

  Open();

  EXPECT_FALSE(std::filesystem::exists(left));
}

// All keys are erased while a write-out of them waits for its sync.
class OvertakenWriteOutTest : public WriteOutTest {
 protected:
  void SetUp() override {
    options_.env = disk_.env();
    options_.redo_time_max = std::chrono::milliseconds(0);
    OpenWithGroup();
    disk_.HoldSyncs(FileKind::kTable);
    ASSERT_TRUE(Eventually([this] {
      Put("key", "value");
      return disk_.syncs_waiting() == 1;
    }));
    earlier_view_ = engine_->state().View(kFirstDataGroup).value();
    StateBatch clear;
    clear.clear_all_but_prefix = "~";
    engine_->state().Write(kFirstDataGroup, std::move(clear));
  }
  void TearDown() override {
    disk_.ReleaseSyncs();
    earlier_view_.reset();
    engine_.reset();
  }

  bool HasPendingFile() const {
    return std::ranges::any_of(
        std::filesystem::directory_iterator(rocksdb_dir()),
        [](const auto& file) { return file.path().filename().string().starts_with("pending-"); });
  }

  FaultyDisk disk_{options_.data_dir};
  std::unique_ptr<StateView> earlier_view_;
};

TEST_F(OvertakenWriteOutTest, RemovesItsFilesAndTheNodeGoesOn) {
  ASSERT_TRUE(HasPendingFile());

  disk_.ReleaseSyncs();

  EXPECT_TRUE(Eventually([this] { return !HasPendingFile(); }));
  EXPECT_TRUE(Eventually([this] {
    Put("later", "value");
    return HasTableFile();
  }));
  EXPECT_THAT(fatal_.reasons(), testing::IsEmpty());
  EXPECT_EQ(Get("key"), std::nullopt);
  EXPECT_EQ(earlier_view_->Get("key", ReadTier::kAnywhere).value().value, "value");
}

TEST_F(OvertakenWriteOutTest, StopsTheNodeOnAnIoError) {
  disk_.Fail(FileKind::kTable, DiskOperation::kSync);

  disk_.ReleaseSyncs();

  EXPECT_TRUE(Eventually([this] { return !fatal_.reasons().empty(); }));
}

}  // namespace
}  // namespace seshat
