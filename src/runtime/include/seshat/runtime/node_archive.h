// NodeArchive: the store, the threads and the disk budget of a node that has an archive.
#pragma once

#include <cstdint>
#include <memory>

#include "seshat/archive/archiver.h"
#include "seshat/archive/cut_collector.h"
#include "seshat/base/archive_settings.h"
#include "seshat/raft/log_retention.h"
#include "seshat/runtime/disk_guard.h"
#include "seshat/runtime/real_ports.h"

namespace seshat {

class GroupHost;

// Lifetime: all of it stays until the archive and the groups have stopped.
struct NodeArchivePorts {
  StorageEngine* engine = nullptr;
  const DiskGuard* disk = nullptr;
  Transport* transport = nullptr;
  GroupHost* groups = nullptr;
  const ClusterStateSource* cluster = nullptr;
  const ShardHost* service = nullptr;
  Metrics* metrics = nullptr;
};

// Threads: started and stopped by one thread; its parts are thread-safe.
class NodeArchive {
 public:
  // Null if no archive is set. It does not touch the store. Errors: those of OpenObjectStore.
  static Result<std::unique_ptr<NodeArchive>> Open(const ArchiveSettings& settings,
                                                   const Clock& clock);
  NodeArchive(const ArchiveSettings& settings, const Clock& clock,
              std::shared_ptr<ObjectStore> store);

  void Start(NodeId self, const NodeArchivePorts& ports);
  // First waits a few seconds for the archive to get the writes so far.
  void Stop();

  LogRetention& retention() { return retention_; }
  // Pre: started.
  Archiver& archiver() const { return *archiver_; }
  CutCollector& cuts() const { return *cuts_; }

 private:
  void AwaitUploads();
  void FitBudgetToDisk(const StorageEngine& engine, const DiskGuard& disk);

  const ArchiveSettings settings_;
  const Clock& clock_;
  const std::shared_ptr<ObjectStore> store_;
  LogRetention retention_;
  ThreadExecutor executor_{"archive", clock_};
  ThreadExecutor log_worker_{"archive-logs", clock_};
  ThreadExecutor base_worker_{"archive-bases", clock_, ThreadPriority::kBackground};
  std::shared_ptr<Archiver> archiver_;
  std::shared_ptr<CutCollector> cuts_;
};

}  // namespace seshat
