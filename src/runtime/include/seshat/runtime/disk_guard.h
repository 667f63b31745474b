// The node's disk space: DiskGuard refuses writes before the disk is full, since a full disk would
// stop the node, and background work measures the space and frees that of deleted data.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/metrics.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/storage/storage_engine.h"

namespace seshat {

// Threads: thread-safe.
class DiskGuard {
 public:
  // Writes need both: `free_bytes_min`, and `free_percent_min` of the whole file system.
  DiskGuard(NodeId node, std::uint64_t free_bytes_min, std::uint64_t free_percent_min)
      : node_(node), free_bytes_min_(free_bytes_min), free_percent_min_(free_percent_min) {}

  // Takes the newest measurement. True when the answer of Refusal changed.
  bool Update(const DiskSpace& space) SESHAT_EXCLUDES(mutex_);

  // Free bytes below which writes are refused.
  std::uint64_t Needed(const DiskSpace& space) const;

  // Errors: kInvalidArgument if writes would be refused even on an empty disk.
  Status CheckAttainable(const DiskSpace& space) const;

  // Whether writes would go on if `bytes` more were in use.
  bool CanSpare(std::uint64_t bytes, const DiskSpace& space) const {
    return space.free_bytes >= Needed(space) + bytes;
  }

  // Why writes that need space are refused, as an error reply says it; empty while they are not.
  // Cheap.
  std::optional<std::string> Refusal() const SESHAT_EXCLUDES(mutex_);

  // How much a compaction may write. `unflushed_bytes` are in memory, and may be written meanwhile.
  std::uint64_t CompactionBudget(const DiskSpace& space, std::uint64_t unflushed_bytes) const;

 private:
  const NodeId node_;
  const std::uint64_t free_bytes_min_;
  const std::uint64_t free_percent_min_;
  std::atomic<bool> is_low_{false};

  mutable Mutex mutex_;
  std::string refusal_ SESHAT_GUARDED_BY(mutex_);
};

// Measures the free space, passes it to `guard`, and restores the file RESERVE. May block.
void CheckDiskSpace(StorageEngine& engine, DiskGuard& guard, Metrics& metrics, NodeId node);

// A snapshot writes out what is in memory, and a write that fails stops the node.
// Errors: kResourceExhausted; kIo.
Status CheckRoomForSnapshot(const StorageEngine& engine, const DiskGuard& guard,
                            std::uint64_t write_buffer_bytes);

// Frees the space of deleted data every few seconds, also on an idle node. Compactions remove the
// rows. Kept snapshots still link the old table files, so they are then replaced by newer ones, no
// sooner than `snapshot_interval` after the last snapshot. While `guard` refuses writes, all of
// this happens at once, and the logs are truncated too. Threads: blocks `executor`. Lifetime: the
// arguments outlive the executor's last task.
void StartReclaimingSpace(StorageEngine& engine, const DiskGuard& guard, SnapshotKeeper& snapshots,
                          Executor& executor, const Clock& clock, Duration snapshot_interval);

}  // namespace seshat
