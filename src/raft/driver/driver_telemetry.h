// The metrics and trace spans of one group, under the specification's names and labels.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/trace_context.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/tracer.h"
#include "seshat/raft/group_driver.h"

namespace seshat {

// The way of a leader's own log entry.
struct EntryTiming {
  MonotonicTime queued;                   // its first command was proposed
  MonotonicTime proposed;                 // it went into the log, and on its way to the followers
  MonotonicTime sync_began = {};          // here; 0: not known
  MonotonicTime durable = {};             // here
  MonotonicTime committed = {};           // durable on a majority
  std::vector<TraceContext> traces = {};  // of the commands in it
};

// An append with a traced entry in it, at the follower that writes it.
struct FollowerTiming {
  TraceContext trace;  // of the leader's entry
  MonotonicTime received;
};

// The context that the entry's followers go on with.
TraceContext FollowerTrace(const TraceContext& command);

// Records the spans of an entry that has been applied at `applied`.
void RecordEntry(Tracer& tracer, NodeId node, const EntryTiming& timing, MonotonicTime applied);
// Records the spans of a write to this node's disk.
void RecordDisk(Tracer& tracer, NodeId node, const TraceContext& parent, MonotonicTime start,
                MonotonicTime sync_began, MonotonicTime durable);

// Threads: owned by the group's raft executor, except Observe (thread-safe). Lifetime: `metrics`
// outlives it.
class DriverGauges {
 public:
  DriverGauges(Metrics& metrics, NodeId node, GroupId group);

  // `wall_offset`: the node's wall clock minus its monotonic one.
  void Update(const GroupStatus& status, Duration wall_offset);
  // An entry that this node has led, applied at `applied`.
  void Observe(const EntryTiming& timing, MonotonicTime applied);
  // This node has handed leadership over.
  void CountHandOver(TransferReason reason) {
    handed_over_[static_cast<std::size_t>(reason)]->Increment();
  }

 private:
  std::uint64_t installed_counted_ = 0;
  std::optional<Duration> usual_wall_offset_;  // until they drift apart
  Gauge* term_;
  Gauge* is_leader_;
  Gauge* commit_index_;
  Gauge* applied_index_;
  Gauge* lag_entries_;
  Gauge* has_quorum_;
  Gauge* log_size_bytes_;
  Gauge* entries_since_snapshot_;
  Gauge* is_fetching_;
  Counter* snapshots_installed_;
  Gauge* proposals_in_flight_;
  Gauge* reads_waiting_;
  Counter* clock_drifts_;
  Gauge* log_sync_seconds_;
  Histogram* queue_seconds_;
  Histogram* log_seconds_;
  Histogram* quorum_seconds_;
  Histogram* apply_seconds_;
  std::array<Counter*, 6> handed_over_;  // by TransferReason
};

}  // namespace seshat
