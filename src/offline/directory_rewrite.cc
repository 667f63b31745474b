#include "directory_rewrite.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/raft/group_beginning.h"

namespace seshat {
namespace {

NewBeginning BeginningOf(MovingGroup group, const ClusterState& cluster, UnixMillis now) {
  Configuration members;
  // The system group has the voters of shard 1.
  const ShardPlacement& placed = *cluster.FindShard(std::max(group.group, kFirstDataGroup));
  members.voters = placed.replicas;
  members.learners = placed.learners;
  GroupBeginning beginning = BeginBehind(group.applied.index, group.highest, members, now);
  NewBeginning written{.group = group.group,
                       .state = std::move(group.state),
                       .rows = {},
                       .first_index = beginning.FirstIndex(),
                       .snapshot_row = std::move(beginning.snapshot_row),
                       .state_row = std::move(beginning.state_row)};
  if (group.group == kSystemGroup) written.rows = ClusterRows(cluster);
  if (!group.keeps_moves) {
    group.applied.shard.importing = {};
    group.applied.shard.last_move = 0;
    group.applied.shard.canceled_move = 0;
    group.applied.clock_correction = 0;
  }
  group.applied.is_restored = group.group != kSystemGroup;
  group.applied.index = beginning.index;
  group.applied.term = beginning.term;
  written.rows.push_back(
      {.key = std::string(kAppliedRowKey), .value = EncodeAppliedState(group.applied)});
  return written;
}

}  // namespace

Status CheckSlots(const SlotsByShard& shards) {
  SlotSet served;
  for (const auto& [group, slots] : shards) {
    if (served.Overlaps(slots)) {
      return MakeError(ErrorCode::kFailedPrecondition,
                       fmt::format("slots {} are in shard {} and in another one",
                                   served.Intersection(slots).ToString(), group.value()));
    }
    served.Add(slots);
  }
  if (served.IsAll()) return {};
  return MakeError(ErrorCode::kFailedPrecondition, fmt::format("slots {} are in none of its shards",
                                                               served.Complement().ToString()));
}

ClusterState RefoundWithShards(ClusterState former, const SlotsByShard& shards,
                               std::string cluster_id, std::vector<ClusterMember> members,
                               std::size_t replicas) {
  former.shards.clear();
  for (const auto& [group, slots] : shards) {
    former.shards.push_back({.group = group, .slots = slots, .replicas = {}});
  }
  return RefoundedClusterState(former, std::move(cluster_id), std::move(members), replicas);
}

DirectoryRewrite::DirectoryRewrite(std::filesystem::path data_dir, NodeIdentity marked,
                                   const OfflinePorts& ports, std::unique_ptr<StorageEngine> engine)
    : data_dir_(std::move(data_dir)),
      marked_(std::move(marked)),
      ports_(ports),
      engine_(std::move(engine)) {}

Result<DirectoryRewrite> DirectoryRewrite::Begin(const std::filesystem::path& data_dir,
                                                 const std::optional<NodeIdentity>& expected,
                                                 NodeIdentity marked, const OfflinePorts& ports) {
  SESHAT_CHECK(!marked.unfinished.empty());
  StorageOptions options;
  options.data_dir = data_dir;
  options.env = ports.env;
  options.memory = ports.memory;
  SESHAT_TRY_ASSIGN(auto engine,
                    StorageEngine::Open(options, *ports.fatal, *ports.metrics, marked.node_id));
  // From here on no node can have the directory: what was read before must still be so.
  SESHAT_TRY_ASSIGN(const auto on_disk, ReadIdentity(data_dir));
  if (on_disk != expected) {
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("{} was changed by somebody else meanwhile", (data_dir / "IDENTITY").string()));
  }
  SESHAT_TRY(WriteIdentity(data_dir, marked));
  return DirectoryRewrite(data_dir, std::move(marked), ports, std::move(engine));
}

Status DirectoryRewrite::Finish(const ClusterState& cluster, std::vector<MovingGroup> groups) {
  std::vector<NewBeginning> beginnings;
  for (MovingGroup& group : groups) {
    beginnings.push_back(BeginningOf(std::move(group), cluster, ports_.clock->WallNow()));
  }
  SESHAT_TRY(engine_->BeginAnew(beginnings));
  NodeIdentity identity = marked_;
  identity.cluster_id = cluster.cluster_id;
  identity.unfinished.clear();
  return WriteIdentity(data_dir_, identity);
}

Error DamageError(const std::vector<std::string>& damage) {
  return Error(ErrorCode::kCorruption, fmt::format("{}", fmt::join(damage, "\n")));
}

}  // namespace seshat
