// The values by which nodes judge their fitness to lead. Source: docs/design.md#fitness.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/ports/peer_link.h"
#include "seshat/raft/impairment.h"

namespace seshat {

struct FitnessOptions {
  NodeId node = {};
  bool hands_over = true;                              // false: an impairment is only reported
  Duration interval = std::chrono::milliseconds(100);  // between two reports
  Duration stall_min = std::chrono::seconds(1);        // age of an open disk operation
  // A disk is slow if its latency has been `latency_min`, and `factor` times that of most peers,
  // for `sustained`. An impairment ends when it has not been seen for as long.
  Duration latency_min = std::chrono::milliseconds(50);
  std::int64_t factor = 5;
  Duration sustained = std::chrono::milliseconds(1500);
  // How long an impairment is remembered after its end.
  Duration probation = std::chrono::seconds(30);
};

// How far a shard's clock is ahead of a node's wall clock.
struct ShardSkew {
  GroupId shard = {};
  std::int64_t ms = 0;

  bool operator==(const ShardSkew&) const = default;
};

// What a node tells a peer about itself.
struct FitnessReport {
  Impairment impairment = Impairment::kNone;
  Impairment recent = Impairment::kNone;  // the last one within FitnessOptions::probation
  bool is_low_on_space = false;           // also if `impairment` is a worse one
  Duration oldest_open{0};                // disk operation
  // Pessimistic: when all disks slow down, these rise before any node finds itself slow.
  Duration sync_latency{0};
  Duration read_latency{0};
  // In the last 15 intervals.
  SegmentCounts to_recipient = {};
  SegmentCounts to_others = {};
  std::map<NodeId, NodeId> relays = {};  // by the peer that it cannot reach directly
  ShardSkew skew = {};                   // the largest; it is reported, but is no impairment

  bool operator==(const FitnessReport&) const = default;
};

using FitnessReports = std::map<NodeId, FitnessReport>;

// The worst of the three figures of its disk.
Duration DiskLatencyOf(const FitnessReport& report);
// Whether the peer's disk answers in a quarter of the time for which `stalled` has been waiting.
bool RespondsMuchFaster(const FitnessReport& peer, const FitnessReport& stalled);

// For operators: "its disk is slow: a sync takes 300 ms". Empty if the node is fit.
std::string DescribeImpairment(const FitnessReport& report);

}  // namespace seshat
