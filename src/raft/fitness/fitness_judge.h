// The rules of fitness, without clock or I/O: whether this node is impaired, and which peer would
// lead better. Source: docs/design.md#fitness.
#pragma once

#include <algorithm>
#include <cstddef>
#include <deque>
#include <map>
#include <vector>

#include "seshat/ports/disk_meter.h"
#include "seshat/raft/core_values.h"
#include "seshat/raft/fitness.h"

namespace seshat {

// The latency of one kind of operation in the last nine periods that had any. A single stall does
// not show, a stall in every other period does, and an idle disk keeps its figures.
class LatencyHistory {
 public:
  void Add(const LatencyMean& operations) { current_.Add(operations); }
  // A disk operation has been running for `time`, and the measured operations may be waiting behind
  // it. A period in which none of them ends repeats the previous latency, but at most `time`.
  void NoteOpen(Duration time) { longest_open_ = std::max(longest_open_, time); }
  void EndPeriod();

  // The fifth highest; zero before five periods.
  Duration typical() const;
  // As typical(), but it falls with the first good period.
  Duration sustained() const;
  // The third highest, or the latest if that is higher.
  Duration pessimistic() const;

 private:
  Duration Highest(std::size_t rank) const;
  Duration latest() const { return periods_.empty() ? Duration(0) : periods_.back(); }

  LatencyMean current_;
  Duration longest_open_{0};
  std::deque<Duration> periods_;
};

// What a node has measured during one FitnessOptions::interval.
struct FitnessSample {
  DiskSample disk = {};
  bool is_low_on_space = false;
  bool was_paused = false;
  LatencyMean cpu_waits = {};  // how late timers have run
  std::map<NodeId, PeerLink> links = {};
  ShardSkew skew = {};
};

// Threads: owned by its user.
class FitnessJudge {
 public:
  FitnessJudge(const FitnessOptions& options, MonotonicTime now);

  void OnReport(NodeId peer, FitnessReport report, MonotonicTime now);
  // Call it in each interval.
  void Update(const FitnessSample& sample, MonotonicTime now);

  const FitnessReport& own() const { return own_; }
  FitnessReport ReportFor(NodeId peer) const;
  const FitnessReports& peers() const { return peers_; }
  Duration sync_latency() const { return syncs_.typical(); }
  // Whether some node's disk may be slow, so that the figures of all must be current.
  bool SuspectsDisk() const;
  // Whether this node's own work does not give those figures. A probe is costly for a busy node.
  bool WantsProbe() const;
  // Whether some link loses packets, so that idle links need traffic for a comparison.
  bool WantsTraffic() const;
  // As in FitnessMonitor.
  bool ShouldYield() const;
  bool DefersWriteRefusal(MonotonicTime now) const;
  // The voters that are low on space, if the group has no quorum without them.
  std::vector<NodeId> IndispensableLowVoters(const Configuration& configuration) const;

  // The voter to which this leader should hand over because of its impairment, or kNoNode.
  NodeId ChooseSuccessor(GroupId group, const CoreStatus& status) const;
  // As FitnessMonitor::ResolveTransferee.
  Result<NodeId> ResolveTransferee(GroupId group, const CoreStatus& status, NodeId to) const;

 private:
  struct LinkHistory {
    SegmentCounts total = {};
    std::deque<SegmentCounts> intervals = {};
    SegmentCounts recent = {};  // their sum
  };

  void UpdateLinks(const std::map<NodeId, PeerLink>& links);
  Impairment Observe(const FitnessSample& sample) const;
  bool IsSlow(Impairment kind, const LatencyHistory& history) const;
  bool LosesPackets() const;
  bool IsAnySuspect(Duration (*latency_of)(const FitnessReport&)) const;
  // Whether the peer's figures are clearly better than those that show `kind` here.
  bool IsFreeOf(Impairment kind, const FitnessReport& peer) const;
  bool WouldLeadBetter(NodeId peer) const;
  // A node that sends no reports counts as fit.
  const FitnessReport& ReportOf(NodeId peer) const;
  template <typename Predicate>
  NodeId ChooseFittest(GroupId group, const CoreStatus& status, Predicate is_eligible) const;

  const FitnessOptions options_;
  MonotonicTime period_end_;
  LatencyHistory syncs_;
  LatencyHistory reads_;
  LatencyHistory cpu_waits_;
  std::map<NodeId, LinkHistory> links_;
  FitnessReports peers_;
  std::map<NodeId, MonotonicTime> heard_at_;

  FitnessReport own_;
  Impairment observed_ = Impairment::kNone;  // in the last interval
  bool has_synced_ = false;                  // likewise
  MonotonicTime refusal_deferred_until_;
  MonotonicTime impaired_until_;
  MonotonicTime probation_until_;
};

}  // namespace seshat
