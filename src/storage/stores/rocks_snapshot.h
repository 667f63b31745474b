// A snapshot on disk: its folder, which goes when nobody needs it any more; its file METADATA,
// which makes it a snapshot that was kept; and the port Snapshot, which opens the folder as a
// database.
//
// The folder's name says whether it counts: one that ends in `.partial` is never listed, and the
// next start removes it. A folder is therefore named so before its files go. What the groups'
// metadata means is the raft layer's.
#pragma once

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "db/rocks_options.h"
#include "files/rocks_status.h"
#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/ports/snapshot_store.h"

namespace seshat {

inline constexpr std::string_view kPartialSuffix = ".partial";

// Threads: thread-safe, but for Rename.
class SnapshotFolder {
 public:
  // `is_kept`: as by Keep.
  explicit SnapshotFolder(std::filesystem::path path, bool is_kept = false)
      : path_(std::move(path)), is_kept_(is_kept) {}
  ~SnapshotFolder();
  SnapshotFolder(const SnapshotFolder&) = delete;
  SnapshotFolder& operator=(const SnapshotFolder&) = delete;

  const std::filesystem::path& path() const { return path_; }

  // Pre: nobody has opened it; nothing is at `to`. Errors: kIo.
  // Durability: its new name is synced at return; after an error either name may be there.
  Status Rename(std::filesystem::path to);
  // The folder survives this object, until LetGo.
  void Keep() { is_kept_ = true; }
  void LetGo() { is_kept_ = false; }

 private:
  std::filesystem::path path_;
  std::atomic<bool> is_kept_;
};

inline constexpr std::string_view kSnapshotMetadataFile = "METADATA";

// Mirrors the message StoredSnapshot of proto/seshat/v1/storage.proto.
struct KeptMetadata {
  UnixMillis created_at;
  std::uint64_t size_bytes = 0;
  std::uint64_t number = 0;  // the highest is the newest
  std::vector<GroupSnapshot> groups;
  std::uint32_t manifest_crc32c = 0;

  bool operator==(const KeptMetadata&) const = default;
};

// Errors: kIo, kResourceExhausted. Durability: synced at return, the file and the names in
// `folder`.
Status WriteSnapshotMetadata(const std::filesystem::path& folder, const KeptMetadata& metadata);

// Errors: kCorruption for a missing or damaged file or a newer version, with the file's name; kIo.
Result<KeptMetadata> ReadSnapshotMetadata(const std::filesystem::path& folder);

// What the name of a kept snapshot's folder begins with.
inline constexpr std::string_view kKeptSnapshotPrefix = "snapshot-";

struct KeptFolder {
  std::filesystem::path path;
  KeptMetadata metadata;
};

// The snapshots kept in `snapshots_dir`, the oldest first. `unusable`: what is wrong with those
// whose metadata cannot be read, naming the file. Errors: kIo.
Result<std::vector<KeptFolder>> ListKeptSnapshots(const std::filesystem::path& snapshots_dir,
                                                  std::vector<std::string>& unusable);

// Of the one MANIFEST in the folder: RocksDB takes a damaged length in its last record for the end
// of the file, and would show an older state without a word.
// Errors: kCorruption when there is none; kIo.
Result<std::uint32_t> ManifestChecksum(const std::filesystem::path& folder);

struct SnapshotReader;

// Threads: thread-safe.
class RocksSnapshot : public Snapshot {
 public:
  // `stop`: what a failed read calls; null where it is no reason for a node to stop.
  RocksSnapshot(const RocksOptions& options, StopSwitch* stop,
                std::shared_ptr<SnapshotFolder> folder, KeptMetadata metadata)
      : options_(options),
        stop_(stop),
        folder_(std::move(folder)),
        name_(folder_->path().filename()),
        metadata_(std::move(metadata)) {}

  const std::string& name() const override { return name_; }
  UnixMillis created_at() const override { return metadata_.created_at; }
  std::uint64_t size_bytes() const override { return metadata_.size_bytes; }
  const std::vector<GroupSnapshot>& groups() const override { return metadata_.groups; }
  Result<std::unique_ptr<StateView>> View(GroupId group) const override;

  SnapshotFolder& folder() const { return *folder_; }
  // Without a number until it was kept.
  const KeptMetadata& metadata() const { return metadata_; }

 private:
  Result<std::shared_ptr<const SnapshotReader>> Reader() const;

  const RocksOptions& options_;
  StopSwitch* const stop_;
  const std::shared_ptr<SnapshotFolder> folder_;
  const std::string name_;
  const KeptMetadata metadata_;

  // Held by the views: with the last of them the files are closed.
  mutable Mutex mutex_;
  mutable std::weak_ptr<const SnapshotReader> reader_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
