// Point reads of rows whose table files are not open. RocksDB opens 16 files at a start.
#include <rocksdb/iostats_context.h>

#include <cstdint>
#include <memory>
#include <string>

#include "seshat/storage/directory_reader.h"
#include "snapshot_fixture.h"

namespace seshat {
namespace {

class ColdReadTest : public SnapshotFixture {
 protected:
  static constexpr std::uint32_t kGroups = 24;  // with one table file each

  void SetUp() override {
    options_.open_tables_max = 20;
    Open();
    for (std::uint32_t id = 1; id <= kGroups; ++id) {
      ASSERT_TRUE(engine_->log().CreateGroup(GroupId(id), "snapshot"));
      engine_->state().Write(GroupId(id), Puts({{"empty", ""}, {"key", "100"}}));
      engine_->CompactState(GroupId(id));
    }
    Reopen();
  }

  // Reads as a command does: from memory, and from disk only if that would block.
  template <typename Reader>
  static void ExpectRows(const Reader& get) {
    const auto read = [&](const std::string& key) {
      Lookup row = get(key, ReadTier::kMemory).value();
      if (row.outcome == Lookup::Outcome::kWouldBlock) row = get(key, ReadTier::kAnywhere).value();
      return row.outcome == Lookup::Outcome::kFound ? std::string(row.value) : "(absent)";
    };
    for (int round = 0; round < 2; ++round) {  // the second finds what the first has cached
      EXPECT_EQ(read("key"), "100");
      EXPECT_EQ(read("empty"), "");
      EXPECT_EQ(read("gap"), "(absent)");
    }
  }
  static void ExpectRowsIn(const StateView& view) {
    ExpectRows([&](const std::string& key, ReadTier tier) { return view.Get(key, tier); });
  }
};

TEST_F(ColdReadTest, TheStoreFindsEveryRowAfterARestart) {
  for (std::uint32_t id = 1; id <= kGroups; ++id) {
    ExpectRows([&](const std::string& key, ReadTier tier) {
      return engine_->state().Get(GroupId(id), key, tier);
    });
  }
}

TEST_F(ColdReadTest, AReadFromMemoryLoadsNoIndexPartition) {
  const GroupId group(1);
  engine_->SetMemory({.block_cache_bytes = 1});
  ASSERT_TRUE(engine_->state().Get(group, "empty", ReadTier::kAnywhere));  // opens the file
  const std::uint64_t& bytes_read = rocksdb::get_iostats_context()->bytes_read;
  const std::uint64_t before = bytes_read;

  EXPECT_EQ(engine_->state().Get(group, "key", ReadTier::kMemory).value().outcome,
            Lookup::Outcome::kWouldBlock);
  EXPECT_EQ(bytes_read, before);

  EXPECT_EQ(engine_->state().Get(group, "key", ReadTier::kAnywhere).value().value, "100");
  EXPECT_GT(bytes_read, before);
}

TEST_F(ColdReadTest, ViewsSnapshotsAndOfflineReadersFindEveryRow) {
  for (std::uint32_t id = 1; id <= kGroups; ++id) {
    ExpectRowsIn(**engine_->state().View(GroupId(id)));
  }
  {
    const std::shared_ptr<Snapshot> snapshot = Take();
    for (std::uint32_t id = 1; id <= kGroups; ++id) ExpectRowsIn(**snapshot->View(GroupId(id)));
  }
  engine_.reset();
  const auto reader = DirectoryReader::Open(options_.data_dir).value();
  DirectoryFindings findings;
  ASSERT_TRUE(reader->OpenDatabase(findings));
  for (std::uint32_t id = 1; id <= kGroups; ++id) ExpectRowsIn(*reader->View(GroupId(id)));
}

}  // namespace
}  // namespace seshat
