#include "stores/rocks_snapshot.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "db/read_only_database.h"
#include "seshat/base/try.h"
#include "stores/family_view.h"

namespace seshat {

// The open files of a snapshot.
struct SnapshotReader {
  std::shared_ptr<SnapshotFolder> folder;  // outlives the database in it
  std::unique_ptr<ReadOnlyDatabase> database;
};

Result<std::shared_ptr<const SnapshotReader>> RocksSnapshot::Reader() const {
  {
    const MutexLock lock(mutex_);
    if (std::shared_ptr<const SnapshotReader> reader = reader_.lock()) return reader;
  }
  SESHAT_TRY_ASSIGN(std::uint32_t checksum, ManifestChecksum(folder_->path()));
  if (checksum != metadata_.manifest_crc32c) {
    return MakeError(
        ErrorCode::kCorruption,
        fmt::format("{}: the MANIFEST is not the one that it was made with; remove the folder",
                    folder_->path().string()));
  }
  // Two may open it at once: no harm, and nobody waits for a lock while the disk works.
  auto opened = std::make_shared<SnapshotReader>(SnapshotReader{folder_, nullptr});
  SESHAT_TRY_ASSIGN(opened->database, ReadOnlyDatabase::Open(options_, folder_->path(),
                                                             ReadOnlyDatabase::Source::kSnapshot));
  DirectoryFindings ignored;  // View reports a group that is missing
  SESHAT_TRY(opened->database->FindGroups(ignored));
  const MutexLock lock(mutex_);
  reader_ = opened;
  return opened;
}

Result<std::unique_ptr<StateView>> RocksSnapshot::View(GroupId group) const {
  if (!std::ranges::binary_search(groups(), group, {}, &GroupSnapshot::group)) {
    return MakeError(ErrorCode::kNotFound,
                     fmt::format("{} does not hold group {}", name_, group.value()));
  }
  SESHAT_TRY_ASSIGN(std::shared_ptr<const SnapshotReader> reader, Reader());
  const ReadOnlyDatabase& database = *reader->database;
  if (!database.groups().contains(group)) {
    return MakeError(ErrorCode::kCorruption, fmt::format("{} has no keys of group {}",
                                                         folder_->path().string(), group.value()));
  }
  return std::make_unique<FamilyView>(stop_, database.rocks(),
                                      database.handle(group, FamilyKind::kKv), reader);
}

}  // namespace seshat
