#include "db/small_files.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "snapshot_fixture.h"

namespace seshat {
namespace {

using SmallFilesTest = SnapshotFixture;

TEST_F(SmallFilesTest, ARunEndsAtALargeFileAndAtItsSizeLimit) {
  const auto run_in = [](std::size_t files, std::size_t large_at) {
    std::vector<rocksdb::SstFileMetaData> level(files);
    for (rocksdb::SstFileMetaData& file : level) file.size = 128 << 10;
    level.at(large_at).size = 1 << 20;
    const auto run = FindSmallFiles(level);
    return std::pair<int, int>(run.empty() ? 0 : run.data() - level.data(), run.size());
  };

  EXPECT_EQ(run_in(16, 15), std::pair(0, 0));
  EXPECT_EQ(run_in(31, 15), std::pair(0, 0));
  EXPECT_EQ(run_in(32, 15), std::pair(16, 16));
  EXPECT_EQ(run_in(99, 20), std::pair(0, 20));
  EXPECT_EQ(run_in(99, 0), std::pair(1, 64));
}

TEST_F(SmallFilesTest, AQuietLogKeepsFewFiles) {
  const auto count_tables = [&] {
    return std::ranges::count(std::filesystem::directory_iterator(rocksdb_dir()), ".sst",
                              [](const auto& file) { return file.path().extension(); });
  };
  OpenWithGroup();
  std::vector<std::string> records;
  while (count_tables() < 40) {
    records.push_back(std::to_string(records.size()));
    ASSERT_TRUE(WriteAndWait(Records(kFirstDataGroup, records.size(), {records.back()})));
    ASSERT_LT(records.size(), 200U);
    Reopen();  // flushes
  }

  MonotonicTime now{std::chrono::hours(1)};
  EXPECT_TRUE(Eventually([&] {
    now = now + std::chrono::minutes(1);
    engine_->ReclaimSpace(now);
    return count_tables() < 20;
  }));

  Reopen();
  EXPECT_EQ(ReadLog(), records);
}

}  // namespace
}  // namespace seshat
