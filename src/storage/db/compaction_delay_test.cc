#include "db/compaction_delay.h"

#include <chrono>
#include <filesystem>
#include <string>

#include "db/write_out.h"
#include "storage_fixture.h"

namespace seshat {
namespace {

class CompactionDelayTest : public StorageFixture {
 protected:
  // The first file goes to the last level.
  static constexpr int kFilesForCompaction = 1 + kLevel0Files;

  CompactionDelayTest() { options_.compaction_delay_max = std::chrono::hours(1); }

  void OpenWithDueCompaction() {
    std::filesystem::create_directories(options_.data_dir);
    OpenReport report;
    database_ = Database::Open(options_, rocksdb_dir(), std::nullopt, stop_, report).value();
    family_ = database_->MakeGroup(kFirstDataGroup).value()->family(FamilyKind::kKv);
    for (int i = 0; i < kFilesForCompaction; ++i) AddFile("old");
  }
  void AddFile(const std::string& value) {
    family_->rows().Write(Puts({{"key", value}}).ops);
    ASSERT_TRUE(WriteOut(*database_, *family_));
  }
  void AddFilesToEngine(int count) {
    for (int i = 1; i <= count; ++i) {
      StateBatch batch = Puts({{"key", std::to_string(i)}});
      batch.is_durable = true;
      engine_->state().Write(kFirstDataGroup, std::move(batch));
    }
  }
  int Level0Files() {
    std::string count;
    database_->rocks().GetProperty(family_->handle(), "rocksdb.num-files-at-level0", &count);
    return std::stoi(count);
  }
  bool AwaitBlockedCompaction() {
    return Eventually([this] { return database_->compaction_delay().waiting() > 0; });
  }

  StopSwitch stop_{fatal_};
  std::unique_ptr<Database> database_;
  std::shared_ptr<const Family> family_;
};

TEST_F(CompactionDelayTest, WriteOutsGoOnWhileACompactionWaits) {
  OpenWithDueCompaction();
  ASSERT_TRUE(AwaitBlockedCompaction());
  AddFile("new");
  EXPECT_EQ(Level0Files(), kLevel0Files + 1);

  database_->compaction_delay().End();

  EXPECT_TRUE(Eventually([this] { return Level0Files() == 1; }));
  EXPECT_EQ(database_->ReadRow(family_->handle(), "key").value(), "new");
}

TEST_F(CompactionDelayTest, TheTimeoutEndsIt) {
  options_.compaction_delay_max = std::chrono::milliseconds(500);
  OpenWithDueCompaction();

  EXPECT_TRUE(Eventually([this] { return Level0Files() == 0; }));
}

TEST_F(CompactionDelayTest, ABacklogThatStopsWritesEndsIt) {
  OpenWithGroup();
  AddFilesToEngine(40);
  MonotonicTime now{std::chrono::hours(1)};
  ASSERT_GT(engine_->WriteDelay(kFirstDataGroup, now), Duration(0));

  EXPECT_TRUE(Eventually([&] {
    now = now + std::chrono::seconds(1);
    return engine_->WriteDelay(kFirstDataGroup, now) == Duration(0);
  }));
}

TEST_F(CompactionDelayTest, AManualCompactionEndsIt) {
  OpenWithGroup();
  AddFilesToEngine(kFilesForCompaction);
  const std::uint64_t before = engine_->StateBytes(kFirstDataGroup);

  engine_->CompactState(kFirstDataGroup);

  EXPECT_LT(engine_->StateBytes(kFirstDataGroup), before);
}

TEST_F(CompactionDelayTest, ClosingTheDatabaseOrTheEngineEndsIt) {
  OpenWithGroup();
  engine_.reset();
  OpenReport report;
  database_ = Database::Open(options_, rocksdb_dir(), std::nullopt, stop_, report).value();
  family_ = database_->Find(kFirstDataGroup)->family(FamilyKind::kKv);
  for (int i = 0; i < kFilesForCompaction; ++i) AddFile("old");
  ASSERT_TRUE(AwaitBlockedCompaction());

  family_.reset();
  database_.reset();

  Open();
  AddFilesToEngine(kFilesForCompaction);
  Reopen();
  EXPECT_EQ(Get("key"), std::to_string(kFilesForCompaction));
}

}  // namespace
}  // namespace seshat
