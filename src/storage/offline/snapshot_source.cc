#include "seshat/storage/snapshot_source.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <system_error>
#include <utility>

#include "db/read_only_database.h"
#include "db/rocks_options.h"
#include "seshat/base/try.h"
#include "stores/rocks_snapshot.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

// A folder has no name behind a slash.
fs::path WithoutLastSlash(const fs::path& folder) {
  return folder.has_filename() ? folder : folder.parent_path();
}

// ", such as PATH" with the newest in a folder of snapshots or in a node's data directory.
std::string SnapshotNear(const fs::path& folder) {
  std::string newest;
  for (const fs::path& place : {folder, folder / "snapshots"}) {
    std::error_code unreadable;
    for (fs::directory_iterator it(place, unreadable), end; !unreadable && it != end;
         it.increment(unreadable)) {
      std::error_code missing;
      if (fs::exists(it->path() / kSnapshotMetadataFile, missing)) {
        newest = std::max(newest, it->path().string());
      }
    }
  }
  return newest.empty() ? "" : ", such as " + newest;
}

}  // namespace

class SnapshotSource::Impl {
 public:
  Impl(const fs::path& at, KeptMetadata metadata)
      : folder(at),
        options(StorageOptions{.data_dir = at}),
        snapshot(options, nullptr, std::make_shared<SnapshotFolder>(at, /*is_kept=*/true),
                 std::move(metadata)) {}

  const fs::path folder;
  const RocksOptions options;
  const RocksSnapshot snapshot;
};

SnapshotSource::SnapshotSource(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
SnapshotSource::~SnapshotSource() = default;

Result<std::unique_ptr<SnapshotSource>> SnapshotSource::Open(const fs::path& folder) {
  const fs::path path = WithoutLastSlash(folder);
  std::error_code unknown;
  if (!fs::is_directory(path, unknown)) {
    return MakeError(ErrorCode::kNotFound, fmt::format("{} is no folder", path.string()));
  }
  if (path.string().ends_with(kPartialSuffix)) {
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("{} is a snapshot that was not finished, or is being removed", path.string()));
  }
  const bool has_name = path.filename().string().starts_with(kKeptSnapshotPrefix);
  if (!has_name && !fs::exists(path / kSnapshotMetadataFile, unknown)) {
    return MakeError(ErrorCode::kNotFound,
                     fmt::format("{} is no snapshot: allowed: the folder of one{}", path.string(),
                                 SnapshotNear(path)));
  }
  SESHAT_TRY_ASSIGN(KeptMetadata metadata, ReadSnapshotMetadata(path));
  return std::unique_ptr<SnapshotSource>(
      new SnapshotSource(std::make_unique<Impl>(path, std::move(metadata))));
}

const Snapshot& SnapshotSource::snapshot() const {
  return impl_->snapshot;
}

void SnapshotSource::CheckTables(DirectoryFindings& findings) const {
  CheckTablesIn(impl_->options, impl_->folder, findings);
}

}  // namespace seshat
