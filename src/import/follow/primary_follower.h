// PrimaryFollower: turns one primary's snapshot and replication stream into batches, without end.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "batch_queue.h"
#include "command_replay.h"
#include "import_report.h"
#include "key_writer.h"
#include "replica_link.h"
#include "source_primaries.h"

namespace seshat {

// Threads: thread-safe.
struct StreamProgress {
  std::atomic<std::uint64_t> committed = 0;  // the offset that the target has
  std::atomic<std::uint64_t> at_source = 0;
  std::atomic<std::uint64_t> end = UINT64_MAX;  // nothing after this offset is read
  // The source is shutting down and has sent everything. It would wait for the importer in vain.
  std::atomic<bool> must_disconnect = false;
  std::atomic<bool> is_snapshot_granted = false;
  std::atomic<bool> is_target_ready = false;  // for the snapshot
};

// Threads: Run is one of the queue's threads. Lifetime: its arguments outlive it.
class PrimaryFollower {
 public:
  // Follows primaries[index] after `position`, or from a snapshot.
  PrimaryFollower(const std::vector<SourcePrimary>& primaries, std::size_t index,
                  std::optional<StreamPosition> position, StreamProgress& progress,
                  const WriteRules& rules, BatchQueue& queue, ImportReport& report);

  // Connects again after a break, unless the snapshot is incomplete. Throws ImportFailure.
  [[noreturn]] void Run();

 private:
  void Connect(const RedisEndpoint& endpoint);
  bool Resume(const RedisEndpoint& endpoint);
  void CopySnapshot(const RedisEndpoint& endpoint);
  [[noreturn]] void Stream();
  void Acknowledge();

  const std::vector<SourcePrimary>& primaries_;
  const std::size_t index_;
  StreamProgress& progress_;
  const WriteRules& rules_;
  BatchQueue& queue_;
  ImportReport& report_;
  std::optional<StreamPosition> position_;  // after the last whole transaction that was read
  BatchBuilder out_;
  CommandReplay replay_;
  std::optional<ReplicaLink> link_;
  std::uint64_t acknowledged_ = 0;
  std::chrono::steady_clock::time_point acknowledged_at_;
};

}  // namespace seshat
