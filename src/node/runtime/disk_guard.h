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
  DiskGuard(std::uint64_t free_bytes_min, std::uint64_t free_percent_min)
      : free_bytes_min_(free_bytes_min), free_percent_min_(free_percent_min) {}

  // Takes the newest measurement. True when the answer of Refusal changed.
  bool Update(const DiskSpace& space) SESHAT_EXCLUDES(mutex_);

  // Free bytes below which writes are refused.
  std::uint64_t Needed(const DiskSpace& space) const;

  // Whether writes would go on if `bytes` more were in use.
  bool CanSpare(std::uint64_t bytes, const DiskSpace& space) const {
    return space.free_bytes >= Needed(space) + bytes;
  }

  // Why writes are refused, as an error reply says it; empty while they are not. Cheap.
  std::optional<std::string> Refusal() const SESHAT_EXCLUDES(mutex_);

 private:
  const std::uint64_t free_bytes_min_;
  const std::uint64_t free_percent_min_;
  std::atomic<bool> is_low_{false};

  mutable Mutex mutex_;
  std::string refusal_ SESHAT_GUARDED_BY(mutex_);
};

// Measures the free space, passes it to `guard`, and restores the file RESERVE. May block.
void CheckDiskSpace(StorageEngine& engine, DiskGuard& guard, Metrics& metrics, NodeId node);

// Frees the space of deleted data every few seconds, also on an idle node. Compactions remove the
// rows. Kept snapshots still link the old table files, so they are then replaced by newer ones, no
// sooner than `snapshot_interval` after the last snapshot.
// Threads: blocks `executor`. Lifetime: the arguments outlive the executor's last task.
void StartReclaimingSpace(StorageEngine& engine, SnapshotKeeper& snapshots, Executor& executor,
                          const Clock& clock, Duration snapshot_interval);

}  // namespace seshat
