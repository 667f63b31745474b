#include "seshat/offline/migration.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

#include "directory_rewrite.h"
#include "format1_conversion.h"
#include "seshat/base/try.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/raft/group_beginning.h"
#include "seshat/raft/group_registry.h"
#include "seshat/replica/state_audit.h"
#include "seshat/runtime/data_directory.h"
#include "seshat/storage/scratch_directory.h"
#include "seshat/storage/snapshot_source.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kMigrateCommand = "seshat migrate";
constexpr std::string_view kMigrationBackup = "migration-backup";

std::unexpected<Error> CannotMigrate(const fs::path& path, std::string_view why) {
  return MakeError(ErrorCode::kFailedPrecondition, fmt::format("{} {}", path.string(), why));
}

bool IsOnDisk(const fs::path& path) {
  std::error_code unknown;
  return fs::exists(path, unknown);
}

fs::path ScratchFolderOf(const fs::path& backup) {
  return backup.string() + ".partial";
}

// A backup in the making, in a scratch folder beside its final place.
// Threads: owned by its user.
class MigrationBackup {
 public:
  Status Begin(const fs::path& folder) {
    folder_ = folder;
    SESHAT_TRY_ASSIGN(scratch_, ScratchDirectory::Make(ScratchFolderOf(folder)));
    const StorageMemory memory{.block_cache_bytes = kCacheBytes,
                               .row_cache_bytes = kCacheBytes,
                               .write_buffer_bytes = 4 * kCacheBytes};
    SESHAT_TRY_ASSIGN(engine_,
                      StorageEngine::Open({.data_dir = scratch_->data_dir(), .memory = memory},
                                          ports_.fatal, ports_.metrics, kNoNode));
    for (const GroupId group : {kSystemGroup, kFirstDataGroup}) {
      SESHAT_TRY(engine_->log().CreateGroup(group, InitialSnapshotRow({}, ports_.clock.WallNow())));
    }
    return {};
  }

  StateStore& state() { return engine_->state(); }

  // Checks the converted rows and makes them durable, still in the scratch folder.
  Status Seal() {
    const UnixMillis now = ports_.clock.WallNow();
    SESHAT_TRY_ASSIGN(std::shared_ptr<Snapshot> taken, engine_->snapshots().Take(now));
    std::vector<GroupSnapshot> groups;
    for (const GroupId group : {kSystemGroup, kFirstDataGroup}) {
      SESHAT_TRY_ASSIGN(const auto rows, state().View(group));
      const AuditedRows kind = group == kSystemGroup ? AuditedRows::kSystem : AuditedRows::kData;
      SESHAT_TRY_ASSIGN(const StateFacts facts, AuditView(kind, *rows));
      groups.push_back({.group = group, .metadata = BackupMetadata(facts, now)});
    }
    SESHAT_TRY_ASSIGN(const auto kept,
                      engine_->snapshots().Keep(std::move(taken), LogIndex(), std::move(groups)));
    name_ = kept->name();
    return {};
  }

  Status Publish() const { return scratch_->MoveSnapshot(name_, folder_); }

 private:
  static constexpr std::size_t kCacheBytes = std::size_t{16} << 20;

  SystemPorts ports_;
  fs::path folder_;
  std::string name_;
  std::unique_ptr<ScratchDirectory> scratch_;
  std::unique_ptr<StorageEngine> engine_;
};

struct GivenDirectory {
  fs::path path;
  NodeIdentity identity = {};
  std::unique_ptr<DirectoryReader> lock = {};  // keeps a node from starting
  Format1Log system = {};
  Format1Log data = {};

  bool IsMarked() const { return identity.unfinished == kMigrateCommand; }
};

Result<std::vector<GivenDirectory>> LockDirectories(const std::vector<fs::path>& paths) {
  std::vector<GivenDirectory> directories;
  for (const fs::path& path : paths) {
    GivenDirectory given{.path = path};
    SESHAT_TRY_ASSIGN(given.lock, DirectoryReader::Open(path));
    SESHAT_TRY_ASSIGN(const std::optional<NodeIdentity> identity, ReadIdentity(path));
    if (!identity) return CannotMigrate(path, "has no file IDENTITY; leave it out");
    given.identity = *identity;
    if (!identity->quarantine.empty()) return CannotMigrate(path, "is in quarantine; leave it out");
    if (!identity->unfinished.empty() && !given.IsMarked()) {
      return CannotMigrate(path, fmt::format("was left unfinished by `{}`; run that again first, "
                                             "with the release that began it",
                                             identity->unfinished));
    }
    for (const GivenDirectory& other : directories) {
      if (other.identity.node_id != identity->node_id) continue;
      return CannotMigrate(path, fmt::format("and {} both belong to node {}", other.path.string(),
                                             identity->node_id.value()));
    }
    directories.push_back(std::move(given));
  }
  return directories;
}

// A reader holds the write-ahead log in memory, so callers keep only one open at a time.
Result<std::unique_ptr<DirectoryReader>> OpenForMigration(const fs::path& path) {
  SESHAT_TRY_ASSIGN(std::unique_ptr<DirectoryReader> reader, DirectoryReader::Open(path));
  DirectoryFindings findings;
  reader->CheckLogFiles(findings);
  reader->OpenDatabase(findings);
  if (!findings.damage.empty()) return std::unexpected(DamageError(findings.damage));
  if (reader->Groups().size() < 2) return CannotMigrate(path, "holds no data; leave it out");
  return reader;
}

Status ReadLogs(GivenDirectory& given) {
  SESHAT_TRY_ASSIGN(const auto reader, OpenForMigration(given.path));
  if (!HasFormat1(*reader->View(kSystemGroup))) {
    return CannotMigrate(given.path, "does not have data format 1, and needs no migration");
  }
  for (const GroupId group : {kSystemGroup, kFirstDataGroup}) {
    const Result<Format1Log> log = ReadFormat1Log(*reader, group);
    if (!log) return std::unexpected(Error(log.error()).WithContext(given.path.string()));
    (group == kSystemGroup ? given.system : given.data) = *log;
  }
  return {};
}

// The condition under which `latest` would win an election, and so has every committed entry.
Status CheckMajority(const std::vector<GivenDirectory>& directories, const GivenDirectory& latest) {
  const Configuration& configuration = latest.data.configuration;
  if (configuration.IsJoint()) {
    return CannotMigrate(latest.path,
                         "stopped during a membership change; run the cluster with release "
                         "9e89103 until the change has finished");
  }
  for (const GivenDirectory& given : directories) {
    if (given.identity.cluster_id != latest.identity.cluster_id) {
      return CannotMigrate(
          given.path, fmt::format("and {} belong to different clusters", latest.path.string()));
    }
    if (!configuration.IsVoter(given.identity.node_id)) {
      return CannotMigrate(given.path, "belongs to a node that is not a voter; leave it out");
    }
  }
  const std::size_t majority = configuration.voters.size() / 2 + 1;
  if (directories.size() >= majority) return {};
  return CannotMigrate(
      latest.path,
      fmt::format("belongs to a cluster of {} nodes, and may lack acknowledged writes. Give a "
                  "--data-dir for at least {} of them; copy the directories to one machine first. "
                  "If a majority is lost, run `seshat recover` of release 9e89103, then migrate.",
                  configuration.voters.size(), majority));
}

// Afterwards the members of the backup are those of the new cluster.
Status KeepVoters(const ClusterState& former, const GivenDirectory& latest, StateStore& target) {
  std::vector<ClusterMember> voters;
  for (const NodeId node : latest.data.configuration.voters) {
    const ClusterMember* const member = former.FindMember(node);
    if (member == nullptr || !ParseEndpoint(member->internal_address)) {
      return CannotMigrate(latest.path,
                           fmt::format("lacks the address of node {}; run the cluster with release "
                                       "9e89103 until all nodes are ready",
                                       node.value()));
    }
    voters.push_back(*member);
  }
  StateBatch batch;
  batch.ops = ClusterRows(RefoundedClusterState(former, former.cluster_id, std::move(voters)));
  target.Write(kSystemGroup, std::move(batch));
  return {};
}

Result<ClusterState> ConvertLatestSystemGroup(const std::vector<GivenDirectory>& directories,
                                              StateStore& target) {
  const auto latest = std::ranges::max_element(
      directories, {}, [](const GivenDirectory& each) { return each.system.last; });
  SESHAT_TRY_ASSIGN(const auto reader, OpenForMigration(latest->path));
  return ConvertSystemGroup(*reader->View(kSystemGroup), reader.get(), target);
}

// Every directory is marked before the backup appears. From then on the former cluster cannot
// form a majority, so the backup cannot become stale.
Status ConvertToBackup(std::vector<GivenDirectory>& directories, const fs::path& folder) {
  for (GivenDirectory& given : directories) SESHAT_TRY(ReadLogs(given));
  const GivenDirectory& latest = *std::ranges::max_element(
      directories, {}, [](const GivenDirectory& each) { return each.data.last; });
  SESHAT_TRY(CheckMajority(directories, latest));

  MigrationBackup backup;
  SESHAT_TRY(backup.Begin(folder));
  SESHAT_TRY_ASSIGN(const ClusterState cluster,
                    ConvertLatestSystemGroup(directories, backup.state()));
  SESHAT_TRY(KeepVoters(cluster, latest, backup.state()));
  SESHAT_TRY_ASSIGN(const auto reader, OpenForMigration(latest.path));
  SESHAT_TRY(ConvertDataGroup(*reader->View(kFirstDataGroup), reader.get(), cluster.limits,
                              backup.state()));
  SESHAT_TRY(backup.Seal());
  for (GivenDirectory& given : directories) {
    given.identity.unfinished = kMigrateCommand;
    SESHAT_TRY(WriteIdentity(given.path, given.identity));
  }
  return backup.Publish();
}

struct BackupContents {
  ClusterState cluster;
  std::uint64_t key_count = 0;
};

Result<BackupContents> ReadBackup(const fs::path& folder) {
  SESHAT_TRY_ASSIGN(const auto source, SnapshotSource::Open(folder));
  SESHAT_TRY_ASSIGN(const auto system, source->snapshot().View(kSystemGroup));
  SESHAT_TRY_ASSIGN(const auto data, source->snapshot().View(kFirstDataGroup));
  SESHAT_TRY_ASSIGN(ClusterState cluster, ReadClusterState(*system));
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*data));
  return BackupContents{.cluster = std::move(cluster), .key_count = applied.KeyCount()};
}

// A directory that is not marked must be converted already: the backup may lack its writes.
Status CheckBelongsToBackup(const GivenDirectory& given, const fs::path& backup,
                            const std::string& former_cluster_id) {
  const std::string& cluster_id = given.identity.cluster_id;
  if (given.IsMarked()) {
    // A restore that was interrupted leaves the id empty.
    if (cluster_id.empty() || cluster_id == former_cluster_id) return {};
  } else {
    SESHAT_TRY_ASSIGN(const auto reader, OpenForMigration(given.path));
    if (!HasFormat1(*reader->View(kSystemGroup))) return {};
  }
  return CannotMigrate(given.path,
                       fmt::format("was not part of the migration that wrote {}. Leave it out, and "
                                   "give its node a new directory with `seshat snapshot restore`.",
                                   backup.string()));
}

Status RestoreInPlace(const GivenDirectory& given, const MigrationReport& report) {
  // A node would offer its snapshots to followers. The restore syncs the folder.
  const fs::path snapshots = given.path / "snapshots";
  std::error_code failure;
  if (IsOnDisk(snapshots) && !fs::is_empty(snapshots, failure)) {
    fs::rename(snapshots, given.path / "snapshots-format-1", failure);
  }
  if (failure) {
    return MakeError(ErrorCode::kIo,
                     fmt::format("cannot move {}: {}", snapshots.string(), failure.message()));
  }
  SESHAT_TRY(RestoreSnapshotOn(SystemPorts().Get(),
                               {.snapshot = report.backup,
                                .data_dir = given.path,
                                .node = given.identity.node_id,
                                .members = report.members,
                                .cluster_name = ""},
                               kMigrateCommand));
  return {};
}

}  // namespace

Result<MigrationReport> MigrateDirectories(const std::vector<fs::path>& data_dirs) {
  if (data_dirs.empty()) return MakeError(ErrorCode::kInvalidArgument, "no data directory given");
  SESHAT_TRY_ASSIGN(std::vector<GivenDirectory> directories, LockDirectories(data_dirs));
  const auto holder = std::ranges::find_if(
      data_dirs, [](const fs::path& path) { return IsOnDisk(path / kMigrationBackup); });
  const bool is_resumed = holder != data_dirs.end();
  MigrationReport report{.backup = (is_resumed ? *holder : data_dirs.front()) / kMigrationBackup};
  if (is_resumed) {
    // Removes the scratch folder that an interrupted run may have left.
    SESHAT_TRY(ScratchDirectory::Make(ScratchFolderOf(report.backup)));
  } else {
    SESHAT_TRY(ConvertToBackup(directories, report.backup));
  }

  SESHAT_TRY_ASSIGN(const BackupContents contents, ReadBackup(report.backup));
  report.key_count = contents.key_count;
  for (const ClusterMember& member : contents.cluster.members) {
    SESHAT_TRY_ASSIGN(const Endpoint address, ParseEndpoint(member.internal_address));
    report.members.push_back({.node = member.id, .internal_address = address});
    const auto is_member = [&](const auto& each) { return each.identity.node_id == member.id; };
    if (std::ranges::none_of(directories, is_member)) report.missing.push_back(member.id);
  }
  for (const GivenDirectory& given : directories) {
    SESHAT_TRY(CheckBelongsToBackup(given, report.backup, contents.cluster.cluster_id));
  }
  for (GivenDirectory& given : directories) {
    given.lock.reset();
    if (given.IsMarked()) SESHAT_TRY(RestoreInPlace(given, report));
  }
  return report;
}

Result<MigrationReport> MigrateSnapshot(const fs::path& snapshot, const fs::path& to) {
  std::error_code unknown;
  fs::path folder = fs::absolute(to, unknown).lexically_normal();
  if (!folder.has_filename()) folder = folder.parent_path();
  if (IsOnDisk(folder)) return CannotMigrate(to, "exists; give --to a new folder");
  SESHAT_TRY_ASSIGN(const auto source, SnapshotSource::Open(snapshot));
  DirectoryFindings findings;
  source->CheckTables(findings);
  if (!findings.damage.empty()) return std::unexpected(DamageError(findings.damage));
  SESHAT_TRY_ASSIGN(const auto system, source->snapshot().View(kSystemGroup));
  if (!HasFormat1(*system)) {
    return CannotMigrate(snapshot, "does not have data format 1, and needs no migration");
  }
  SESHAT_TRY_ASSIGN(const auto data, source->snapshot().View(kFirstDataGroup));

  MigrationBackup backup;
  SESHAT_TRY(backup.Begin(folder));
  SESHAT_TRY_ASSIGN(const ClusterState cluster,
                    ConvertSystemGroup(*system, nullptr, backup.state()));
  SESHAT_TRY(ConvertDataGroup(*data, nullptr, cluster.limits, backup.state()));
  SESHAT_TRY(backup.Seal());
  SESHAT_TRY(backup.Publish());
  SESHAT_TRY_ASSIGN(const BackupContents contents, ReadBackup(folder));
  return MigrationReport{.backup = folder, .key_count = contents.key_count};
}

}  // namespace seshat
