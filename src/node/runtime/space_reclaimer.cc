#include "runtime/space_reclaimer.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace seshat {
namespace {

constexpr Duration kReclaimInterval = std::chrono::seconds(3);
// A snapshot is stale if it holds this much, and a quarter of the database's size, for nothing.
constexpr std::uint64_t kStaleBytesMin = std::uint64_t{16} << 20;
constexpr std::uint64_t kLiveBytesPerStaleByte = 4;

}  // namespace

SpaceReclaimer::SpaceReclaimer(StorageEngine& engine, SnapshotKeeper& snapshots, Executor& executor,
                               const Clock& clock, Duration snapshot_interval)
    : engine_(engine),
      snapshots_(snapshots),
      executor_(executor),
      clock_(clock),
      snapshot_interval_(snapshot_interval),
      last_snapshot_at_(clock.Now()) {}

void SpaceReclaimer::Start() {
  executor_.PostAt(clock_.Now() + kReclaimInterval, [this] {
    engine_.ReclaimSpace(clock_.Now());
    ReplaceStaleSnapshot();
    Start();
  });
}

void SpaceReclaimer::ReplaceStaleSnapshot() {
  const MonotonicTime now = clock_.Now();
  const SnapshotKeeperStatus status = snapshots_.status();
  if (std::exchange(snapshots_taken_, status.taken) != status.taken) last_snapshot_at_ = now;
  if (status.is_taking || now - last_snapshot_at_ < snapshot_interval_) return;
  const TableBytes tables = engine_.MeasureTables();
  if (tables.only_in_snapshots < std::max(kStaleBytesMin, tables.live / kLiveBytesPerStaleByte)) {
    return;
  }
  last_snapshot_at_ = now;
  snapshots_.TakeNow([](const Status&) {});  // the keeper logs a failure
}

}  // namespace seshat
