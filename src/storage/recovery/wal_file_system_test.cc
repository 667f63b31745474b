#include "recovery/wal_file_system.h"

#include <rocksdb/env.h>

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "faulty_disk.h"
#include "storage_fixture.h"

namespace seshat {
namespace {

class WalFileSystemTest : public testing::Test {
 protected:
  WalFileSystemTest() { std::filesystem::create_directory(folder_); }
  ~WalFileSystemTest() override { std::filesystem::remove_all(folder_); }

  // What a file of this name holds after these writes, while it is still open.
  std::string ContentAfter(const std::string& name, const std::vector<std::string>& writes) {
    const std::string path = folder_ / name;
    std::unique_ptr<rocksdb::WritableFile> file;
    EXPECT_TRUE(env_->NewWritableFile(path, &file, rocksdb::EnvOptions()).ok());
    for (const std::string& written : writes) EXPECT_TRUE(file->Append(written).ok());
    std::string content;
    EXPECT_TRUE(rocksdb::ReadFileToString(env_.get(), path, &content).ok());
    return content;
  }

  const std::filesystem::path folder_ = EmptyTestFolder();
  std::unique_ptr<rocksdb::Env> env_ = MakeWalEnv(nullptr, std::make_shared<SyncedManifest>());
};

TEST_F(WalFileSystemTest, ALogFileHasWhatWasAppendedAndZerosBehindIt) {
  std::vector<std::string> writes;
  for (char c = 'a'; c <= 'z'; ++c) writes.emplace_back(c % 5 == 0 ? 300'000 : 30'001, c);
  std::string all;
  for (const std::string& written : writes) all += written;

  const std::string content = ContentAfter("000001.log", writes);

  EXPECT_EQ(content.substr(0, all.size()), all);
  EXPECT_GT(content.size(), all.size());
  EXPECT_EQ(content.find_first_not_of('\0', all.size()), std::string::npos);
}

TEST_F(WalFileSystemTest, NoFileIsDeletedAfterTheManifestHasFailed) {
  for (const DiskOperation operation : {DiskOperation::kAppend, DiskOperation::kSync}) {
    const std::filesystem::path root = folder_ / std::to_string(static_cast<int>(operation));
    FaultyDisk disk(root);
    const auto env = MakeWalEnv(disk.env(), std::make_shared<SyncedManifest>());
    const auto write = [&](const char* name) {
      return rocksdb::WriteStringToFile(env.get(), "bytes", root / name, /*should_sync=*/true).ok();
    };
    ASSERT_TRUE(write("000001.sst") && write("000002.sst") && write("MANIFEST-000003"));
    EXPECT_TRUE(env->DeleteFile(root / "000001.sst").ok());

    disk.Fail(FileKind::kManifest, operation, 1);
    ASSERT_FALSE(write("MANIFEST-000004"));

    EXPECT_FALSE(env->DeleteFile(root / "000002.sst").ok());
    EXPECT_TRUE(std::filesystem::exists(root / "000002.sst"));
  }
}

TEST_F(WalFileSystemTest, OtherFilesHaveOnlyWhatWasAppended) {
  EXPECT_EQ(ContentAfter("000001.sst", {"a", "b"}), "ab");
}

}  // namespace
}  // namespace seshat
