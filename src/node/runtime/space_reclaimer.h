// SpaceReclaimer: gives the disk space of deleted data back, also on a node that is idle.
//
// Compactions remove deleted rows from the database. The kept snapshots still link the old table
// files, so it then has them replaced by newer ones.
#pragma once

#include <cstdint>

#include "seshat/base/time.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/storage/storage_engine.h"

namespace seshat {

// Threads: owned by `executor`, which it blocks. Lifetime: outlives the executor's last task.
class SpaceReclaimer {
 public:
  // `snapshot_interval`: it takes no snapshot sooner than this after another.
  SpaceReclaimer(StorageEngine& engine, SnapshotKeeper& snapshots, Executor& executor,
                 const Clock& clock, Duration snapshot_interval);

  // Runs every few seconds from now on, until the executor stops.
  void Start();

 private:
  void ReplaceStaleSnapshot();

  StorageEngine& engine_;
  SnapshotKeeper& snapshots_;
  Executor& executor_;
  const Clock& clock_;
  const Duration snapshot_interval_;

  std::uint64_t snapshots_taken_ = 0;
  MonotonicTime last_snapshot_at_;
};

}  // namespace seshat
