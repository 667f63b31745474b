#include "seshat/offline/snapshot_restore.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "directory_rewrite.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/raft/group_audit.h"
#include "seshat/raft/group_registry.h"
#include "seshat/replica/state_audit.h"
#include "seshat/runtime/data_directory.h"
#include "seshat/storage/directory_reader.h"
#include "seshat/storage/snapshot_source.h"
#include "snapshot_inspection.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

std::unexpected<Error> NotEmpty(const fs::path& data_dir, std::string_view what) {
  return MakeError(ErrorCode::kFailedPrecondition,
                   fmt::format("{} holds {}: allowed: a directory that is empty or does not exist",
                               data_dir.string(), what));
}

// Of a directory without IDENTITY: nothing of anybody's, at most what a start leaves before it.
Status CheckUnused(const fs::path& data_dir) {
  SESHAT_TRY(CheckDataDirectory(data_dir));
  std::error_code unknown;
  const fs::path snapshots = data_dir / "snapshots";
  if (fs::exists(snapshots, unknown) && !fs::is_empty(snapshots, unknown)) {
    return NotEmpty(data_dir, "snapshots and no IDENTITY");
  }
  if (!fs::exists(data_dir / "rocksdb", unknown)) return {};
  SESHAT_TRY_ASSIGN(const auto reader, DirectoryReader::Open(data_dir));
  DirectoryFindings findings;
  reader->OpenDatabase(findings);
  if (!findings.damage.empty() || !reader->Groups().empty()) {
    return NotEmpty(data_dir, "data and no IDENTITY");
  }
  return {};
}

// A node's snapshot has each shard as of another moment. So it will do only if shard 1 has all
// keys.
Status ChooseShards(const Snapshot& snapshot, VerifiedSnapshot& verified) {
  const bool is_backup = verified.groups.front().members.voters.empty();
  if (!is_backup) {
    std::erase_if(verified.groups, [](const auto& each) { return each.group > kFirstDataGroup; });
  }
  for (const InspectedSnapshotGroup& each : verified.groups) {
    if (each.group == kSystemGroup) continue;
    SESHAT_TRY_ASSIGN(const std::unique_ptr<StateView> view, snapshot.View(each.group));
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*view));
    verified.shards[each.group] = ServedSlots(each.group, applied);
  }
  // A group that came in from another node while the snapshot was taken is not in it.
  if (!verified.shards.contains(kFirstDataGroup)) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     fmt::format("{} does not hold group 1, which the cluster has: allowed: a "
                                 "snapshot of all groups",
                                 snapshot.name()));
  }
  Status whole = CheckSlots(verified.shards);
  if (whole || is_backup) return whole;
  return MakeError(ErrorCode::kFailedPrecondition,
                   fmt::format("{} is one node's snapshot of a cluster with several shards, so it "
                               "may lack shards and is not of one moment: allowed: a folder that "
                               "`seshat backup` has made",
                               snapshot.name()));
}

Result<MovingGroup> CopyGroup(StorageEngine& engine, const Snapshot& snapshot,
                              const InspectedSnapshotGroup& wanted, UnixMillis now) {
  const std::vector<GroupId> existing = engine.log().Groups();
  if (std::ranges::count(existing, wanted.group) == 0) {
    SESHAT_TRY(engine.log().CreateGroup(wanted.group, InitialSnapshotRow({}, now)));
  }
  SESHAT_TRY_ASSIGN(const auto view, snapshot.View(wanted.group));
  SESHAT_TRY_ASSIGN(auto state, engine.snapshots().BeginIncoming(wanted.group));
  const std::unique_ptr<StateAudit> audit =
      MakeStateAudit(wanted.group == kSystemGroup ? AuditedRows::kSystem : AuditedRows::kData);
  Status added;
  SESHAT_TRY(view->Scan("", kRowsEnd, [&](std::string_view key, std::string_view value) {
    if (key.starts_with(kDecisionRowPrefix) || key == kFenceRowKey) return true;
    audit->Add(key, value);
    added = state->Add(key, value);
    return added.has_value();
  }));
  SESHAT_TRY(added);
  SESHAT_TRY_ASSIGN(const StateFacts facts, audit->Finish());
  // It was found whole a moment ago.
  if (facts != StateFacts{.index = wanted.index,
                          .term = wanted.term,
                          .key_count = wanted.key_count,
                          .digest = wanted.digest}) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("{}: group {}: what was copied is not what was verified",
                                 snapshot.name(), wanted.group.value()));
  }
  SESHAT_TRY(state->Finish());
  SESHAT_TRY_ASSIGN(AppliedState applied, ReadAppliedState(*view));
  // At the moment of a backup each transaction is applied in all of its shards or in none.
  std::erase_if(applied.shard.locks, [](const auto& lock) { return lock.holder != kClockShiftId; });
  applied.shard.decisions.clear();
  applied.shard.orders = {};  // the backup's locks have waited for all parts
  return MovingGroup{
      .group = wanted.group, .applied = applied, .highest = wanted.term, .state = std::move(state)};
}

bool IsUnfinishedRestore(const NodeIdentity& identity) {
  return identity.unfinished == kRestoreCommand || identity.unfinished == kReplayCommand;
}

}  // namespace

bool IsOnlyReserved(const NodeIdentity& identity) {
  return IsUnfinishedRestore(identity) && identity.bootstrap_hash.empty();
}

Status CheckIsMember(const RestoreOptions& options) {
  if (std::ranges::count(options.members, options.node, &FoundingMember::node) == 0) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("node {} is not among the initial members: allowed: one of the "
                                 "ids listed there",
                                 options.node.value()));
  }
  return {};
}

Result<std::optional<NodeIdentity>> CheckRestoreTarget(const fs::path& data_dir,
                                                       std::string_view command) {
  Result<std::optional<NodeIdentity>> identity = ReadIdentity(data_dir);
  if (!identity) return identity;
  if (identity->has_value()) {
    if ((*identity)->unfinished == command || IsOnlyReserved(**identity)) return identity;
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("{} holds the data of node {}: {}restore to another directory",
                    data_dir.string(), (*identity)->node_id.value(),
                    (*identity)->unfinished.empty() ? "start it with `seshat serve`, or " : ""));
  }
  SESHAT_TRY(CheckUnused(data_dir));
  return identity;
}

Status ReserveForRestore(const RestoreOptions& options) {
  SESHAT_TRY(CheckIsMember(options));
  SESHAT_TRY_ASSIGN(const auto found, ReadIdentity(options.data_dir));
  if (found && IsUnfinishedRestore(*found)) return {};
  SESHAT_TRY(CheckRestoreTarget(options.data_dir, kReplayCommand));
  SystemPorts ports;
  const NodeIdentity reserved{.node_id = options.node,
                              .cluster_id = "",
                              .store_id = NewStoreId(ports.rng),
                              .bootstrap_hash = "",
                              .unfinished = std::string(kReplayCommand)};
  SESHAT_TRY(DirectoryRewrite::Begin(options.data_dir, std::nullopt, reserved, ports.Get()));
  return {};
}

std::vector<ClusterMember> MembersOf(const std::vector<FoundingMember>& founders) {
  std::vector<ClusterMember> members;
  for (const FoundingMember& founder : founders) {
    ClusterMember member;
    member.id = founder.node;
    member.internal_address = founder.internal_address.ToString();
    members.push_back(std::move(member));
  }
  return members;
}

Result<VerifiedSnapshot> VerifyForRestore(const SnapshotSource& source) {
  const Snapshot& snapshot = source.snapshot();
  DirectoryFindings findings;
  InspectedSnapshot described = DescribeSnapshot(snapshot, findings);
  source.CheckTables(findings);
  VerifyState(snapshot, findings);
  if (!findings.damage.empty()) return std::unexpected(DamageError(findings.damage));

  VerifiedSnapshot verified;
  verified.groups = std::move(described.groups);
  SESHAT_TRY_ASSIGN(verified.system, snapshot.View(kSystemGroup));
  SESHAT_TRY_ASSIGN(verified.cluster, ReadClusterState(*verified.system));
  SESHAT_TRY(ChooseShards(snapshot, verified));
  return verified;
}

std::string RestoredClusterHash(const RestoreOptions& options, const std::string& former_cluster_id,
                                const std::vector<InspectedSnapshotGroup>& groups) {
  std::string text =
      fmt::format("seshat-restore-2\n{}\n{}\n", options.cluster_name, ToHex(former_cluster_id));
  for (const FoundingMember& member : options.members) {
    text += fmt::format("{}={}\n", member.node.value(), member.internal_address.ToString());
  }
  for (const InspectedSnapshotGroup& group : groups) {
    text += fmt::format("{} {} {} {} {:016x}\n", group.group.value(), group.index.value(),
                        group.term.value(), group.key_count, group.digest);
  }
  if (groups.size() > 2) text += fmt::format("{} replicas\n", options.replicas);
  return Sha256(text);
}

Result<RestoredDirectory> RestoreSnapshotOn(const OfflinePorts& ports,
                                            const RestoreOptions& options,
                                            std::string_view command) {
  SESHAT_TRY(CheckIsMember(options));
  SESHAT_TRY_ASSIGN(const auto source, SnapshotSource::Open(options.snapshot));
  SESHAT_TRY(CheckSnapshotFormat(source->snapshot(), options.snapshot));
  SESHAT_TRY_ASSIGN(const VerifiedSnapshot verified, VerifyForRestore(*source));
  SESHAT_TRY_ASSIGN(const auto target, CheckRestoreTarget(options.data_dir, command));

  const std::string hash =
      RestoredClusterHash(options, verified.cluster.cluster_id, verified.groups);
  const ClusterState cluster =
      RefoundWithShards(verified.cluster, verified.shards, hash.substr(0, kClusterIdBytes),
                        MembersOf(options.members), options.replicas);
  SESHAT_TRY_ASSIGN(DirectoryRewrite rewrite,
                    DirectoryRewrite::Begin(options.data_dir, target,
                                            {.node_id = options.node,
                                             .cluster_id = "",
                                             .store_id = NewStoreId(*ports.rng),
                                             .bootstrap_hash = hash,
                                             .quarantine = "",
                                             .unfinished = std::string(command)},
                                            ports));
  std::vector<MovingGroup> groups;
  std::map<GroupId, std::vector<NodeId>> replicas;
  for (const InspectedSnapshotGroup& wanted : verified.groups) {
    if (wanted.group > kFirstDataGroup) {
      replicas[wanted.group] = cluster.FindShard(wanted.group)->replicas;
      if (!std::ranges::binary_search(replicas[wanted.group], options.node)) continue;
    }
    SESHAT_TRY_ASSIGN(MovingGroup copied, CopyGroup(rewrite.engine(), source->snapshot(), wanted,
                                                    ports.clock->WallNow()));
    groups.push_back(std::move(copied));
  }
  if (rewrite.engine().log().Groups().size() != groups.size()) {
    return NotEmpty(options.data_dir,
                    "groups that an interrupted restore of another snapshot left");
  }
  SESHAT_TRY(rewrite.Finish(cluster, std::move(groups)));
  return RestoredDirectory{.snapshot = source->snapshot().name(),
                           .former_cluster_id = ToHex(verified.cluster.cluster_id),
                           .cluster_id = ToHex(cluster.cluster_id),
                           .groups = verified.groups,
                           .replicas = std::move(replicas)};
}

Result<RestoredDirectory> RestoreSnapshot(const RestoreOptions& options) {
  return RestoreSnapshotOn(SystemPorts().Get(), options);
}

}  // namespace seshat
