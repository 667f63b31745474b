#include "seshat/runtime/disk_guard.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

constexpr Duration kReclaimInterval = std::chrono::seconds(3);
// On a nearly full disk, snapshots are replaced if they alone hold this much.
constexpr std::uint64_t kUrgentPinnedBytes = 1 << 20;
// A follower's log keeps growing on a nearly full disk, and so does a leader's by removals.
constexpr Duration kUrgentTruncationInterval = std::chrono::seconds(30);
// What compactions leave for the manifest that a snapshot copies, and for the logs meanwhile.
constexpr std::uint64_t kSnapshotMarginBytes = 16 << 20;
// A snapshot itself requires less, because a compaction that began earlier may use that margin.
constexpr std::uint64_t kSnapshotMarginBytesMin = 1 << 20;

// Snapshots are stale if they alone hold 16 MiB, and a quarter of the database's size.
bool HasStaleSnapshots(const TableBytes& tables) {
  return tables.only_in_snapshots >= std::max<std::uint64_t>(16 << 20, tables.live / 4);
}

// Threads: owned by the executor of StartReclaimingSpace.
class SpaceReclaimer {
 public:
  SpaceReclaimer(StorageEngine& engine, const DiskGuard& guard, SnapshotKeeper& snapshots,
                 const Clock& clock, Duration snapshot_interval)
      : engine_(engine),
        guard_(guard),
        snapshots_(snapshots),
        clock_(clock),
        snapshot_interval_(snapshot_interval),
        taken_at_(clock.Now()) {}

  bool operator()() {
    // It goes on above the limit while that frees space, or the next writes would be refused again.
    if (guard_.Refusal() || is_urgent_) {
      is_urgent_ = ReclaimUrgently();
    } else {
      Reclaim();
    }
    return true;
  }

 private:
  void Reclaim() {
    engine_.ReclaimSpace(clock_.Now());
    const MonotonicTime now = clock_.Now();
    const SnapshotKeeperStatus status = snapshots_.status();
    if (std::exchange(taken_, status.taken) != status.taken) taken_at_ = now;
    const bool may_take = !status.is_taking && now - taken_at_ >= snapshot_interval_;
    if (may_take && HasStaleSnapshots(engine_.MeasureTables())) ReplaceSnapshots(1);
  }

  // Returns whether it has compacted anything.
  bool ReclaimUrgently() {
    const Result<DiskSpace> space = engine_.MeasureDisk();
    if (!space || snapshots_.status().is_taking) return is_urgent_;
    const std::uint64_t budget = guard_.CompactionBudget(*space, engine_.UnflushedBytes());
    if (budget > 0 && std::exchange(has_truncated_, false)) engine_.ReleaseWal();
    // What snapshots hold is from earlier compactions, which must not use up the disk by halves.
    const std::uint64_t pinned = engine_.MeasureTables().only_in_snapshots;
    const bool has_compacted =
        engine_.ReclaimUrgently(clock_.Now(), budget - std::min(budget, pinned));
    const MonotonicTime now = clock_.Now();
    if (guard_.Refusal() && now >= truncates_at_) {
      truncates_at_ = now + kUrgentTruncationInterval;
      has_truncated_ = true;
      ReplaceSnapshots(2);
    } else if (engine_.MeasureTables().only_in_snapshots >= kUrgentPinnedBytes) {
      ReplaceSnapshots(2);
    }
    return has_compacted;
  }

  // Two snapshots are kept. The keeper logs a failure.
  void ReplaceSnapshots(int count) {
    taken_at_ = clock_.Now();
    snapshots_.TakeNow([keeper = &snapshots_, count](const Status& taken) {
      if (taken && count > 1) keeper->TakeNow([](const Status&) {});
    });
  }

  StorageEngine& engine_;
  const DiskGuard& guard_;
  SnapshotKeeper& snapshots_;
  const Clock& clock_;
  const Duration snapshot_interval_;
  std::uint64_t taken_ = 0;
  MonotonicTime taken_at_;
  MonotonicTime truncates_at_;
  bool has_truncated_ = false;
  bool is_urgent_ = false;
};

}  // namespace

std::uint64_t DiskGuard::Needed(const DiskSpace& space) const {
  return std::max(free_bytes_min_, space.total_bytes / 100 * free_percent_min_);
}

Status DiskGuard::CheckAttainable(const DiskSpace& space) const {
  if (free_bytes_min_ < space.total_bytes) return {};
  return MakeError(ErrorCode::kInvalidArgument,
                   fmt::format("limits.free_disk_bytes_min is {} MiB, but the disk of the data "
                               "directory has only {} MiB, so every write would be refused; "
                               "lower the setting, or use a larger disk",
                               free_bytes_min_ >> 20, space.total_bytes >> 20));
}

bool DiskGuard::Update(const DiskSpace& space) {
  const std::uint64_t needed = Needed(space);
  const bool is_low = space.free_bytes < needed;
  {
    const MutexLock lock(mutex_);
    refusal_ = fmt::format(
        "disk almost full on node {}: {} MiB free, writes need {} MiB (limits.free_disk_bytes_min, "
        "limits.free_disk_percent_min)",
        node_.value(), space.free_bytes >> 20, needed >> 20);
  }
  return is_low_.exchange(is_low, std::memory_order_acq_rel) != is_low;
}

std::optional<std::string> DiskGuard::Refusal() const {
  if (!is_low_.load(std::memory_order_acquire)) return std::nullopt;
  const MutexLock lock(mutex_);
  return refusal_;
}

std::uint64_t DiskGuard::CompactionBudget(const DiskSpace& space,
                                          std::uint64_t unflushed_bytes) const {
  std::uint64_t kept = std::max(space.free_bytes / 2, unflushed_bytes);
  // Only new snapshots release its input, so it must not take the room that they need.
  const std::uint64_t for_snapshot = unflushed_bytes + kSnapshotMarginBytes;
  if (space.free_bytes > for_snapshot) kept = std::max(kept, for_snapshot);
  // It must not be the reason that writes are refused.
  if (space.free_bytes >= Needed(space)) kept = std::max(kept, Needed(space) + unflushed_bytes);
  return space.free_bytes - std::min(space.free_bytes, kept);
}

Status CheckRoomForSnapshot(const StorageEngine& engine, const DiskGuard& guard,
                            std::uint64_t write_buffer_bytes) {
  SESHAT_TRY_ASSIGN(const DiskSpace space, engine.MeasureDisk());
  std::uint64_t needed = 2 * write_buffer_bytes;
  // Only a snapshot frees the logs and old table files, so the margin is smaller then.
  if (guard.Refusal()) needed = std::min(needed, engine.SnapshotBytes() + kSnapshotMarginBytesMin);
  if (space.free_bytes >= needed) return {};
  return MakeError(ErrorCode::kResourceExhausted,
                   fmt::format("{} MiB of disk are free, a snapshot needs {} MiB "
                               "(up to twice storage.write_buffer_bytes)",
                               space.free_bytes >> 20, needed >> 20));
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
  // They must leave room for the snapshots that release their input.
  const std::uint64_t kept = engine.UnflushedBytes() + kSnapshotMarginBytes + space->free_bytes / 8;
  engine.LimitCompactions(guard.CanSpare(0, *space) ? std::nullopt : std::optional(kept));
  if (!guard.Update(*space)) return;
  if (const std::optional<std::string> refusal = guard.Refusal()) {
    Log(LogLevel::kError, "storage", LogText::Shareable("writes are refused: " + *refusal));
  } else {
    Log(LogLevel::kInfo, "storage", "writes are accepted again");
  }
}

void StartReclaimingSpace(StorageEngine& engine, const DiskGuard& guard, SnapshotKeeper& snapshots,
                          Executor& executor, const Clock& clock, Duration snapshot_interval) {
  RunPeriodically(executor, clock, kReclaimInterval,
                  SpaceReclaimer(engine, guard, snapshots, clock, snapshot_interval));
}

}  // namespace seshat
