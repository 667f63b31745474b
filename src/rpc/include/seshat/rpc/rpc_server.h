// RpcServer: the gRPC services of a node, for programs and operators. Nodes use them among
// themselves for backups and exports only (docs/design.md#peer-connections).
//
//   seshat.v1.KeyValue        proto/seshat/v1/key_value.proto
//   seshat.v1.Cluster         proto/seshat/v1/cluster.proto
//   seshat.v1.Snapshots       proto/seshat/v1/snapshots.proto
//   grpc.health.v1.Health     serving exactly while /ready says so
//   grpc.reflection           so that grpcurl and its like know all of these
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/admin/health_source.h"
#include "seshat/admin/node_control.h"
#include "seshat/base/cluster_secrets.h"
#include "seshat/base/error.h"
#include "seshat/base/size_limits.h"
#include "seshat/ports/auditor.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/resp/connection.h"
#include "seshat/rpc/backup_source.h"
#include "seshat/rpc/export_source.h"
#include "seshat/rpc/inquiry_source.h"

namespace seshat {

class TlsContext;

struct RpcServerOptions {
  std::string address;  // "host:port"; port 0: any free one
  std::size_t request_bytes_max =
      kDefaultRequestBytesMax;                 // a larger one is refused with RESOURCE_EXHAUSTED
  SharedSecrets cluster_secret = {};           // which operators prove; empty: there is none
  std::filesystem::path snapshots_dir = {};    // has a folder for each that the node keeps
  std::shared_ptr<const TlsContext> tls = {};  // null: plain text
};

// Lifetime: all outlive the server; `executor` until it has run what was posted to it.
struct RpcServerPorts {
  RequestHandlerFactory& node;  // each call is a client of it
  Executor& executor;           // where those clients live
  const Clock& clock;
  const HealthSource& health;  // asked once a second, on `executor`, and by operators
  NodeControl& control;        // what operators ask for; called on threads that may block
  const SnapshotStore& snapshots;
  BackupSource* backups = nullptr;                        // null: the node has no part in backups
  ExportSource* exports = nullptr;                        // likewise
  InquirySource* inquiries = nullptr;                     // likewise
  Auditor* auditor = nullptr;                             // null: nothing is audited
  bool (*is_setting_name)(const std::string&) = nullptr;  // for the audit of a failed call
  // Whether any local client may do everything, so that operators need not be the node's user.
  std::function<bool()> is_open_to_all = [] { return false; };
};

// Threads: thread-safe. gRPC brings its own threads.
class RpcServer {
 public:
  // Listens and serves until stopped.
  // Errors: kIo: `address` cannot be listened on.
  static Result<std::unique_ptr<RpcServer>> Start(const RpcServerOptions& options,
                                                  const RpcServerPorts& ports);
  // Stops.
  ~RpcServer();
  RpcServer(const RpcServer&) = delete;
  RpcServer& operator=(const RpcServer&) = delete;

  std::uint16_t port() const;  // the one really bound

  // Takes no more calls, gives those in flight so long, and ends the rest. May be called twice.
  // Pre: not from `executor`, which must still run.
  void Stop(Duration drain_max);

 private:
  class Impl;
  explicit RpcServer(std::shared_ptr<Impl> impl);

  std::shared_ptr<Impl> impl_;
};

// Where gRPC's own complaints go, of all servers in this process. They are rare.
void SetRpcLog(void (*log)(std::string_view text));

}  // namespace seshat
