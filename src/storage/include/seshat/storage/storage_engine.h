// The node's one RocksDB and the three ports on it.
//
// It keeps families, log records and rows as bytes; what they mean is the raft layer's and the
// appliers'. The rules it follows, and why, are in docs/design.md#rocksdb.
#pragma once

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/log_store.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/ports/state_store.h"
#include "seshat/storage/storage_options.h"

namespace seshat {

class Database;
class DirectoryLock;
class DiskReserve;
class LogWriter;
class RocksLogStore;
class RocksSnapshotStore;
class RocksStateStore;
class StopSwitch;
class TombstoneCompactor;
class WriteOutThread;

struct DiskSpace {
  std::uint64_t free_bytes = 0;  // for an unprivileged process
  std::uint64_t total_bytes = 0;
};

// Threads: thread-safe, but for Stop and the destructor, which come last and alone.
class StorageEngine {
 public:
  // Errors: kFailedPrecondition when another process has `data_dir` open; kCorruption when a synced
  //         write is damaged or missing, or a row is damaged or from a newer version; kIo. Each
  //         names the file or row. On every error the node must not start.
  // Lifetime: `fatal` and `metrics` outlive the engine. `fatal` may be called from any thread.
  static Result<std::unique_ptr<StorageEngine>> Open(const StorageOptions& options,
                                                     FatalHandler& fatal, Metrics& metrics,
                                                     NodeId node);
  ~StorageEngine();
  StorageEngine(const StorageEngine&) = delete;
  StorageEngine& operator=(const StorageEngine&) = delete;

  LogStore& log();
  StateStore& state();
  SnapshotStore& snapshots();
  const OpenReport& open_report() const { return report_; }

  // The store id on record for `peer`: `store_id` itself the first time (trust on first use).
  // Errors:     kCorruption for a damaged row; kIo (the node is stopping).
  // Durability: synced at return.
  Result<std::string> RememberPeer(NodeId peer, std::string_view store_id);

  // Has groups go on in another cluster, all of them at once, and forgets the store ids of peers.
  // For a directory that no node runs on.
  // Pre:        the groups exist, each once; first_index lies beyond its log; nobody else writes.
  // Errors:     kIo: after a restart all of it is there or nothing.
  // Durability: synced at return.
  Status BeginAnew(const std::vector<NewBeginning>& groups);

  // From now on so much is kept in memory. What is more goes, or is flushed. May take seconds.
  void SetMemory(const StorageMemory& memory);
  // Has idle shards give memory of the row cache back to busy ones. Call it every few seconds.
  void AgeRowCaches();
  // Builds the filters that answer lookups of absent keys from memory. Call it every few seconds,
  // from one thread. It reads a few hundred megabytes at most.
  void MaintainKeyFilters();

  // Asks the file system of `data_dir` and sets `storage_disk_free_bytes`. Errors: kIo.
  Result<DiskSpace> MeasureDisk() const;
  // What a group's applied state takes in files and write buffers. Rows that were overwritten or
  // removed count until they are compacted. 0: there is no such group.
  std::uint64_t StateBytes(GroupId group) const;
  // Frees the room of such rows. Blocks until that is done, or until StopCompacting.
  void CompactState(GroupId group);
  // Ends StorageOptions::compaction_delay_max early. So do a manual compaction and a write delay.
  void StartCompacting();
  // Compacts where many rows were deleted, and merges small log files, if the disk has room.
  // Call it every few seconds, from one thread. Blocks like CompactState.
  void ReclaimSpace(MonotonicTime now);
  // In its place on a nearly full disk: compacts at once, after fewer deletions, and in parts. It
  // writes UnflushedBytes and about `bytes_max` at most. False: it has compacted nothing.
  bool ReclaimUrgently(MonotonicTime now, std::uint64_t bytes_max);
  // Postpones the compactions that could leave less than `kept_bytes` free; nothing: none. Call it
  // every few seconds.
  void LimitCompactions(std::optional<std::uint64_t> kept_bytes);
  // Flushes all memtables, so that the write-ahead log is deleted.
  void ReleaseWal();
  // Of dirty rows and memtables.
  std::uint64_t UnflushedBytes() const;
  // What a snapshot would write now, at most: those bytes and a copy of the manifest.
  std::uint64_t SnapshotBytes() const;
  void StopCompacting();
  // Bytes in table files of the database, and in those that only the kept snapshots still hold.
  TableBytes MeasureTables() const;

  // How long to wait before asking again; 0: the group may write its state now. RocksDB's own write
  // stalls would stop all groups and are off, so whoever applies a log must ask before each batch.
  // Threads: for one group, one thread at a time.
  Duration WriteDelay(GroupId group, MonotonicTime now);

  // A file in `data_dir` that is removed when the disk is too full to start: its size, and a call
  // that makes it unless it is there. For whoever knows that so much can be spared.
  std::uint64_t ReserveBytes() const;
  // Errors: kResourceExhausted; kIo where the file system cannot set space aside.
  Status KeepReserve();

  // Sets the gauges of sizes, on disk and in memory, and of compactions. Walks the folders: call it
  // every few seconds, off the hot paths.
  void RefreshMetrics();

  // Writes and syncs everything queued, runs its callbacks, then closes the queue: a later log
  // write is dropped and never called back. May be called twice.
  void Stop();

 private:
  StorageEngine(const StorageOptions& options, FatalHandler& fatal, Metrics& metrics, NodeId node);
  Status Start();
  Status MakeRoom();
  std::uint64_t SpareBytes() const;
  Status PutPeer(const std::string& key, std::string_view store_id);

  const StorageOptions options_;
  const std::filesystem::path rocksdb_dir_;
  const std::unique_ptr<DiskReserve> reserve_;
  Metrics& metrics_;
  const MetricLabels labels_;
  Gauge& disk_free_;
  Counter& stall_seconds_;
  std::atomic<std::uint64_t> stalled_us_counted_{0};  // in stall_seconds_
  OpenReport report_;
  bool is_open_ = false;

  // In the order of dependence: each uses those above it.
  const std::unique_ptr<StopSwitch> stop_;
  std::unique_ptr<DirectoryLock> lock_;
  std::unique_ptr<Database> database_;
  std::unique_ptr<LogWriter> writer_;
  std::unique_ptr<WriteOutThread> write_out_;
  std::unique_ptr<RocksLogStore> log_;
  std::unique_ptr<RocksStateStore> state_;
  std::unique_ptr<RocksSnapshotStore> snapshots_;
  std::unique_ptr<TombstoneCompactor> compactor_;

  Mutex peers_mutex_;  // two first handshakes of one peer must not both be the first
};

}  // namespace seshat
