// The manifest stays small, and snapshots work across a change of manifest.
#include <cstdint>
#include <filesystem>
#include <set>
#include <string>

#include "files/crc32c.h"
#include "files/posix_file.h"
#include "snapshot_fixture.h"
#include "stores/rocks_snapshot.h"

namespace seshat {
namespace {

using ManifestGrowthTest = SnapshotFixture;

TEST_F(ManifestGrowthTest, EachSnapshotCopiesABoundedManifest) {
  options_.manifest_bytes_max = 2048;
  OpenWithGroup();
  std::set<std::string> manifests;

  for (std::uint64_t index = 1; index <= 40; ++index) {
    Put("key", std::to_string(index));
    const std::shared_ptr<const Snapshot> snapshot = TakeAndKeep(index);

    EXPECT_EQ(RowsOf(*snapshot), (StateRows{{"key", std::to_string(index)}}));
    for (const std::string& name : NamesIn(snapshots_dir() / snapshot->name())) {
      if (!name.starts_with("MANIFEST")) continue;
      manifests.insert(name);
      EXPECT_LT(std::filesystem::file_size(snapshots_dir() / snapshot->name() / name), 8192U);
    }
  }

  EXPECT_GT(manifests.size(), 2U);
  Reopen();
  EXPECT_EQ(Get("key"), "40");
}

TEST_F(ManifestGrowthTest, TheChecksumInPiecesIsThatOfTheWholeFile) {
  ASSERT_TRUE(MakeFolder(options_.data_dir));
  const std::filesystem::path manifest = options_.data_dir / "MANIFEST-000005";
  for (const std::size_t bytes : {std::size_t{100}, std::size_t{1} << 20, std::size_t{3'000'001}}) {
    std::string content;
    while (content.size() < bytes) content += std::to_string(content.size());
    content.resize(bytes);
    std::filesystem::remove(manifest);
    ASSERT_TRUE(WriteFileSynced(manifest, content));

    EXPECT_EQ(ManifestChecksum(options_.data_dir).value(), Crc32c(content));
  }
}

}  // namespace
}  // namespace seshat
