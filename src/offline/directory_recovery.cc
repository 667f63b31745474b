#include "seshat/offline/directory_recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "directory_rewrite.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/try.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/offline/directory_inspection.h"
#include "seshat/raft/group_beginning.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/runtime/data_directory.h"
#include "seshat/storage/directory_reader.h"
#include "seshat/storage/scratch_directory.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

std::unexpected<Error> Refuse(const fs::path& data_dir, std::string_view why) {
  return MakeError(ErrorCode::kFailedPrecondition, fmt::format("{}: {}", data_dir.string(), why));
}

// Pre: its groups were found sound.
Result<ClusterState> ReadCluster(const fs::path& data_dir) {
  SESHAT_TRY_ASSIGN(const auto reader, DirectoryReader::Open(data_dir));
  DirectoryFindings findings;
  const bool is_open = reader->OpenDatabase(findings);
  const std::vector<GroupGenerations> groups = reader->Groups();
  if (!is_open || std::ranges::count(groups, kSystemGroup, &GroupGenerations::group) == 0) {
    return ClusterState();
  }
  return ReadClusterState(*reader->View(kSystemGroup));
}

bool IsAlone(const DirectoryInspection& inspection, const ClusterState& cluster) {
  const std::vector<NodeId> self{inspection.identity->node};
  return cluster.members.size() == 1 && cluster.members.front().id == self.front() &&
         std::ranges::all_of(inspection.groups, [&](const InspectedGroup& group) {
           return group.members.voters == self && group.members.voters_outgoing.empty();
         });
}

Status CheckRecoverable(const fs::path& data_dir, const DirectoryInspection& inspection,
                        const ClusterState& cluster) {
  if (!inspection.damage.empty()) return std::unexpected(DamageError(inspection.damage));
  if (!cluster.IsBootstrapped()) {
    return Refuse(data_dir,
                  "its cluster was not founded yet as far as this node knows, so it holds no data: "
                  "allowed: a new cluster on empty directories");
  }
  for (const ShardPlacement& shard : cluster.shards) {
    if (shard.slots.empty() && shard.group != kFirstDataGroup) continue;
    if (std::ranges::count(inspection.groups, shard.group, &InspectedGroup::group) > 0) continue;
    return Refuse(data_dir, fmt::format("it holds no replica of group {}, so its keys would be "
                                        "lost: allowed: the directory of a node that has one "
                                        "of each shard; else restore what `seshat backup` has made",
                                        shard.group.value()));
  }
  if (inspection.identity->unfinished.empty() && IsAlone(inspection, cluster)) {
    return Refuse(data_dir, fmt::format("node {} is the only member of its cluster: there is "
                                        "nothing to recover, start it",
                                        inspection.identity->node.value()));
  }
  return {};
}

RecoveryPlan PlanOf(const DirectoryInspection& inspection, const ClusterState& cluster) {
  RecoveryPlan plan{
      .node = inspection.identity->node,
      .cluster_id = ToHex(cluster.cluster_id),
      .is_resumed = !inspection.identity->unfinished.empty(),
      .members = {},
      .groups = {},
      .has_several_shards = cluster.shards.size() > 1 || inspection.groups.size() > 2};
  for (const ClusterMember& member : cluster.members) {
    plan.members.push_back({.node = member.id, .internal_address = member.internal_address});
  }
  for (const InspectedGroup& group : inspection.groups) {
    plan.groups.push_back({.group = group.group,
                           .key_count = group.key_count,
                           .applied = group.applied,
                           .commit = std::max(group.commit, group.applied),
                           .last = group.last,
                           .last_term = group.last_term,
                           .term = group.term});
  }
  return plan;
}

// A directory once all its logs are applied.
struct ReplayedGroups {
  ClusterState cluster;
  std::vector<MovingGroup> groups;
  SlotsByShard shards;
};

// Applies the group's whole log, and adds the result to `all`.
Status Replay(StorageEngine& engine, GroupId group, StateMachine& machine, ReplayedGroups& all) {
  SESHAT_TRY_ASSIGN(const Term highest, ReplayLog(group, engine.log(), machine));
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(engine.state(), group));
  all.groups.push_back(
      {.group = group, .applied = applied, .highest = std::max(highest, applied.term)});
  if (group != kSystemGroup) all.shards[group] = ServedSlots(group, applied);
  return {};
}

Result<ReplayedGroups> ReplayAll(const fs::path& data_dir, StorageEngine& engine) {
  ReplayedGroups all;
  ClusterStateSource source;
  SESHAT_TRY_ASSIGN(const auto system,
                    SystemStateMachine::Open(engine.state(), source, [](const StateVerdict&) {}));
  SESHAT_TRY(Replay(engine, kSystemGroup, *system, all));
  all.cluster = *source.GetAtAnyLevel();
  for (const GroupId group : engine.log().Groups()) {
    if (group == kSystemGroup) continue;
    SESHAT_TRY_ASSIGN(
        const auto machine,
        DataStateMachine::Open(engine.state(), {.group = group, .limits = all.cluster.limits}));
    SESHAT_TRY(Replay(engine, group, *machine, all));
  }
  if (const Status whole = CheckSlots(all.shards); !whole) {
    return Refuse(data_dir,
                  fmt::format("{}, as it has missed a part of a move: allowed: the directory "
                              "of another node; else restore what `seshat backup` has made",
                              whole.error().message()));
  }
  // Other locks and the decisions stay: leaders finish them as after any crash.
  for (MovingGroup& each : all.groups) {
    std::erase_if(each.applied.shard.locks,
                  [&](const auto& lock) { return !all.shards.contains(lock.holder.home); });
  }
  return all;
}

// Which slots the shards have shows only when their logs are applied, and that cannot be undone.
Status ReplayOnACopy(const OfflinePorts& ports, const fs::path& data_dir) {
  SESHAT_TRY_ASSIGN(const auto scratch, ScratchDirectory::Make(data_dir / "recovery.partial"));
  SESHAT_TRY(scratch->CopyDatabase(data_dir));
  SESHAT_TRY_ASSIGN(const auto engine, StorageEngine::Open({.data_dir = scratch->data_dir()},
                                                           *ports.fatal, *ports.metrics, kNoNode));
  SESHAT_TRY(ReplayAll(data_dir, *engine));
  return {};
}

// As it goes on alone, with the addresses that it had.
ClusterMember Survivor(const ClusterState& former, const NodeIdentity& identity) {
  ClusterMember survivor;
  survivor.id = identity.node_id;
  survivor.store_id = identity.store_id;
  const ClusterMember* const known = former.FindMember(identity.node_id);
  if (known == nullptr) return survivor;
  survivor.client_address = known->client_address;
  survivor.internal_address = known->internal_address;
  survivor.admin_address = known->admin_address;
  survivor.feature_level_max = known->feature_level_max;
  return survivor;
}

}  // namespace

Result<RecoveryPlan> PlanRecovery(const fs::path& data_dir) {
  SESHAT_TRY_ASSIGN(
      const DirectoryInspection inspection,
      InspectDirectory({.data_dir = data_dir, .resumed = std::string(kRecoverCommand)}));
  SESHAT_TRY_ASSIGN(const ClusterState cluster, ReadCluster(data_dir));
  SESHAT_TRY(CheckRecoverable(data_dir, inspection, cluster));
  return PlanOf(inspection, cluster);
}

Result<RecoveredDirectory> RecoverDirectoryOn(const OfflinePorts& ports, const fs::path& data_dir) {
  SESHAT_TRY_ASSIGN(const auto on_disk, ReadIdentity(data_dir));
  SESHAT_TRY_ASSIGN(const RecoveryPlan plan, PlanRecovery(data_dir));
  if (plan.has_several_shards) SESHAT_TRY(ReplayOnACopy(ports, data_dir));
  NodeIdentity marked = *on_disk;  // a plan needs one
  marked.store_id = NewStoreId(*ports.rng);
  // Nobody who still has the former list of founding members may found a cluster with this node.
  marked.bootstrap_hash = RandomBytes(*ports.rng, marked.bootstrap_hash.size());
  marked.unfinished = kRecoverCommand;
  SESHAT_TRY_ASSIGN(DirectoryRewrite rewrite,
                    DirectoryRewrite::Begin(data_dir, on_disk, marked, ports));

  SESHAT_TRY_ASSIGN(ReplayedGroups former, ReplayAll(data_dir, rewrite.engine()));
  RecoveredDirectory recovered;
  for (const MovingGroup& group : former.groups) {
    recovered.groups.push_back({.group = group.group,
                                .key_count = group.applied.KeyCount(),
                                .applied = group.applied.index,
                                .commit = group.applied.index,
                                .last = group.applied.index,
                                .last_term = group.applied.term,
                                .term = group.highest});
  }
  const ClusterState cluster =
      RefoundWithShards(former.cluster, former.shards, NewClusterId(*ports.rng),
                        {Survivor(former.cluster, marked)}, /*replicas=*/1);
  SESHAT_TRY(rewrite.Finish(cluster, std::move(former.groups)));
  recovered.cluster_id = ToHex(cluster.cluster_id);
  return recovered;
}

Result<RecoveredDirectory> RecoverDirectory(const fs::path& data_dir) {
  return RecoverDirectoryOn(SystemPorts().Get(), data_dir);
}

}  // namespace seshat
