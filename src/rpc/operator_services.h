// The services for operators, cluster.proto and snapshots.proto: they ask the node what
// HealthSource and NodeControl have.
//
// What is asked may take minutes, so these are gRPC's synchronous services: each call has a thread
// of its own, which may block. NodeControl lets one of each kind wait and refuses others at once,
// so there are few of them.
#pragma once

#include <atomic>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/admin/health_source.h"
#include "seshat/admin/node_control.h"
#include "seshat/base/cluster_secrets.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/rpc/backup_source.h"
#include "seshat/rpc/export_source.h"
#include "seshat/rpc/inquiry_source.h"
#include "seshat/v1/cluster.grpc.pb.h"
#include "seshat/v1/snapshots.grpc.pb.h"

namespace seshat {

// Lifetime: all outlive the services.
struct OperatorPorts {
  const HealthSource& health;
  NodeControl& control;
  const Clock& clock;
  SharedSecrets cluster_secret;  // empty: only callers on this machine are served
  const SnapshotStore& snapshots;
  std::filesystem::path snapshots_dir;  // has a folder for each that is kept, by its name
  BackupSource* backups = nullptr;      // null: the node has no part in backups
  ExportSource* exports = nullptr;      // likewise
  InquirySource* inquiries = nullptr;   // likewise
  std::function<bool()> is_open_to_all;
  std::string host;                        // on which the server listens
  const std::atomic<std::uint16_t>& port;  // likewise
};

// Why the caller may not use `method`; empty if it may.
std::string RefusalOfCaller(const grpc::ServerContextBase& context, std::string_view method,
                            const OperatorPorts& ports);

// Threads: thread-safe.
std::unique_ptr<grpc::Service> MakeClusterService(const OperatorPorts& ports);

// Threads: thread-safe.
class SnapshotsService final : public v1::Snapshots::Service {
 public:
  explicit SnapshotsService(const OperatorPorts& ports) : ports_(ports) {}

  grpc::Status TakeSnapshot(grpc::ServerContext* context, const v1::TakeSnapshotRequest* request,
                            v1::TakeSnapshotResponse* response) override;
  grpc::Status ReadSnapshot(grpc::ServerContext* context, const v1::ReadSnapshotRequest* request,
                            grpc::ServerWriter<v1::BackupChunk>* writer) override;
  grpc::Status BeginBackup(grpc::ServerContext* context, const v1::BeginBackupRequest* request,
                           v1::BeginBackupResponse* response) override;
  grpc::Status PinGroups(grpc::ServerContext* context, const v1::PinGroupsRequest* request,
                         v1::PinGroupsResponse* response) override;
  grpc::Status ReadRows(grpc::ServerContext* context, const v1::ReadRowsRequest* request,
                        v1::ReadRowsResponse* response) override;
  grpc::Status Export(grpc::ServerContext* context, const v1::ExportRequest* request,
                      grpc::ServerWriter<v1::ExportChunk>* writer) override;
  grpc::Status ReadExportPart(grpc::ServerContext* context, const v1::ExportPartRequest* request,
                              grpc::ServerWriter<v1::ExportChunk>* writer) override;
  // Call it now and then: lets go of a snapshot whose reader has not come back.
  void ForgetReaders() SESHAT_EXCLUDES(mutex_);

 private:
  template <typename Step>
  grpc::Status ServeBackup(grpc::ServerContext& context, std::string_view method, Step step);
  template <typename Write>
  grpc::Status ServeExport(grpc::ServerContext& context, std::string_view method,
                           grpc::ServerWriter<v1::ExportChunk>& writer, Write write);
  std::shared_ptr<const Snapshot> Find(const std::string& name) SESHAT_EXCLUDES(mutex_);

  const OperatorPorts ports_;
  Mutex mutex_;
  // The one that was read last, and when: it stays although newer ones have superseded it.
  std::shared_ptr<const Snapshot> last_read_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime last_read_at_ SESHAT_GUARDED_BY(mutex_);
  std::atomic<int> readers_{0};
  std::atomic<int> export_readers_{0};  // apart, so that exports cannot starve a backup
};

}  // namespace seshat
