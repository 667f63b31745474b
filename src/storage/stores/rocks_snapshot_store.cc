#include "stores/rocks_snapshot_store.h"

#include <fmt/chrono.h>
#include <fmt/core.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <set>
#include <string>
#include <system_error>
#include <utility>

#include "files/posix_file.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "stores/checkpoint.h"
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
