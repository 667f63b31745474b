#include "seshat/raft/fitness_monitor.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

#include "codec/fitness_codec.h"
#include "fitness/fitness_judge.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "seshat/raft/group_registry.h"

namespace seshat {
namespace {

// A node whose disk gives no cause for concern reports to its peers in turns, so that an idle
// node's work hardly grows with the cluster.
constexpr std::size_t kReportsPerInterval = 3;
constexpr std::size_t kReportTurnsMax = 10;
// In each interval, while packet loss is suspected.
constexpr std::size_t kProbingReports = 16;

TransferReason TransferReasonOf(Impairment impairment) {
  if (impairment == Impairment::kPacketLoss) return TransferReason::kPacketLoss;
  return impairment == Impairment::kLowSpace ? TransferReason::kLowSpace
                                             : TransferReason::kSlowDisk;
}

// Threads: owned by its executor, except for the methods of FitnessMonitor.
class NodeFitnessMonitor final : public FitnessMonitor,
                                 public std::enable_shared_from_this<NodeFitnessMonitor> {
 public:
  NodeFitnessMonitor(const FitnessOptions& options, FitnessPorts ports)
      : options_(options), ports_(std::move(ports)), judge_(options, ports_.clock->Now()) {}

  void ScheduleRound(MonotonicTime now);

  Status OnReport(NodeId from, std::string_view payload) override {
    SESHAT_TRY_ASSIGN(FitnessReport report, DecodeFitnessReport(payload));
    const MonotonicTime now = ports_.clock->Now();
    const MutexLock lock(mutex_);
    judge_.OnReport(from, std::move(report), now);
    defers_write_refusal_ = judge_.DefersWriteRefusal(now);
    return {};
  }
  FitnessReports Reports() const override {
    const MutexLock lock(mutex_);
    FitnessReports reports = judge_.peers();
    reports[options_.node] = judge_.own();
    return reports;
  }
  UnixMillis WallClockLessLag(GroupId shard) const override {
    return {
        std::max<std::int64_t>(1, ports_.clock->WallNow().value - ports_.recorded_lag_ms(shard))};
  }
  Impairment impairment() const override { return impairment_; }
  bool ShouldYield() const override { return should_yield_; }
  bool DefersWriteRefusal() const override { return defers_write_refusal_; }
  Duration sync_latency() const override { return sync_latency_; }
  std::optional<std::string> QuorumWriteRefusal() const override;
  Result<NodeId> ResolveTransferee(GroupId group, const CoreStatus& status,
                                   NodeId to) const override {
    const MutexLock lock(mutex_);
    return judge_.ResolveTransferee(group, status, to);
  }

 private:
  // Writes wait during each attempt to hand over, so failed attempts become rarer.
  struct Backoff {
    MonotonicTime until = {};
    Duration next{0};
  };

  void Round(MonotonicTime due);
  void SampleCpuWaits(MonotonicTime now);
  void SendReports(const std::map<NodeId, PeerLink>& links, bool to_all);
  void RepeatReports(const std::map<NodeId, PeerLink>& links, MonotonicTime now);
  void HandOver(GroupId group, GroupDriver& driver, MonotonicTime now);
  void FindGroupsWithoutSpace();
  ShardSkew LargestSkew() const;
  void LogChange(const FitnessReport& own) const;

  const FitnessOptions options_;
  const FitnessPorts ports_;
  std::atomic<Impairment> impairment_{Impairment::kNone};
  std::atomic<bool> should_yield_{false};
  std::atomic<bool> defers_write_refusal_{false};
  std::atomic<bool> has_low_peer_{false};
  std::atomic<Duration> sync_latency_{Duration(0)};

  std::uint64_t rounds_ = 0;
  ShardSkew skew_;
  LatencyMean cpu_waits_;  // since the last round
  std::map<GroupId, Backoff> backoffs_;

  mutable Mutex mutex_;
  FitnessJudge judge_ SESHAT_GUARDED_BY(mutex_);
  // Also the groups that this node follows, so that it refuses from its first moment as a leader.
  std::map<GroupId, std::vector<NodeId>> low_voters_ SESHAT_GUARDED_BY(mutex_);
};

// At the same moments as the heartbeats, so that both share a wakeup and a packet.
void NodeFitnessMonitor::ScheduleRound(MonotonicTime now) {
  const MonotonicTime due = now + options_.interval - now.since_boot % options_.interval;
  ports_.executor->PostAt(due, [weak = weak_from_this(), due] {
    if (const auto self = weak.lock()) self->Round(due);
  });
}

void NodeFitnessMonitor::Round(MonotonicTime due) {
  const MonotonicTime now = ports_.clock->Now();
  ScheduleRound(now);
  // If this thread did not run, neither did those that seem to wait for the disk.
  if (now - due >= options_.stall_min / 2) ports_.disk->Restart();
  constexpr std::uint64_t kRoundsPerSkewSample = 10;
  if (rounds_ % kRoundsPerSkewSample == 0) skew_ = LargestSkew();
  const FitnessSample sample{.disk = ports_.disk->TakeSample(),
                             .is_low_on_space = ports_.is_low_on_space(),
                             .was_paused = now - due >= options_.stall_min,
                             .cpu_waits = std::exchange(cpu_waits_, {}),
                             .links = ports_.links(),
                             .skew = skew_};
  FitnessReport own;
  bool suspects_disk = false;
  bool wants_probe = false;
  bool wants_traffic = false;
  {
    const MutexLock lock(mutex_);
    judge_.Update(sample, now);
    own = judge_.own();
    suspects_disk = judge_.SuspectsDisk();
    wants_probe = judge_.WantsProbe();
    wants_traffic = judge_.WantsTraffic();
    should_yield_ = judge_.ShouldYield();
    defers_write_refusal_ = judge_.DefersWriteRefusal(now);
    has_low_peer_ = std::ranges::any_of(
        judge_.peers(), [](const auto& peer) { return peer.second.is_low_on_space; });
    sync_latency_ = judge_.sync_latency();
  }
  const bool has_changed = impairment_.exchange(own.impairment) != own.impairment;
  FindGroupsWithoutSpace();
  ++rounds_;
  if (wants_probe && rounds_ % 2 == 0) ports_.probe_disk();
  if (suspects_disk) SampleCpuWaits(now);
  SendReports(sample.links, has_changed || wants_probe);
  if (wants_traffic) RepeatReports(sample.links, now);
  if (has_changed) backoffs_.clear();
  if (own.impairment != Impairment::kNone) {
    for (const auto& [group, driver] : ports_.groups->All()) HandOver(group, *driver, now);
  }
  if (has_changed) LogChange(own);
}

// At several moments of the interval, because a CPU quota may stop the process at the same point of
// each one. A pause of the whole process is not counted: Round has restarted the disk meter then.
void NodeFitnessMonitor::SampleCpuWaits(MonotonicTime now) {
  constexpr std::int64_t kSamples = 4;
  for (std::int64_t i = 1; i <= kSamples; ++i) {
    const MonotonicTime due = now + options_.interval * i / kSamples;
    ports_.executor->PostAt(due, [weak = weak_from_this(), due] {
      const auto self = weak.lock();
      if (!self) return;
      const Duration wait = self->ports_.clock->Now() - due;
      if (wait < self->options_.stall_min / 2) self->cpu_waits_.Add(wait);
    });
  }
}

ShardSkew NodeFitnessMonitor::LargestSkew() const {
  ShardSkew largest;
  for (const auto& [group, driver] : ports_.groups->All()) {
    const std::int64_t ms = driver->GetStatus().clock_skew_ms;
    if (std::abs(ms) > std::abs(largest.ms)) largest = {group, ms};
  }
  return largest;
}

void NodeFitnessMonitor::FindGroupsWithoutSpace() {
  std::map<GroupId, Configuration> configurations;
  if (has_low_peer_) {
    for (const auto& [group, driver] : ports_.groups->All()) {
      if (group != kSystemGroup) configurations[group] = driver->GetStatus().core.configuration;
    }
  }
  const MutexLock lock(mutex_);
  low_voters_.clear();
  for (const auto& [group, configuration] : configurations) {
    std::vector<NodeId> low = judge_.IndispensableLowVoters(configuration);
    if (!low.empty()) low_voters_[group] = std::move(low);
  }
}

std::optional<std::string> NodeFitnessMonitor::QuorumWriteRefusal() const {
  if (!has_low_peer_) return std::nullopt;
  std::map<GroupId, std::vector<NodeId>> low_voters;
  {
    const MutexLock lock(mutex_);
    low_voters = low_voters_;
  }
  for (const auto& [group, low] : low_voters) {
    const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(group);
    if (driver == nullptr || !driver->view().is_leader) continue;
    std::vector<std::uint64_t> ids;
    for (const NodeId node : low) ids.push_back(node.value());
    return fmt::format("disk almost full on node {}, which shard {} needs for a majority",
                       fmt::join(ids, " and node "), group.value());
  }
  return std::nullopt;
}

void NodeFitnessMonitor::SendReports(const std::map<NodeId, PeerLink>& links, bool to_all) {
  const std::size_t turns = std::min(1 + (links.size() / kReportsPerInterval), kReportTurnsMax);
  for (const auto& [peer, link] : links) {
    if (!to_all && (rounds_ + peer.value()) % turns != 0) continue;
    FitnessReport report;
    {
      const MutexLock lock(mutex_);
      report = judge_.ReportFor(peer);
    }
    ports_.transport->Send(peer, Channel::kControl, EncodeFitnessReport(report));
  }
}

void NodeFitnessMonitor::RepeatReports(const std::map<NodeId, PeerLink>& links, MonotonicTime now) {
  const auto count = static_cast<std::int64_t>(kProbingReports / (links.size() + 1));
  for (std::int64_t i = 1; i < count; ++i) {
    ports_.executor->PostAt(now + options_.interval * i / count, [weak = weak_from_this(), links] {
      if (const auto self = weak.lock()) self->SendReports(links, true);
    });
  }
}

void NodeFitnessMonitor::HandOver(GroupId group, GroupDriver& driver, MonotonicTime now) {
  Backoff& backoff = backoffs_[group];
  if (!driver.view().is_leader) {
    // A node that has stepped down is elected again if no other can win.
    if (now >= backoff.until + options_.probation) backoff = {};
    return;
  }
  if (now < backoff.until) return;
  const CoreStatus status = driver.GetStatus().core;
  NodeId to;
  {
    const MutexLock lock(mutex_);
    to = judge_.ChooseSuccessor(group, status);
  }
  if (to == kNoNode) return;
  // A transfer ends within an election timeout, which is also `stall_min`.
  backoff.until = now + options_.stall_min + options_.interval / 2 + backoff.next;
  backoff.next = std::min(4 * backoff.next + options_.interval, options_.probation);
  const auto done = [log = ports_.log, group, to](const Status& transferred) {
    if (transferred) return;
    log(LogLevel::kWarn, fmt::format("could not transfer the leadership of group {} to node {}: {}",
                                     group.value(), to.value(), transferred.error().message()));
  };
  driver.TransferLeadership(to, done, TransferReasonOf(impairment_));
}

void NodeFitnessMonitor::LogChange(const FitnessReport& own) const {
  if (own.impairment == Impairment::kNone) {
    return ports_.log(LogLevel::kInfo, "this node is fit to lead again");
  }
  ports_.log(LogLevel::kWarn, "this node is unfit to lead: " + DescribeImpairment(own));
}

}  // namespace

std::shared_ptr<FitnessMonitor> FitnessMonitor::Start(const FitnessOptions& options,
                                                      FitnessPorts ports) {
  const MonotonicTime now = ports.clock->Now();
  auto monitor = std::make_shared<NodeFitnessMonitor>(options, std::move(ports));
  monitor->ScheduleRound(now);
  return monitor;
}

bool FitnessMonitor::IsReport(std::string_view payload) {
  return IsFitnessReport(payload);
}

}  // namespace seshat
