#include "runtime/disk_guard.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "seshat/ports/periodic_task.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

constexpr Duration kReclaimInterval = std::chrono::seconds(3);

// Snapshots are stale if they alone hold 16 MiB, and a quarter of the database's size.
bool HasStaleSnapshots(const TableBytes& tables) {
  return tables.only_in_snapshots >= std::max<std::uint64_t>(16 << 20, tables.live / 4);
}

}  // namespace

std::uint64_t DiskGuard::Needed(const DiskSpace& space) const {
  return std::max(free_bytes_min_, space.total_bytes / 100 * free_percent_min_);
}

bool DiskGuard::Update(const DiskSpace& space) {
  const std::uint64_t needed = Needed(space);
  const bool is_low = space.free_bytes < needed;
  {
    const MutexLock lock(mutex_);
    refusal_ = fmt::format(
        "disk almost full: {} MiB free, writes need {} MiB (limits.free_disk_bytes_min, "
        "limits.free_disk_percent_min)",
        space.free_bytes >> 20, needed >> 20);
  }
  return is_low_.exchange(is_low, std::memory_order_acq_rel) != is_low;
}

std::optional<std::string> DiskGuard::Refusal() const {
  if (!is_low_.load(std::memory_order_acquire)) return std::nullopt;
  const MutexLock lock(mutex_);
  return refusal_;
}

void CheckDiskSpace(StorageEngine& engine, DiskGuard& guard, Metrics& metrics, NodeId node) {
  const Result<DiskSpace> space = engine.MeasureDisk();
  if (!space) {
    Log(LogLevel::kWarn, "storage", "cannot measure the free space",
        {{"why", space.error().message()}});
    return;
  }
  metrics
      .GetGauge("storage_disk_free_min_bytes", "With less free space writes are refused.",
                {{"node_id", std::to_string(node.value())}})
      .Set(static_cast<double>(guard.Needed(*space)));
  // Best effort: without the reserve a start on a full disk has to wait for room.
  if (guard.CanSpare(engine.ReserveBytes(), *space)) {
    [[maybe_unused]] const Status kept = engine.KeepReserve();
  }
  if (!guard.Update(*space)) return;
  if (const std::optional<std::string> refusal = guard.Refusal()) {
    Log(LogLevel::kError, "storage", "writes are refused: " + *refusal);
  } else {
    Log(LogLevel::kInfo, "storage", "writes are accepted again");
  }
}

void StartReclaimingSpace(StorageEngine& engine, SnapshotKeeper& snapshots, Executor& executor,
                          const Clock& clock, Duration snapshot_interval) {
  auto step = [&engine, &snapshots, &clock, snapshot_interval, taken = std::uint64_t{0},
               taken_at = clock.Now()]() mutable {
    engine.ReclaimSpace(clock.Now());
    const MonotonicTime now = clock.Now();
    const SnapshotKeeperStatus status = snapshots.status();
    if (std::exchange(taken, status.taken) != status.taken) taken_at = now;
    const bool may_take = !status.is_taking && now - taken_at >= snapshot_interval;
    if (may_take && HasStaleSnapshots(engine.MeasureTables())) {
      taken_at = now;
      snapshots.TakeNow([](const Status&) {});  // the keeper logs a failure
    }
    return true;
  };
  RunPeriodically(executor, clock, kReclaimInterval, step);
}

}  // namespace seshat
