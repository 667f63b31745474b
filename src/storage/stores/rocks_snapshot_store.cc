#include "stores/rocks_snapshot_store.h"

#include <fmt/chrono.h>
#include <fmt/core.h>
#include <rocksdb/metadata.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <filesystem>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <unordered_set>
#include <utility>
#include <vector>

#include "db/database.h"
#include "db/family_layout.h"
#include "db/file_deletion_pause.h"
#include "db/write_out.h"
#include "files/posix_file.h"
#include "files/rocks_status.h"
#include "recovery/rocksdb_files.h"
#include "seshat/base/check.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "stores/rocks_incoming_state.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kKeptMax = 2;

// One for a folder that is not there yet: two snapshots of one second and index differ in it.
fs::path FreeName(const fs::path& folder, UnixMillis at, LogIndex index) {
  for (auto seconds = static_cast<std::time_t>(at.value / 1000);; ++seconds) {
    fs::path path = folder / fmt::format("{}{:%Y%m%d-%H%M%S}-{}", kKeptSnapshotPrefix,
                                         fmt::gmtime(seconds), index.value());
    std::error_code unknown;
    if (!fs::exists(path, unknown) && !unknown) return path;
    if (unknown) return path;  // the rename will say why
  }
}

Status LinkAll(const fs::path& from, const fs::path& to) {
  SESHAT_TRY_ASSIGN(std::vector<std::string> names, ListFolder(from));
  for (const std::string& name : names) SESHAT_TRY(LinkFile(from / name, to / name));
  return {};
}

// Calls `visit` with the facts of each file below the folder whose name ends in `suffix`. Files
// come and go meanwhile.
template <typename Visitor>
void VisitFiles(const fs::path& folder, const Visitor& visit, std::string_view suffix = "") {
  std::error_code ignored;
  for (fs::recursive_directory_iterator it(folder, ignored), end; !ignored && it != end;
       it.increment(ignored)) {
    if (!it->path().native().ends_with(suffix)) continue;
    struct stat facts{};
    if (::stat(it->path().c_str(), &facts) == 0 && S_ISREG(facts.st_mode)) visit(facts);
  }
}

// A picture of the database in a folder of its own: table files as hard links, and the manifest.
//
// Why not RocksDB's Checkpoint: that copies the live log file at its full, preallocated length
// (wal_file_system.h), with a tail that is being written and that no start of ours would take; and
// it leaves what it links un-synced. This one has no log files: the kv families and the family map
// are flushed first, and the rest of a group is in the raft layer's metadata.
struct Checkpoint {
  std::vector<GroupId> groups;  // ascending
  std::uint64_t size_bytes = 0;
};

using Families = std::vector<std::shared_ptr<const Family>>;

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
    if (!WriteOut(database, *family)) return MakeError(ErrorCode::kIo, "the node is stopping");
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

// Makes `folder`, whose parent is there. What it shows of each group's kv family is one moment
// during the call, and durable in the database too from then on. Reads and writes go on.
// Errors: kResourceExhausted: the disk is full; kIo (the node may be stopping). `folder` may be
//         there, with some files.
// Durability: the files' content is synced at return, their names are not.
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

}  // namespace

RocksSnapshotStore::RocksSnapshotStore(const StorageOptions& options, Database& database,
                                       Gauges gauges)
    : snapshots_dir_(options.data_dir / "snapshots"),
      incoming_dir_(options.data_dir / "incoming"),
      database_(database),
      gauges_(gauges) {}

Result<std::unique_ptr<RocksSnapshotStore>> RocksSnapshotStore::Open(const StorageOptions& options,
                                                                     Database& database,
                                                                     Metrics& metrics,
                                                                     const MetricLabels& labels,
                                                                     OpenReport& report) {
  const Gauges gauges{
      .seconds = metrics.GetHistogram("storage_snapshot_duration_seconds",
                                      "How long it took to take a snapshot, or to keep one.",
                                      labels, {0.01, 0.05, 0.1, 0.5, 1, 5, 10, 60}),
      .size = metrics.GetGauge("storage_snapshot_size_bytes",
                               "Bytes in the files of the newest snapshot.", labels),
      .count = metrics.GetGauge("storage_snapshots", "Snapshots that are kept.", labels),
      .pinned = metrics.GetGauge(
          "storage_snapshot_pinned_bytes",
          "Bytes in files of snapshots that the database does not use any more.", labels),
      .incoming = metrics.GetGauge("storage_incoming_bytes",
                                   "Bytes of state on its way in from other nodes.", labels)};
  std::unique_ptr<RocksSnapshotStore> store(new RocksSnapshotStore(options, database, gauges));
  SESHAT_TRY(MakeFolder(store->snapshots_dir_));
  SESHAT_TRY(MakeFolder(store->incoming_dir_));
  // The last process may have been killed between a rename and its sync.
  SESHAT_TRY(SyncFolder(store->snapshots_dir_));
  SESHAT_TRY(store->RemoveLeftovers());
  SESHAT_TRY(store->FindKept(report));
  return store;
}

Status RocksSnapshotStore::RemoveLeftovers() {
  SESHAT_TRY_ASSIGN(const std::vector<std::string> snapshots, ListFolder(snapshots_dir_));
  for (const std::string& name : snapshots) {
    if (name.ends_with(kPartialSuffix)) SESHAT_TRY(RemoveFolder(snapshots_dir_ / name));
  }
  SESHAT_TRY_ASSIGN(const std::vector<std::string> incoming, ListFolder(incoming_dir_));
  for (const std::string& name : incoming) SESHAT_TRY(RemoveFolder(incoming_dir_ / name));
  return {};
}

Status RocksSnapshotStore::FindKept(OpenReport& report) {
  SESHAT_TRY_ASSIGN(std::vector<KeptFolder> found,
                    ListKeptSnapshots(snapshots_dir_, report.unusable_snapshots));
  for (KeptFolder& kept : found) {
    {
      const MutexLock lock(work_mutex_);
      last_number_ = kept.metadata.number;
    }
    auto folder = std::make_shared<SnapshotFolder>(std::move(kept.path), /*is_kept=*/true);
    Add(std::make_shared<RocksSnapshot>(database_.options(), /*stop=*/nullptr, std::move(folder),
                                        std::move(kept.metadata)));
  }
  return {};
}

fs::path RocksSnapshotStore::NewPartialPath() {
  const MutexLock lock(mutex_);
  return snapshots_dir_ / fmt::format("{}{}", ++folders_made_, kPartialSuffix);
}

Result<std::shared_ptr<Snapshot>> RocksSnapshotStore::Take(UnixMillis now) {
  const MutexLock one_at_a_time(work_mutex_);
  const auto start = std::chrono::steady_clock::now();
  auto folder = std::make_shared<SnapshotFolder>(NewPartialPath());
  SESHAT_TRY_ASSIGN(Checkpoint checkpoint, MakeCheckpoint(database_, folder->path()));
  SESHAT_TRY_ASSIGN(std::uint32_t checksum, ManifestChecksum(folder->path()));
  KeptMetadata metadata{.created_at = now,
                        .size_bytes = checkpoint.size_bytes,
                        .number = 0,
                        .groups = {},
                        .manifest_crc32c = checksum};
  for (const GroupId group : checkpoint.groups) {
    metadata.groups.push_back({.group = group, .metadata = {}});
  }
  gauges_.seconds.Observe(
      std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count());
  return std::make_shared<RocksSnapshot>(database_.options(), &database_.stop(), std::move(folder),
                                         std::move(metadata));
}

Result<std::shared_ptr<const Snapshot>> RocksSnapshotStore::Keep(
    std::shared_ptr<Snapshot> taken, LogIndex index, std::vector<GroupSnapshot> groups) {
  const MutexLock one_at_a_time(work_mutex_);
  const auto start = std::chrono::steady_clock::now();
  SESHAT_CHECK(taken->name().ends_with(kPartialSuffix));  // not kept yet
  SESHAT_CHECK(std::ranges::is_sorted(groups, std::ranges::less_equal(), &GroupSnapshot::group) ||
               groups.size() < 2);
  for (const GroupSnapshot& group : groups) {
    SESHAT_CHECK(
        std::ranges::binary_search(taken->groups(), group.group, {}, &GroupSnapshot::group));
  }
  // No other kind of snapshot is made here.
  const auto& source = static_cast<const RocksSnapshot&>(*taken);
  // A folder of its own: somebody may have the other one open by its name.
  auto folder = std::make_shared<SnapshotFolder>(NewPartialPath());
  KeptMetadata metadata = source.metadata();
  metadata.number = last_number_ + 1;
  metadata.groups = std::move(groups);
  SESHAT_TRY(MakeFolder(folder->path()));
  SESHAT_TRY(LinkAll(source.folder().path(), folder->path()));
  SESHAT_TRY(WriteSnapshotMetadata(folder->path(), metadata));
  SESHAT_TRY(folder->Rename(FreeName(snapshots_dir_, taken->created_at(), index)));
  folder->Keep();
  last_number_ = metadata.number;
  // Damage in a file that only a snapshot has left is no reason for the node to stop; where the
  // database has it too, its own reads find it.
  auto snapshot = std::make_shared<RocksSnapshot>(database_.options(), /*stop=*/nullptr,
                                                  std::move(folder), std::move(metadata));
  Add(snapshot);
  gauges_.seconds.Observe(
      std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count());
  return snapshot;
}

void RocksSnapshotStore::Add(std::shared_ptr<RocksSnapshot> snapshot) {
  gauges_.size.Set(static_cast<double>(snapshot->size_bytes()));
  std::vector<std::shared_ptr<RocksSnapshot>> superseded;  // may remove files: outside the lock
  const MutexLock lock(mutex_);
  kept_.insert(kept_.begin(), std::move(snapshot));
  while (kept_.size() > kKeptMax) {
    kept_.back()->folder().LetGo();
    superseded.push_back(std::move(kept_.back()));
    kept_.pop_back();
  }
  gauges_.count.Set(static_cast<double>(kept_.size()));
}

std::vector<std::shared_ptr<const Snapshot>> RocksSnapshotStore::Kept() const {
  const MutexLock lock(mutex_);
  return {kept_.begin(), kept_.end()};
}

Result<std::unique_ptr<IncomingState>> RocksSnapshotStore::BeginIncoming(GroupId group) {
  SESHAT_CHECK_MSG(database_.Find(group) != nullptr, "state for an unknown group");
  fs::path folder;
  {
    const MutexLock lock(mutex_);
    folder = incoming_dir_ / fmt::format("{}-{}", group.value(), ++folders_made_);
  }
  SESHAT_TRY(MakeFolder(folder));
  return std::make_unique<RocksIncomingState>(database_, group, std::move(folder));
}

TableBytes RocksSnapshotStore::MeasureTables() const {
  std::set<ino_t> seen;
  const auto new_bytes_in = [&](const fs::path& folder) {
    std::uint64_t bytes = 0;
    const auto add = [&](const struct stat& facts) {
      if (seen.insert(facts.st_ino).second) bytes += static_cast<std::uint64_t>(facts.st_size);
    };
    VisitFiles(folder, add, ".sst");
    return bytes;
  };
  TableBytes bytes{.live = new_bytes_in(database_.path())};
  for (const std::shared_ptr<const Snapshot>& snapshot : Kept()) {
    bytes.only_in_snapshots += new_bytes_in(snapshots_dir_ / snapshot->name());
  }
  return bytes;
}

void RocksSnapshotStore::RefreshMetrics() {
  std::set<ino_t> seen;
  VisitFiles(database_.path(), [&](const struct stat& facts) { seen.insert(facts.st_ino); });
  std::uint64_t pinned = 0;
  VisitFiles(snapshots_dir_, [&](const struct stat& facts) {
    if (seen.insert(facts.st_ino).second) pinned += static_cast<std::uint64_t>(facts.st_size);
  });
  gauges_.pinned.Set(static_cast<double>(pinned));
  std::uint64_t incoming = 0;
  VisitFiles(incoming_dir_, [&](const struct stat& facts) {
    incoming += static_cast<std::uint64_t>(facts.st_size);
  });
  gauges_.incoming.Set(static_cast<double>(incoming));
}

}  // namespace seshat
