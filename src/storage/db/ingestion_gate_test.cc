#include "db/ingestion_gate.h"

#include <future>

#include "db/table_files.h"
#include "faulty_disk.h"
#include "storage_fixture.h"

namespace seshat {
namespace {

class IngestionGateTest : public StorageFixture {
 protected:
  void SetUp() override {
    options_.env = disk_.env();
    OpenReport report;
    database_ = Database::Open(options_, rocksdb_dir(), std::nullopt, stop_, report).value();
    family_ = database_->MakeGroup(kFirstDataGroup).value()->family(FamilyKind::kKv);
    files_ = std::make_unique<TableFiles>(*database_, *family_);
    ASSERT_TRUE(files_->Add("key", "new"));
    ASSERT_TRUE(files_->Finish());
    AddFile();
  }
  void TearDown() override { disk_.ReleaseSyncs(); }

  // A compaction moves one such file, and merges two.
  void AddFile() {
    for (const char* key : {"key", "other"}) {
      ASSERT_TRUE(database_->rocks().Put({}, family_->handle(), key, "old").ok());
    }
    database_->Flush(*family_, /*waits=*/true);
  }
  void StartCompaction() {
    compaction_ = std::async(std::launch::async, [this] {
      return database_->rocks().CompactRange({}, family_->handle(), nullptr, nullptr).ok();
    });
  }
  void StartIngestion() {
    ingestion_ = std::async(std::launch::async, [this] {
      return files_->IngestInto(*family_, /*is_in_use=*/true).has_value();
    });
  }
  bool AwaitHeldSyncs(int count) {
    return Eventually([&] { return disk_.syncs_waiting() == count; });
  }
  bool AwaitBlockedThread() {
    return Eventually([this] { return database_->ingestion_gate().waiting() == 1; });
  }
  std::optional<std::string> FinishAndRead() {
    disk_.ReleaseSyncs();
    EXPECT_TRUE(compaction_.get());
    EXPECT_TRUE(ingestion_.get());
    return database_->ReadRow(family_->handle(), "key").value();
  }

  FaultyDisk disk_{options_.data_dir};
  StopSwitch stop_{fatal_};
  std::unique_ptr<Database> database_;
  std::shared_ptr<const Family> family_;
  std::unique_ptr<TableFiles> files_;
  std::future<bool> compaction_;
  std::future<bool> ingestion_;
};

TEST_F(IngestionGateTest, AnIngestionWaitsForTheCommitOfAMove) {
  disk_.HoldSyncs(FileKind::kManifest);
  StartCompaction();
  ASSERT_TRUE(AwaitHeldSyncs(1));

  StartIngestion();

  EXPECT_TRUE(AwaitBlockedThread());
  EXPECT_EQ(FinishAndRead(), "new");
}

TEST_F(IngestionGateTest, AnIngestionWaitsForTheCommitOfAMerge) {
  AddFile();
  disk_.HoldSyncs(FileKind::kManifest);
  StartCompaction();
  ASSERT_TRUE(AwaitHeldSyncs(1));

  StartIngestion();

  EXPECT_TRUE(AwaitBlockedThread());
  EXPECT_EQ(FinishAndRead(), "new");
}

TEST_F(IngestionGateTest, ACommitWaitsForAnIngestion) {
  disk_.HoldSyncs(FileKind::kTable);
  StartIngestion();
  ASSERT_TRUE(AwaitHeldSyncs(1));

  StartCompaction();

  EXPECT_TRUE(AwaitBlockedThread());
  EXPECT_EQ(FinishAndRead(), "new");
}

TEST_F(IngestionGateTest, AnIngestionDoesNotWaitWhileRowsAreMerged) {
  AddFile();
  disk_.HoldSyncs(FileKind::kTable);
  StartCompaction();
  ASSERT_TRUE(AwaitHeldSyncs(1));

  StartIngestion();

  EXPECT_TRUE(AwaitHeldSyncs(2));  // RocksDB syncs the file that it ingests
  EXPECT_EQ(FinishAndRead(), "new");
}

}  // namespace
}  // namespace seshat
