#include "seshat/operations/backup_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>

#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/rpc/operator_client.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/telemetry/log.h"
#include "seshat/v1/snapshots.pb.h"

namespace seshat {
namespace {

// Clients are served between two attempts.
constexpr RetryPolicy kBackupRetries{.delay = std::chrono::milliseconds(500), .attempts_max = 5};
constexpr Duration kHoldWaitMax = std::chrono::seconds(30);
// All clients wait meanwhile, so a replica that lags is given up soon.
constexpr Duration kPinWaitMax = std::chrono::seconds(1);
constexpr Duration kPinLifetime = std::chrono::minutes(10);
constexpr Duration kExportPinLifetime = std::chrono::minutes(1);
constexpr std::size_t kRowChunkBytes = std::size_t{4} << 20;

// All shards, locked. They are released on every path, also when nobody waits for them any more.
// Threads: owned by one thread at a time.
class ShardHold {
 public:
  ShardHold(std::vector<HeldShard> shards, ReleaseShards release)
      : shards_(std::move(shards)), release_(std::move(release)) {}
  ~ShardHold() {
    if (!is_released_) Release();
  }
  ShardHold(const ShardHold&) = delete;
  ShardHold& operator=(const ShardHold&) = delete;

  static std::future<Result<std::unique_ptr<ShardHold>>> Take(Service& service) {
    std::promise<Result<std::unique_ptr<ShardHold>>> promise;
    auto answer = promise.get_future();
    service.HoldShards([promise = std::move(promise)](Result<std::vector<HeldShard>> shards,
                                                      ReleaseShards release) mutable {
      auto own = std::move(promise);  // so this callback does not keep the hold alive
      if (!shards) return own.set_value(std::unexpected(shards.error()));
      own.set_value(std::make_unique<ShardHold>(*std::move(shards), std::move(release)));
    });
    return answer;
  }

  const std::vector<HeldShard>& shards() const { return shards_; }

  // Gives OK if the locks have held until now.
  std::future<Status> Release() {
    is_released_ = true;
    std::promise<Status> promise;
    std::future<Status> answer = promise.get_future();
    release_([promise = std::move(promise)](Status status) mutable {
      promise.set_value(std::move(status));
    });
    return answer;
  }

 private:
  const std::vector<HeldShard> shards_;
  ReleaseShards release_;
  bool is_released_ = false;
};

}  // namespace

template <typename Value>
Result<Value> BackupRequests::Await(std::future<Result<Value>> answer) const {
  const MonotonicTime end = ports_.clock->Now() + kHoldWaitMax;
  while (!is_stopping_) {
    if (answer.wait_for(std::chrono::milliseconds(100)) == std::future_status::ready) {
      try {
        return answer.get();
      } catch (const std::future_error&) {
        break;  // a service that stops drops its callbacks
      }
    }
    if (ports_.clock->Now() < end) continue;
    return MakeError(ErrorCode::kDeadlineExceeded,
                     "not all shards answered in time: each needs a majority of its replicas");
  }
  return MakeError(ErrorCode::kCancelled, "the node is stopping");
}

Status BackupRequests::Begin(v1::BeginBackupResponse& response) {
  if (is_beginning_.exchange(true)) {
    return MakeError(ErrorCode::kUnavailable, "another backup is beginning on this node");
  }
  Status pinned = PinWithRetries(Purpose::kBackup, response);
  is_beginning_ = false;
  return pinned;
}

Status BackupRequests::BeginExport(v1::BeginBackupResponse& response) {
  return PinWithRetries(Purpose::kExport, response);
}

Result<BackupRequests::Views> BackupRequests::TakeExportViews(std::uint64_t id) {
  const MutexLock lock(mutex_);
  auto pinned = exports_.extract(id);
  if (pinned) return std::move(pinned.mapped().views);
  return MakeError(ErrorCode::kNotFound,
                   fmt::format("node {} no longer has its part of this export", self_.value()));
}

Status BackupRequests::PinWithRetries(Purpose purpose, v1::BeginBackupResponse& response) {
  std::set<NodeId> failed;
  Status pinned;
  Retry retry(kBackupRetries);
  do {
    pinned = PinAtOneMoment(purpose, failed, response);
    Log(LogLevel::kInfo, "node",
        purpose == Purpose::kBackup ? LogText("asked to hold all shards for a backup")
                                    : LogText("asked to hold all shards for an export"),
        {{"held_ms", response.held_ms()},
         {"problem", pinned ? std::string() : pinned.error().message()}});
  } while (!pinned && !is_stopping_ && retry.Wait());
  return pinned;
}

// Else the clients of all other shards would wait for that one, too.
Status BackupRequests::CheckMajorities() const {
  const std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  for (const ShardPlacement& shard : cluster->shards) {
    const auto reached =
        std::ranges::count_if(shard.replicas, [&](NodeId node) { return Reaches(node); });
    if (shard.slots.empty() || 2 * reached > std::ssize(shard.replicas)) continue;
    return MakeError(ErrorCode::kUnavailable, fmt::format("node {} reaches no majority of shard {}",
                                                          self_.value(), shard.group.value()));
  }
  return {};
}

Status BackupRequests::PinAtOneMoment(Purpose purpose, std::set<NodeId>& failed,
                                      v1::BeginBackupResponse& response) {
  response.Clear();
  SESHAT_TRY(CheckMajorities());
  response.set_backup(SystemRng().Next());
  const MonotonicTime start = ports_.clock->Now();
  SESHAT_TRY_ASSIGN(const std::unique_ptr<ShardHold> hold, Await(ShardHold::Take(*ports_.service)));
  response.set_moment_ms(ports_.clock->WallNow().value);
  Status pinned = ChooseReplicas(hold->shards(), failed, response);
  if (pinned) pinned = PinEverywhere(purpose, response, failed);
  SESHAT_TRY(Await(hold->Release()));
  response.set_held_ms(static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(ports_.clock->Now() - start).count()));
  return pinned;
}

Status BackupRequests::ChooseReplicas(const std::vector<HeldShard>& shards,
                                      const std::set<NodeId>& failed,
                                      v1::BeginBackupResponse& response) const {
  const std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  std::map<NodeId, v1::BackupPart> parts;
  // Only its settings are restored, so it may be of any moment.
  parts[self_].add_groups()->set_group_id(kSystemGroup.value());
  for (const HeldShard& shard : shards) {
    const ShardPlacement* const placed = cluster->FindShard(shard.group);
    std::vector<NodeId> nodes = placed == nullptr ? std::vector<NodeId>() : placed->replicas;
    std::erase_if(nodes, [&](NodeId node) { return !Reaches(node); });
    if (nodes.empty()) {
      return MakeError(ErrorCode::kUnavailable,
                       fmt::format("node {} reaches no replica of shard {}", self_.value(),
                                   shard.group.value()));
    }
    // The fewer nodes are asked, the fewer can be slow.
    const NodeId chosen = std::ranges::min(nodes, {}, [&](NodeId node) {
      return std::pair(failed.contains(node), !parts.contains(node));
    });
    v1::PinnedGroup& group = *parts[chosen].add_groups();
    group.set_group_id(shard.group.value());
    group.set_index(shard.index.value());
  }
  for (auto& [node, part] : parts) {
    part.set_node_id(node.value());
    if (const ClusterMember* member = cluster->FindMember(node)) {
      part.set_internal_address(member->internal_address);
    }
    *response.add_parts() = std::move(part);
  }
  return {};
}

Status BackupRequests::PinEverywhere(Purpose purpose, v1::BeginBackupResponse& backup,
                                     std::set<NodeId>& failed) {
  std::map<NodeId, std::future<Result<v1::PinGroupsResponse>>> answers;
  for (const v1::BackupPart& part : backup.parts()) {
    answers[NodeId(part.node_id())] = std::async(std::launch::async, [&, this] {
      v1::PinGroupsRequest request;
      request.set_backup(backup.backup());
      request.set_is_for_export(purpose == Purpose::kExport);
      *request.mutable_groups() = part.groups();
      if (NodeId(part.node_id()) == self_) return Pin(request);
      return OperatorClient(part.internal_address(), ports_.cluster_secret, ports_.tls)
          .PinGroups(request);
    });
  }
  Status all;
  bool has_field_ttls = false;
  for (auto& [node, answer] : answers) {
    const Result<v1::PinGroupsResponse> pinned = answer.get();
    has_field_ttls = has_field_ttls || (pinned && pinned->has_field_ttls());
    if (pinned) continue;
    failed.insert(node);
    all = std::unexpected(pinned.error());
  }
  backup.set_has_field_ttls(has_field_ttls);
  return all;
}

Result<std::unique_ptr<StateView>> BackupRequests::AwaitView(GroupId group, LogIndex index,
                                                             Retry& poll) const {
  do {
    SESHAT_TRY_ASSIGN(std::unique_ptr<StateView> view, ports_.state->View(group));
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*view));
    if (applied.index >= index) return view;
  } while (poll.Wait());
  return MakeError(ErrorCode::kDeadlineExceeded,
                   fmt::format("node {} lags behind in shard {}", self_.value(), group.value()));
}

Result<v1::PinGroupsResponse> BackupRequests::Pin(const v1::PinGroupsRequest& request) {
  Retry poll({.delay = std::chrono::milliseconds(1), .timeout = kPinWaitMax});
  Views views;  // the former ones go with it, outside of the lock
  v1::PinGroupsResponse response;
  for (const v1::PinnedGroup& wanted : request.groups()) {
    const GroupId group(wanted.group_id());
    SESHAT_TRY_ASSIGN(views[group], AwaitView(group, LogIndex(wanted.index()), poll));
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*views[group]));
    for (const DatabaseState& database : applied.databases) {
      if (database.volatile_hash_count > 0) response.set_has_field_ttls(true);
    }
  }
  const MutexLock lock(mutex_);
  if (request.is_for_export()) {
    exports_.try_emplace(request.backup(), ExportViews{std::move(views), ports_.clock->Now()});
    return response;
  }
  if (views.empty() && backup_ != request.backup()) return response;
  backup_ = request.backup();
  views_.swap(views);
  used_at_ = ports_.clock->Now();
  if (views_.empty()) return response;
  transfer_ = {.started_at = used_at_, .read_at = used_at_};
  for (const auto& [group, view] : views_) transfer_.groups[group] = {};
  return response;
}

Status BackupRequests::Read(const v1::ReadRowsRequest& request, v1::ReadRowsResponse& response) {
  std::shared_ptr<const StateView> view;
  {
    const MutexLock lock(mutex_);
    const auto found = views_.find(GroupId(request.group_id()));
    if (backup_ != request.backup() || found == views_.end()) {
      return MakeError(ErrorCode::kNotFound,
                       fmt::format("node {} has this backup no more: it was restarted, or another "
                                   "backup has begun, or nobody read for 10 minutes",
                                   self_.value()));
    }
    view = found->second;
    used_at_ = ports_.clock->Now();
  }
  if (request.from_key() >= kRowsEnd) return {};
  std::size_t bytes = 0;
  const auto add_row = [&](std::string_view key, std::string_view value) {
    v1::BackupRow& row = *response.add_rows();
    row.set_key(std::string(key));
    row.set_value(std::string(value));
    bytes += key.size() + value.size();
    return bytes < kRowChunkBytes;
  };
  SESHAT_TRY(view->Scan(request.from_key(), kRowsEnd, add_row));
  CountSent(request, response, bytes);
  return {};
}

void BackupRequests::CountSent(const v1::ReadRowsRequest& request,
                               const v1::ReadRowsResponse& response, std::size_t bytes) {
  const GroupId id(request.group_id());
  const auto keys = std::ranges::count_if(response.rows(), [&](const v1::BackupRow& row) {
    return id != kSystemGroup && !row.key().empty() && KindOf(row.key()) == RowKind::kValue;
  });
  const MutexLock lock(mutex_);
  const auto found = transfer_.groups.find(id);
  if (backup_ != request.backup() || found == transfer_.groups.end()) return;
  BackupTransfer::Group& group = found->second;
  if (request.from_key() < group.next_key) return;
  group.keys += static_cast<std::uint64_t>(keys);
  group.is_complete = response.rows().empty();
  if (!group.is_complete) group.next_key = response.rows().rbegin()->key() + '\0';
  transfer_.bytes += bytes;
  transfer_.read_at = ports_.clock->Now();
}

std::optional<BackupTransfer> BackupRequests::LatestTransfer() const {
  const MutexLock lock(mutex_);
  if (transfer_.groups.empty()) return std::nullopt;
  BackupTransfer transfer = transfer_;
  transfer.is_open = !views_.empty();
  return transfer;
}

void BackupRequests::ForgetReaders() {
  std::vector<Views> dropped;  // outside of the lock
  const MutexLock lock(mutex_);
  const MonotonicTime now = ports_.clock->Now();
  if (now - used_at_ > kPinLifetime) dropped.push_back(std::exchange(views_, {}));
  for (auto pinned = exports_.begin(); pinned != exports_.end();) {
    const auto next = std::next(pinned);
    if (now - pinned->second.pinned_at > kExportPinLifetime)
      dropped.push_back(std::move(exports_.extract(pinned).mapped().views));
    pinned = next;
  }
}

}  // namespace seshat
