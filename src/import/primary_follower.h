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

// Threads: Run is one of the queue's threads. Lifetime: its arguments outlive it.
class PrimaryFollower {
 public:
  // Follows primaries[index] after `position`, or from a snapshot. `committed`: the offset that the
  // target has, which the source is told.
  PrimaryFollower(const std::vector<SourcePrimary>& primaries, std::size_t index,
                  std::optional<StreamPosition> position,
                  const std::atomic<std::uint64_t>& committed, const WriteRules& rules,
                  BatchQueue& queue, ImportReport& report);

  // Connects again after a break, unless the snapshot is incomplete. Throws ImportFailure.
  [[noreturn]] void Run();

 private:
  void Connect(const RedisEndpoint& endpoint);
  void CopySnapshot(const RedisEndpoint& endpoint);
  [[noreturn]] void Stream();
  void Acknowledge();

  const std::vector<SourcePrimary>& primaries_;
  const std::size_t index_;
  const std::atomic<std::uint64_t>& committed_;
  const WriteRules& rules_;
  BatchQueue& queue_;
  ImportReport& report_;
  std::optional<StreamPosition> position_;  // of what was read, which may be within MULTI
  BatchBuilder out_;
  CommandReplay replay_;
  std::optional<ReplicaLink> link_;
  std::uint64_t acknowledged_ = 0;
  std::chrono::steady_clock::time_point acknowledged_at_;
};

}  // namespace seshat
