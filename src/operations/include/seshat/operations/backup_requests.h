// BackupRequests: a running node's part in a backup. It has views of all shards pinned at one
// moment, and hands out the rows of those that are pinned here. Who writes them down:
// cluster_backup.h. Source: docs/design.md#backups.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/cluster_secrets.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/state_store.h"
#include "seshat/rpc/backup_source.h"
#include "seshat/runtime/retry.h"
#include "seshat/service/service.h"
#include "seshat/transport/tcp_transport.h"

namespace seshat {

// Lifetime: all of it outlives the requests.
struct BackupRequestPorts {
  const Clock* clock = nullptr;
  const StateStore* state = nullptr;
  const ClusterStateSource* cluster = nullptr;
  Service* service = nullptr;
  const TcpTransport* transport = nullptr;
  SharedSecrets cluster_secret = {};
  std::shared_ptr<const TlsContext> tls = {};
};

// How much of its part of a backup a node has sent.
struct BackupTransfer {
  struct Group {
    std::uint64_t keys = 0;
    bool is_complete = false;
    std::string next_key = {};  // a read before it is a retry
  };

  std::map<GroupId, Group> groups = {};
  std::uint64_t bytes = 0;
  MonotonicTime started_at = {};
  MonotonicTime read_at = {};
  bool is_open = false;  // the views are still pinned
};

// Threads: thread-safe; blocks.
class BackupRequests final : public BackupSource {
 public:
  BackupRequests(NodeId self, BackupRequestPorts ports) : self_(self), ports_(std::move(ports)) {}

  using Views = std::map<GroupId, std::shared_ptr<const StateView>>;

  Status Begin(v1::BeginBackupResponse& response) override;
  // Likewise, but a backup that is in progress keeps its views. Each node's views are dropped
  // unless TakeExportViews gets them within a minute.
  Status BeginExport(v1::BeginBackupResponse& response);
  // Errors: kNotFound.
  Result<Views> TakeExportViews(std::uint64_t id) SESHAT_EXCLUDES(mutex_);
  // Views keep disk space, so a node has those of one backup: the last one.
  Result<v1::PinGroupsResponse> Pin(const v1::PinGroupsRequest& request) override
      SESHAT_EXCLUDES(mutex_);
  Status Read(const v1::ReadRowsRequest& request, v1::ReadRowsResponse& response) override
      SESHAT_EXCLUDES(mutex_);
  void ForgetReaders() override SESHAT_EXCLUDES(mutex_);

  // Of the latest backup in which this node had a part.
  std::optional<BackupTransfer> LatestTransfer() const SESHAT_EXCLUDES(mutex_);

  // Nobody waits for shards any more, now or later.
  void Stop() { is_stopping_ = true; }

 private:
  enum class Purpose { kBackup, kExport };

  struct ExportViews {
    Views views = {};
    MonotonicTime pinned_at = {};
  };

  bool Reaches(NodeId node) const { return node == self_ || ports_.transport->Connected(node); }
  Status CheckMajorities() const;
  Status PinWithRetries(Purpose purpose, v1::BeginBackupResponse& response);
  // One attempt. Nodes in `failed` are avoided, and those that fail are added.
  Status PinAtOneMoment(Purpose purpose, std::set<NodeId>& failed,
                        v1::BeginBackupResponse& response);
  Status ChooseReplicas(const std::vector<HeldShard>& shards, const std::set<NodeId>& failed,
                        v1::BeginBackupResponse& response) const;
  Status PinEverywhere(Purpose purpose, v1::BeginBackupResponse& backup, std::set<NodeId>& failed);
  Result<std::unique_ptr<StateView>> AwaitView(GroupId group, LogIndex index, Retry& poll) const;
  void CountSent(const v1::ReadRowsRequest& request, const v1::ReadRowsResponse& response,
                 std::size_t bytes) SESHAT_EXCLUDES(mutex_);
  template <typename Value>
  Result<Value> Await(std::future<Result<Value>> answer) const;

  const NodeId self_;
  const BackupRequestPorts ports_;
  std::atomic<bool> is_beginning_{false};
  std::atomic<bool> is_stopping_{false};

  mutable Mutex mutex_;
  std::uint64_t backup_ SESHAT_GUARDED_BY(mutex_) = 0;
  Views views_ SESHAT_GUARDED_BY(mutex_);
  BackupTransfer transfer_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime used_at_ SESHAT_GUARDED_BY(mutex_);
  std::map<std::uint64_t, ExportViews> exports_ SESHAT_GUARDED_BY(mutex_);  // by id
};

}  // namespace seshat
