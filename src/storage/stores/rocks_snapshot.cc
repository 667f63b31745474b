#include "stores/rocks_snapshot.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "db/family_view.h"
#include "db/read_only_database.h"
#include "files/crc32c.h"
#include "files/framed_file.h"
#include "files/posix_file.h"
#include "recovery/rocksdb_files.h"
#include "seshat/base/try.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

constexpr FileFormat kMetadataFormat{.magic = "SESHATSN",
                                     .version = 1,
                                     .name = "the metadata of a snapshot",
                                     .remedy = "the snapshot is not used; remove its folder"};
constexpr std::uint32_t kMetadataVersion = 1;
constexpr std::size_t kMetadataBytesMax = std::size_t{16} << 20;
constexpr std::size_t kChecksumPieceBytes = std::size_t{64} << 10;

std::filesystem::path MetadataPath(const std::filesystem::path& folder) {
  return folder / kSnapshotMetadataFile;
}

// The rest of it, after an error, goes at the next start.
Status RemoveSnapshotFolder(const std::filesystem::path& path) {
  if (path.string().ends_with(kPartialSuffix)) return RemoveFolder(path);
  std::filesystem::path partial = path;
  partial += kPartialSuffix;
  // Before its files go: after a crash it must not pass for a whole one.
  SESHAT_TRY(RenameFolder(path, partial));
  SESHAT_TRY(SyncFolder(path.parent_path()));
  return RemoveFolder(partial);
}

}  // namespace

SnapshotFolder::~SnapshotFolder() {
  std::error_code ignored;
  if (is_kept_ || !std::filesystem::exists(path_, ignored)) return;
  std::ignore = RemoveSnapshotFolder(path_);
}

Status SnapshotFolder::Rename(std::filesystem::path to) {
  SESHAT_TRY(RenameFolder(path_, to));
  path_ = std::move(to);
  return SyncFolder(path_.parent_path());
}

Status WriteSnapshotMetadata(const std::filesystem::path& folder, const KeptMetadata& metadata) {
  v1::StoredSnapshot message;
  message.set_version(kMetadataVersion);
  message.set_created_at_ms(metadata.created_at.value);
  message.set_size_bytes(metadata.size_bytes);
  message.set_number(metadata.number);
  message.set_manifest_crc32c(metadata.manifest_crc32c);
  for (const GroupSnapshot& group : metadata.groups) {
    v1::StoredGroupSnapshot& row = *message.add_groups();
    row.set_group_id(group.group.value());
    row.set_metadata(group.metadata);
  }
  return ReplaceFile(MetadataPath(folder),
                     FrameContent(kMetadataFormat, message.SerializeAsString()));
}

Result<KeptMetadata> ReadSnapshotMetadata(const std::filesystem::path& folder) {
  const std::filesystem::path path = MetadataPath(folder);
  SESHAT_TRY_ASSIGN(std::optional<std::string> content, ReadSmallFile(path, kMetadataBytesMax));
  if (!content) return DamagedFile(kMetadataFormat, path, "the file is missing");
  SESHAT_TRY_ASSIGN(std::string_view body, UnframeContent(kMetadataFormat, path, *content));
  v1::StoredSnapshot message;
  if (!message.ParseFromArray(body.data(), static_cast<int>(body.size())) ||
      message.version() == 0) {
    return DamagedFile(kMetadataFormat, path, "the content does not decode");
  }
  SESHAT_TRY(CheckRecordVersion(path, message.version(), kMetadataVersion));
  KeptMetadata metadata{.created_at = {message.created_at_ms()},
                        .size_bytes = message.size_bytes(),
                        .number = message.number(),
                        .groups = {},
                        .manifest_crc32c = message.manifest_crc32c()};
  for (v1::StoredGroupSnapshot& row : *message.mutable_groups()) {
    const GroupId group(row.group_id());
    if (!metadata.groups.empty() && metadata.groups.back().group >= group) {
      return DamagedFile(kMetadataFormat, path, "its groups are not in order");
    }
    metadata.groups.push_back({.group = group, .metadata = std::move(*row.mutable_metadata())});
  }
  return metadata;
}

Result<std::vector<KeptFolder>> ListKeptSnapshots(const std::filesystem::path& snapshots_dir,
                                                  std::vector<std::string>& unusable) {
  SESHAT_TRY_ASSIGN(std::vector<std::string> names, ListFolder(snapshots_dir));
  std::vector<KeptFolder> kept;
  for (const std::string& name : names) {
    if (!name.starts_with(kKeptSnapshotPrefix) || name.ends_with(kPartialSuffix)) continue;
    std::filesystem::path path = snapshots_dir / name;
    Result<KeptMetadata> metadata = ReadSnapshotMetadata(path);
    if (metadata) {
      kept.push_back({.path = std::move(path), .metadata = *std::move(metadata)});
    } else {
      unusable.push_back(metadata.error().message());
    }
  }
  std::ranges::sort(kept, {}, [](const KeptFolder& folder) { return folder.metadata.number; });
  return kept;
}

Result<std::uint32_t> ManifestChecksum(const std::filesystem::path& folder) {
  SESHAT_TRY_ASSIGN(std::vector<std::string> names, ListFolder(folder));
  for (const std::string& name : names) {
    if (!ManifestNumber(name)) continue;
    SESHAT_TRY_ASSIGN(FileDescriptor file, OpenForReading(folder / name));
    std::uint32_t checksum = 0;
    for (std::uint64_t offset = 0;; offset += kChecksumPieceBytes) {
      std::string piece;
      SESHAT_TRY(ReadAt(file, folder / name, offset, kChecksumPieceBytes, piece));
      checksum = Crc32c(piece, checksum);
      if (piece.size() < kChecksumPieceBytes) return checksum;
    }
  }
  return DamagedFile(kMetadataFormat, folder, "the MANIFEST is missing");
}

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
