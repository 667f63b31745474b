#include "stores/checkpoint.h"

#include <fmt/core.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>

#include "db/family_names.h"
#include "files/posix_file.h"
#include "files/rocks_status.h"
#include "recovery/rocksdb_files.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

using Families = std::vector<std::shared_ptr<const Family>>;

// RocksDB removes no file while this lives.
// Threads: owned by its user.
class FileDeletionPause {
 public:
  explicit FileDeletionPause(rocksdb::DB& rocks) : rocks_(rocks) {
    status_ = rocks_.DisableFileDeletions();
  }
  ~FileDeletionPause() {
    if (status_.ok()) rocks_.EnableFileDeletions(/*force=*/false).PermitUncheckedError();
  }
  FileDeletionPause(const FileDeletionPause&) = delete;
  FileDeletionPause& operator=(const FileDeletionPause&) = delete;

  const rocksdb::Status& status() const { return status_; }

 private:
  rocksdb::DB& rocks_;
  rocksdb::Status status_;
};

Status Flush(Database& database, rocksdb::ColumnFamilyHandle* family) {
  if (database.stop().stopped()) return MakeError(ErrorCode::kIo, "the node is stopping");
  const rocksdb::Status flushed = database.rocks().Flush(rocksdb::FlushOptions(), family);
  if (flushed.ok() || flushed.IsColumnFamilyDropped()) return {};
  return std::unexpected(ErrorFrom(flushed, "cannot flush " + family->GetName()));
}

// Those of `groups`, but for `done`.
Status FlushState(Database& database, const std::vector<GroupId>& groups, Families& done) {
  for (const GroupId group : groups) {
    const std::shared_ptr<const GroupFamilies> families = database.Find(group);
    if (families == nullptr) continue;  // dropped meanwhile
    const std::shared_ptr<const Family> family = families->family(FamilyKind::kKv);
    if (std::ranges::find(done, family) != done.end()) continue;
    SESHAT_TRY(Flush(database, family->handle()));
    done.push_back(family);
  }
  return {};
}

struct Listing {
  std::vector<GroupId> groups;
  std::vector<std::string> files;
  std::uint64_t manifest_bytes = 0;
};

// The files in which the family map agrees with the families, and nothing that counts is missing.
Result<Listing> ListFlushed(Database& database) {
  Families flushed;
  SESHAT_TRY(FlushState(database, database.Groups(), flushed));
  // No family is replaced from here on. What was meanwhile is small, or came in as table files.
  const MutexLock changes(database.family_changes());
  Listing listing{.groups = database.Groups(), .files = {}};
  SESHAT_TRY(FlushState(database, listing.groups, flushed));
  SESHAT_TRY(Flush(database, database.default_family()));
  // Not GetLiveFilesStorageInfo: before RocksDB 10.9 that can wait for ever to list the log files.
  const rocksdb::Status listed = database.rocks().GetLiveFiles(
      listing.files, &listing.manifest_bytes, /*flush_memtable=*/false);
  if (!listed.ok()) return std::unexpected(ErrorFrom(listed, "cannot list the database's files"));
  return listing;
}

// Names of table files of logs and of their rows. Nobody reads those of a snapshot, and held they
// would keep on the disk what was cut off the logs since.
std::unordered_set<std::string> LogTables(rocksdb::DB& rocks) {
  std::vector<rocksdb::LiveFileMetaData> tables;
  rocks.GetLiveFilesMetaData(&tables);
  std::unordered_set<std::string> names;
  for (const rocksdb::LiveFileMetaData& table : tables) {
    const std::optional<FamilyRole> role = RoleOfPhysicalFamily(table.column_family_name);
    if (role && role->kind != FamilyKind::kKv) names.insert(table.relative_filename);
  }
  return names;
}

// Puts a file of the database into `folder`, if a snapshot needs it. Returns the bytes added.
Result<std::uint64_t> PutFile(const std::filesystem::path& from,
                              const std::filesystem::path& folder, std::uint64_t manifest_bytes) {
  const std::filesystem::path to = folder / from.filename();
  if (ManifestNumber(from)) {
    // The manifest goes on growing, and the database's CURRENT may name a newer one by now.
    SESHAT_TRY(CopyFileSynced(from, to, manifest_bytes));
    const std::string current = from.filename().string() + "\n";
    SESHAT_TRY(WriteFileSynced(folder / "CURRENT", current));
    return manifest_bytes + current.size();
  }
  if (from.extension() != ".sst") return 0;
  // A table file never changes, and was synced when it was made.
  SESHAT_TRY(LinkFile(from, to));
  std::error_code failure;
  const std::uint64_t bytes = std::filesystem::file_size(to, failure);
  if (!failure) return bytes;
  return MakeError(ErrorCode::kIo,
                   fmt::format("cannot read the size of {}: {}", to.string(), failure.message()));
}

}  // namespace

Result<Checkpoint> MakeCheckpoint(Database& database, const std::filesystem::path& folder) {
  const FileDeletionPause pause(database.rocks());
  if (!pause.status().ok()) {
    return std::unexpected(ErrorFrom(pause.status(), "cannot keep the database's files"));
  }
  SESHAT_TRY_ASSIGN(Listing listing, ListFlushed(database));
  SESHAT_TRY(MakeFolder(folder));
  Checkpoint checkpoint{.groups = std::move(listing.groups), .size_bytes = 0};
  // One that went since it was listed is held all the same, and does no harm.
  const std::unordered_set<std::string> log_tables = LogTables(database.rocks());
  for (const std::string& file : listing.files) {
    const std::filesystem::path name = std::filesystem::path(file).filename();
    if (log_tables.contains(name)) continue;
    SESHAT_TRY_ASSIGN(const std::uint64_t bytes,
                      PutFile(database.path() / name, folder, listing.manifest_bytes));
    checkpoint.size_bytes += bytes;
  }
  return checkpoint;
}

}  // namespace seshat
