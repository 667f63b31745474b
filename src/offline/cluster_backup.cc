#include "seshat/offline/cluster_backup.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "directory_rewrite.h"
#include "seshat/base/try.h"
#include "seshat/raft/group_beginning.h"
#include "seshat/raft/group_registry.h"
#include "seshat/replica/state_audit.h"
#include "seshat/rpc/operator_client.h"
#include "seshat/runtime/retry.h"
#include "seshat/storage/scratch_directory.h"
#include "seshat/storage/storage_engine.h"
#include "seshat/v1/snapshots.pb.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

// For a node that does not answer.
constexpr RetryPolicy kReadRetries{.delay = std::chrono::seconds(1),
                                   .timeout = std::chrono::seconds(60)};
constexpr std::chrono::seconds kReminderInterval{60};

// Fetches the pinned groups into an engine of its own. At its end the nodes let go of them.
// Threads: owned by its user.
class BackupCopy {
 public:
  BackupCopy(const OperatorClient& asked, const v1::BeginBackupResponse& backup,
             StorageEngine& engine)
      : asked_(asked), backup_(backup), engine_(engine) {}
  ~BackupCopy() {
    v1::PinGroupsRequest none;
    none.set_backup(backup_.backup());
    for (const v1::BackupPart& part : backup_.parts()) {
      [[maybe_unused]] const auto answer = asked_.At(part.internal_address()).PinGroups(none);
    }
  }
  BackupCopy(const BackupCopy&) = delete;
  BackupCopy& operator=(const BackupCopy&) = delete;

  Result<std::shared_ptr<const Snapshot>> Run(const BackupProgress& progress) {
    std::size_t count = 0;
    for (const v1::BackupPart& part : backup_.parts()) {
      count += static_cast<std::size_t>(part.groups_size());
    }
    for (const v1::BackupPart& part : backup_.parts()) {
      for (const v1::PinnedGroup& group : part.groups()) {
        progress(groups_.size(), count);
        SESHAT_TRY(Copy(asked_.At(part.internal_address()), GroupId(group.group_id())));
      }
    }
    // What a restore would refuse must not pass for a backup.
    SESHAT_TRY(CheckSlots(slots_));
    std::ranges::sort(groups_, {}, &GroupSnapshot::group);
    SESHAT_TRY_ASSIGN(std::shared_ptr<Snapshot> taken, engine_.snapshots().Take(moment()));
    return engine_.snapshots().Keep(std::move(taken), LogIndex(), groups_);
  }

 private:
  UnixMillis moment() const { return {backup_.moment_ms()}; }

  Status Copy(const OperatorClient& node, GroupId group) {
    SESHAT_TRY(engine_.log().CreateGroup(group, InitialSnapshotRow({}, moment())));
    SESHAT_TRY_ASSIGN(const std::shared_ptr<IncomingState> state,
                      engine_.snapshots().BeginIncoming(group));
    const std::unique_ptr<StateAudit> audit =
        MakeStateAudit(group == kSystemGroup ? AuditedRows::kSystem : AuditedRows::kData);
    v1::ReadRowsRequest request;
    request.set_backup(backup_.backup());
    request.set_group_id(group.value());
    while (true) {
      SESHAT_TRY_ASSIGN(const v1::ReadRowsResponse chunk, Fetch(node, request));
      if (chunk.rows().empty()) break;
      for (const v1::BackupRow& row : chunk.rows()) {
        audit->Add(row.key(), row.value());
        SESHAT_TRY(state->Add(row.key(), row.value()));
      }
      request.set_from_key(chunk.rows().rbegin()->key() + '\0');
    }
    SESHAT_TRY_ASSIGN(const StateFacts facts, audit->Finish());
    SESHAT_TRY(state->Finish());
    SESHAT_TRY(
        engine_.BeginAnew({{.group = group, .state = state, .first_index = facts.index.Next()}}));
    groups_.push_back({.group = group, .metadata = BackupMetadata(facts, moment())});
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(engine_.state(), group));
    if (group != kSystemGroup) slots_[group] = ServedSlots(group, applied);
    return {};
  }

  Result<v1::ReadRowsResponse> Fetch(const OperatorClient& node,
                                     const v1::ReadRowsRequest& request) {
    Retry retry(kReadRetries);
    if (std::chrono::steady_clock::now() - reminded_at_ > kReminderInterval) Remind();
    while (true) {
      Result<v1::ReadRowsResponse> chunk = node.ReadRows(request);
      if (chunk || chunk.error().code() != ErrorCode::kUnavailable || !retry.Wait()) return chunk;
    }
  }

  // Nodes are read in turn. A read of nothing makes those that wait keep their views.
  void Remind() {
    v1::ReadRowsRequest nothing;
    nothing.set_backup(backup_.backup());
    nothing.set_from_key(std::string(kRowsEnd));
    for (const v1::BackupPart& part : backup_.parts()) {
      if (part.groups().empty()) continue;
      nothing.set_group_id(part.groups(0).group_id());
      [[maybe_unused]] const auto answer = asked_.At(part.internal_address()).ReadRows(nothing);
    }
    reminded_at_ = std::chrono::steady_clock::now();
  }

  const OperatorClient& asked_;
  const v1::BeginBackupResponse& backup_;
  StorageEngine& engine_;
  std::vector<GroupSnapshot> groups_;
  SlotsByShard slots_;
  std::chrono::steady_clock::time_point reminded_at_ = std::chrono::steady_clock::now();
};

}  // namespace

Result<ClusterBackup> BackUpCluster(const OperatorClient& node, const fs::path& to,
                                    const BackupProgress& progress) {
  SystemPorts ports;
  SESHAT_TRY_ASSIGN(const auto scratch, ScratchDirectory::Make(to / "backup.partial"));
  SESHAT_TRY_ASSIGN(const auto engine, StorageEngine::Open({.data_dir = scratch->data_dir()},
                                                           ports.fatal, ports.metrics, kNoNode));
  SESHAT_TRY_ASSIGN(const v1::BeginBackupResponse backup, node.BeginBackup());
  SESHAT_TRY_ASSIGN(const auto snapshot, BackupCopy(node, backup, *engine).Run(progress));
  const fs::path folder =
      to / fmt::format("backup-{:%Y%m%d-%H%M%S}-{:03}", fmt::gmtime(backup.moment_ms() / 1000),
                       backup.moment_ms() % 1000);
  SESHAT_TRY(scratch->MoveSnapshot(snapshot->name(), folder));
  return ClusterBackup{.folder = folder,
                       .shards = snapshot->groups().size() - 1,
                       .size_bytes = snapshot->size_bytes(),
                       .held_ms = backup.held_ms()};
}

}  // namespace seshat
