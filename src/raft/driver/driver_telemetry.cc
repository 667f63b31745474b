#include "driver/driver_telemetry.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace seshat {
namespace {

// The spans below a command's own, by their numbers (TraceContext::Child). A follower's are below
// kReplicate, by its node.
enum Stage : std::uint64_t { kPropose = 1, kQueue, kReplicate, kApply };

constexpr Duration kDriftMax = std::chrono::milliseconds(500);
// In the order of TransferReason.
constexpr std::array<const char*, 6> kReasons{"request",   "stopping",  "leaving",
                                              "slow_disk", "low_space", "packet_loss"};

MetricLabels LabelsOf(NodeId node, GroupId group) {
  std::string name = "shard_" + std::to_string(group.value());
  if (group == kSystemGroup) name = "system";
  if (group == kFirstDataGroup) name = "data";
  return {{"node_id", std::to_string(node.value())}, {"raft_group", std::move(name)}};
}

}  // namespace

// The names include the node, so that nodes can be told apart at a glance.
void RecordDisk(Tracer& tracer, NodeId node, const TraceContext& parent, MonotonicTime start,
                MonotonicTime sync_began, MonotonicTime durable) {
  const std::string where = " on node " + std::to_string(node.value());
  const std::uint64_t first = node.value() * 2;
  tracer.Record({.context = parent.Child(first),
                 .parent = parent.span,
                 .name = "write" + where,
                 .start = start,
                 .end = sync_began});
  tracer.Record({.context = parent.Child(first + 1),
                 .parent = parent.span,
                 .name = "sync" + where,
                 .start = sync_began,
                 .end = durable});
}

TraceContext FollowerTrace(const TraceContext& command) {
  return command.Child(kPropose).Child(kReplicate);
}

void RecordEntry(Tracer& tracer, NodeId node, const EntryTiming& timing, MonotonicTime applied) {
  for (const TraceContext& command : timing.traces) {
    if (!tracer.Wants(command, applied - timing.queued)) continue;
    const TraceContext propose = command.Child(kPropose);
    const auto record = [&](Stage stage, std::string_view name, MonotonicTime start,
                            MonotonicTime end) {
      tracer.Record({.context = propose.Child(stage),
                     .parent = propose.span,
                     .name = name,
                     .start = start,
                     .end = end});
    };
    tracer.Record({.context = propose,
                   .parent = command.span,
                   .name = "propose",
                   .start = timing.queued,
                   .end = applied});
    record(kQueue, "queue", timing.queued, timing.proposed);
    record(kReplicate, "quorum", timing.proposed, timing.committed);
    RecordDisk(tracer, node, propose.Child(kReplicate), timing.proposed, timing.sync_began,
               timing.durable);
    record(kApply, "apply", std::max(timing.committed, timing.durable), applied);
  }
}

DriverGauges::DriverGauges(Metrics& metrics, NodeId node, GroupId group) {
  const MetricLabels labels = LabelsOf(node, group);
  const auto gauge = [&](const char* name, const char* help) {
    return &metrics.GetGauge(name, help, labels);
  };
  const auto counter = [&](const char* name, const char* help) {
    return &metrics.GetCounter(name, help, labels);
  };
  term_ = gauge("raft_term", "Current Raft term.");
  is_leader_ = gauge("raft_is_leader", "1 if this node leads the group, else 0.");
  commit_index_ = gauge("raft_commit_index", "Highest log index known committed.");
  applied_index_ = gauge("raft_applied_index", "Highest log index applied here.");
  lag_entries_ = gauge("raft_lag_entries",
                       "Committed entries, as far as this node has heard, not applied here yet.");
  has_quorum_ = gauge("raft_has_quorum",
                      "1 if a quorum answers this leader, or this follower has a leader, else 0.");
  log_size_bytes_ = gauge("raft_log_size_bytes", "Size of the log's records.");
  entries_since_snapshot_ =
      gauge("raft_log_entries_since_snapshot", "Entries applied since the newest snapshot here.");
  is_fetching_ =
      gauge("raft_snapshot_fetching", "1 while a snapshot is being fetched from a leader, else 0.");
  snapshots_installed_ = counter("raft_snapshots_installed_total",
                                 "Snapshots of a leader that were put in place here.");
  proposals_in_flight_ =
      gauge("raft_proposals_in_flight", "Commands admitted whose outcome is not out yet.");
  reads_waiting_ = gauge("raft_reads_waiting", "Reads waiting for a read index.");
  clock_drifts_ = counter("raft_clock_drifts_total",
                          "Times the wall and monotonic clocks were found to have drifted apart by "
                          "more than 500 ms.");
  log_sync_seconds_ = gauge("raft_log_sync_seconds",
                            "The typical latency of a sync of this node's log; 0: not known yet.");
  const auto stage = [&](const char* name) {
    MetricLabels with_stage = labels;
    with_stage.emplace_back("stage", name);
    return &metrics.GetHistogram(
        "raft_write_stage_seconds",
        "How long the leader's log entries take: queue (until in the log), then at the same time "
        "log (until on the leader's disk) and quorum (until on a majority's), then apply.",
        with_stage,
        {0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1, 5});
  };
  queue_seconds_ = stage("queue");
  log_seconds_ = stage("log");
  quorum_seconds_ = stage("quorum");
  apply_seconds_ = stage("apply");
  for (std::size_t i = 0; i < kReasons.size(); ++i) {
    MetricLabels with_reason = labels;
    with_reason.emplace_back("reason", kReasons[i]);
    handed_over_[i] = &metrics.GetCounter(
        "raft_leader_handovers_total",
        "Times this node handed the group's leadership over, by reason: request, stopping, "
        "leaving, slow_disk, low_space, packet_loss.",
        with_reason);
  }
}

void DriverGauges::Observe(const EntryTiming& timing, MonotonicTime applied) {
  const auto seconds = [](Duration took) { return std::chrono::duration<double>(took).count(); };
  queue_seconds_->Observe(seconds(timing.proposed - timing.queued));
  log_seconds_->Observe(seconds(timing.durable - timing.proposed));
  quorum_seconds_->Observe(seconds(timing.committed - timing.proposed));
  apply_seconds_->Observe(seconds(applied - std::max(timing.committed, timing.durable)));
}

void DriverGauges::Update(const GroupStatus& status, Duration wall_offset) {
  term_->Set(static_cast<double>(status.core.term.value()));
  is_leader_->Set(status.core.role == Role::kLeader ? 1 : 0);
  commit_index_->Set(static_cast<double>(status.core.commit_index.value()));
  applied_index_->Set(static_cast<double>(status.applied_index.value()));
  const LogIndex known = std::max(status.known_commit, status.core.commit_index);
  lag_entries_->Set(known > status.applied_index
                        ? static_cast<double>(known.value() - status.applied_index.value())
                        : 0);
  has_quorum_->Set(status.has_quorum ? 1 : 0);
  log_size_bytes_->Set(static_cast<double>(status.log_size_bytes));
  entries_since_snapshot_->Set(static_cast<double>(status.entries_since_snapshot));
  is_fetching_->Set(status.fetching.has_value() ? 1 : 0);
  const std::uint64_t installed = status.snapshots_installed - installed_counted_;
  if (installed > 0) snapshots_installed_->Increment(static_cast<double>(installed));
  installed_counted_ = status.snapshots_installed;
  proposals_in_flight_->Set(static_cast<double>(status.proposals_in_flight));
  reads_waiting_->Set(static_cast<double>(status.reads_waiting));
  if (!usual_wall_offset_) usual_wall_offset_ = wall_offset;
  if (std::chrono::abs(wall_offset - *usual_wall_offset_) > kDriftMax) {
    usual_wall_offset_ = wall_offset;
    clock_drifts_->Increment();
  }
  log_sync_seconds_->Set(std::chrono::duration<double>(status.log_sync).count());
}

}  // namespace seshat
