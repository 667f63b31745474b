// A replay has no system group. That group is created before any shard departs from the archive's
// history, so a directory that has it cannot be resumed, and is emptied.
#include "replay_directory.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <thread>
#include <utility>

#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/clients/memory_limit.h"
#include "seshat/raft/group_registry.h"
#include "seshat/runtime/data_directory.h"

namespace seshat {

std::string ReplayOriginHash(const std::string& source_id) {
  return Sha256("seshat-replay-1\n" + source_id);
}

void PacedProgress::Show(const std::string& text) {
  const MonotonicTime now = SystemClock().Now();
  if (now - shown_at_ < std::chrono::seconds(1)) return;
  shown_at_ = now;
  output_.progress(text);
}

Result<std::unique_ptr<ReplayDirectory>> ReplayDirectory::Open(const std::filesystem::path& path,
                                                               NodeId node,
                                                               const ArchiveSource& source,
                                                               const RestoreOutput& output) {
  SESHAT_TRY_ASSIGN(const auto found, CheckRestoreTarget(path, kReplayCommand));
  const std::string origin = ReplayOriginHash(source.cluster);
  if (found && !IsOnlyReserved(*found) && found->bootstrap_hash != origin) {
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("{} holds an unfinished restore of another cluster: delete it", path.string()));
  }
  std::unique_ptr<ReplayDirectory> directory(new ReplayDirectory(source, output));
  OfflinePorts ports = directory->ports_.Get();
  const std::size_t share = std::clamp<std::size_t>(MemoryLimit() / 16, 8 << 20, 256 << 20);
  ports.memory = {
      .block_cache_bytes = share, .row_cache_bytes = share, .write_buffer_bytes = share};
  const NodeIdentity marked{.node_id = node,
                            .cluster_id = "",
                            .store_id = NewStoreId(*ports.rng),
                            .bootstrap_hash = origin,
                            .unfinished = std::string(kReplayCommand)};
  SESHAT_TRY_ASSIGN(directory->rewrite_, DirectoryRewrite::Begin(path, found, marked, ports));
  const std::vector<GroupId> groups = directory->engine().log().Groups();
  if (std::ranges::count(groups, kSystemGroup) > 0) {
    SESHAT_TRY(directory->KeepOnly({}));
  } else if (!groups.empty()) {
    output.notice(fmt::format("Resuming the replay in {}.", path.string()));
  }
  return directory;
}

Status ReplayDirectory::Replay(const RestorableCut& cut, const std::vector<GroupId>& shards) {
  SESHAT_TRY(KeepOnly(shards));
  const std::string time = MomentText(source_.catalog, cut.time);
  const auto on_step = [&](GroupId shard, std::uint64_t done_bytes, std::uint64_t total_bytes) {
    if (total_bytes >> 20 > 0) {
      progress_.Show(
          fmt::format("replaying to {}: {} of {} MiB", time, done_bytes >> 20, total_bytes >> 20));
    }
    MaintainStorage(shard);
  };
  return ReplayToCut(source_.catalog, cut, shards,
                     {.state = &engine().state(),
                      .install = std::bind_front(&ReplayDirectory::Install, this),
                      .on_step = on_step});
}

Status ReplayDirectory::ReplayAll(const RestorableCut& cut) {
  std::vector<GroupId> shards;
  for (const auto& [shard, position] : cut.positions) shards.push_back(shard);
  return Replay(cut, shards);
}

Status ReplayDirectory::ReadKeys(const RestorableCut& cut,
                                 const std::function<Status(const StateStore&)>& read) {
  std::vector<GroupId> unchanged;
  for (const auto& [shard, position] : cut.positions) {
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(engine().state(), shard));
    if (applied.shard.locks.empty() && applied.shard.parts.empty()) unchanged.push_back(shard);
  }
  if (unchanged.size() == cut.positions.size()) return read(engine().state());
  SESHAT_TRY(CreateGroup(kSystemGroup));
  SESHAT_TRY(FinishTransactions(cut, engine().state()));
  SESHAT_TRY(read(engine().state()));
  return KeepOnly(unchanged);
}

Status ReplayDirectory::Finish(const ClusterState& cluster) {
  std::vector<MovingGroup> groups{
      {.group = kSystemGroup, .applied = {.feature_level = cluster.feature_level}, .highest = {}}};
  for (const GroupId shard : engine().log().Groups()) {
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(engine().state(), shard));
    groups.push_back(
        {.group = shard, .applied = applied, .highest = applied.term, .keeps_moves = true});
  }
  SESHAT_TRY(CreateGroup(kSystemGroup));
  return rewrite_->Finish(cluster, std::move(groups));
}

Status ReplayDirectory::CreateGroup(GroupId group) {
  return engine().log().CreateGroup(group, InitialSnapshotRow({}, ports_.clock.WallNow()));
}

Status ReplayDirectory::KeepOnly(const std::vector<GroupId>& kept) {
  std::vector<GroupId> groups = engine().log().Groups();
  std::ranges::reverse(groups);  // the system group goes last
  for (const GroupId group : groups) {
    if (std::ranges::count(kept, group) == 0) SESHAT_TRY(engine().log().DropGroup(group, ""));
  }
  return {};
}

Status ReplayDirectory::Install(GroupId shard, LogIndex index, const BaseRows& rows) {
  if (std::ranges::count(engine().log().Groups(), shard) > 0) {
    SESHAT_TRY(engine().log().DropGroup(shard, ""));
  }
  SESHAT_TRY(CreateGroup(shard));
  SESHAT_TRY_ASSIGN(const std::shared_ptr<IncomingState> state,
                    engine().snapshots().BeginIncoming(shard));
  SESHAT_TRY(rows(std::bind_front(&IncomingState::Add, state.get())));
  SESHAT_TRY(state->Finish());
  return engine().BeginAnew({{.group = shard, .state = state, .first_index = index.Next()}});
}

// What a node does in the background. A standby runs for months.
void ReplayDirectory::MaintainStorage(GroupId shard) {
  for (Duration delay; (delay = engine().WriteDelay(shard, ports_.clock.Now())) > Duration(0);) {
    std::this_thread::sleep_for(delay);
  }
  if (ports_.clock.Now() - maintained_at_ < std::chrono::seconds(5)) return;
  engine().AgeRowCaches();
  engine().ReclaimSpace(ports_.clock.Now());
  maintained_at_ = ports_.clock.Now();
}

}  // namespace seshat
