// Background work that looks after the node's disk.
#pragma once

#include "runtime/disk_guard.h"
#include "seshat/base/ids.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/metrics.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/storage/storage_engine.h"

namespace seshat {

// Measures the free space, passes it to `guard`, and restores the file RESERVE. May block.
void CheckDiskSpace(StorageEngine& engine, DiskGuard& guard, Metrics& metrics, NodeId node);

// Frees the space of deleted data every few seconds, also on an idle node. Compactions remove the
// rows. Kept snapshots still link the old table files, so they are then replaced by newer ones, no
// sooner than `snapshot_interval` after the last snapshot.
// Threads: blocks `executor`. Lifetime: the arguments outlive the executor's last task.
void StartReclaimingSpace(StorageEngine& engine, SnapshotKeeper& snapshots, Executor& executor,
                          const Clock& clock, Duration snapshot_interval);

}  // namespace seshat
