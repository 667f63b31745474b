// ExportRequests: a running node's part in an export. The node that is asked pins all shards as for
// a backup, and joins the records that each node writes of its views into one RDB file.
// Source: docs/design.md#backups.
#pragma once

#include <atomic>
#include <utility>

#include "seshat/base/ids.h"
#include "seshat/clients/service_options.h"
#include "seshat/operations/backup_requests.h"
#include "seshat/rpc/export_source.h"
#include "seshat/rpc/operator_client.h"

namespace seshat {

// Threads: thread-safe; blocks. Lifetime: `backups` outlives it.
class ExportRequests final : public ExportSource {
 public:
  // `peers` has the credentials for other nodes; its address is not used.
  ExportRequests(NodeId self, BackupRequests& backups, OperatorClient peers)
      : self_(self), backups_(backups), peers_(std::move(peers)) {}

  Status Export(const v1::ExportRequest& request, const ExportSink& sink) override;
  Status ReadPart(const v1::ExportPartRequest& request, const ExportSink& sink) override;
  // For SYNC. It gives up on a client that takes nothing for a minute.
  Status ExportToClient(const ClientExport& client);

  // Exports in progress end at their next chunk.
  void Stop() { is_stopping_ = true; }

 private:
  Status JoinParts(const v1::BeginBackupResponse& pinned, const v1::ExportRequest& options,
                   const ExportSink& sink);
  Status CheckNotStopping() const;

  const NodeId self_;
  BackupRequests& backups_;
  const OperatorClient peers_;
  std::atomic<bool> is_stopping_{false};
};

}  // namespace seshat
