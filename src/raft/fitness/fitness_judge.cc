#include "fitness/fitness_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

namespace seshat {
namespace {

constexpr std::size_t kPeriodsMax = 9;
constexpr std::int64_t kSustainedPeriods = 5;
constexpr std::size_t kPessimisticRank = 3;
// The time of a disk operation includes the waits of its thread for a CPU, as under a quota.
constexpr std::int64_t kCpuWaitsPerOperation = 4;
// Congestion loses less. A node recovers only below a quarter of this rate.
constexpr double kLossRateMin = 0.02;
constexpr double kLossFactor = 4;
constexpr std::uint64_t kResentSegmentsMin = 6;
constexpr std::int64_t kReportTimeoutIntervals = 30;

// If not, this node slows the group whoever leads, and it may be unable to store its vote.
bool OthersAreQuorum(const CoreStatus& status) {
  return status.configuration.HasQuorum([&](NodeId node) {
    return std::ranges::any_of(status.followers, [&](const FollowerStatus& follower) {
      return follower.id == node && follower.recently_active;
    });
  });
}

// Writes wait while a transferee catches up.
bool CanTakeOver(const FollowerStatus& follower, const CoreStatus& status) {
  return std::ranges::binary_search(status.configuration.voters, follower.id) &&
         follower.recently_active && follower.state == FollowerStatus::State::kReplicate &&
         follower.match >= status.commit_index;
}

}  // namespace

void LatencyHistory::EndPeriod() {
  const Duration repeated = std::min(latest(), std::exchange(longest_open_, {}));
  Duration latency = std::exchange(current_, {}).value();
  if (latency == Duration(0)) latency = repeated;
  if (latency == Duration(0)) return;
  periods_.push_back(latency);
  if (periods_.size() > kPeriodsMax) periods_.pop_front();
}

Duration LatencyHistory::Highest(std::size_t rank) const {
  if (periods_.size() < rank) return Duration(0);
  std::vector<Duration> sorted(periods_.begin(), periods_.end());
  std::ranges::sort(sorted, std::ranges::greater());
  return sorted[rank - 1];
}

Duration LatencyHistory::typical() const {
  return Highest(kSustainedPeriods);
}

Duration LatencyHistory::sustained() const {
  return std::min(typical(), latest());
}

Duration LatencyHistory::pessimistic() const {
  return std::max({Highest(kPessimisticRank), latest(), current_.value()});
}

FitnessJudge::FitnessJudge(const FitnessOptions& options, MonotonicTime now)
    : options_(options), period_end_(now + options.sustained / kSustainedPeriods) {}

void FitnessJudge::OnReport(NodeId peer, FitnessReport report, MonotonicTime now) {
  peers_[peer] = std::move(report);
  heard_at_[peer] = now;
}

void FitnessJudge::Update(const FitnessSample& sample, MonotonicTime now) {
  std::erase_if(heard_at_, [&](const auto& heard) {
    return now - heard.second > kReportTimeoutIntervals * options_.interval;
  });
  std::erase_if(peers_, [&](const auto& peer) { return !heard_at_.contains(peer.first); });
  UpdateLinks(sample.links);
  has_synced_ = sample.disk.log_syncs.value() > Duration(0);
  syncs_.Add(sample.disk.log_syncs);
  if (sample.disk.oldest_open >= options_.latency_min) syncs_.NoteOpen(sample.disk.oldest_open);
  reads_.Add(sample.disk.reads);
  cpu_waits_.Add(sample.cpu_waits);
  if (now >= period_end_) {
    const Duration period = options_.sustained / kSustainedPeriods;
    period_end_ = now + period - (now - period_end_) % period;
    syncs_.EndPeriod();
    reads_.EndPeriod();
    cpu_waits_.EndPeriod();
  }
  own_.skew = sample.skew;
  own_.is_low_on_space = sample.is_low_on_space;
  own_.oldest_open = sample.disk.oldest_open;
  own_.sync_latency = syncs_.pessimistic();
  own_.read_latency = reads_.pessimistic();

  if (!sample.is_low_on_space) refusal_deferred_until_ = now + options_.stall_min;
  observed_ = Observe(sample);
  if (observed_ >= own_.impairment || now >= impaired_until_) {
    own_.impairment = observed_;
    impaired_until_ = now + options_.sustained;
  }
  if (own_.impairment != Impairment::kNone || sample.was_paused) {
    own_.recent = std::max(own_.impairment, Impairment::kPaused);
    probation_until_ = now + options_.probation;
  } else if (now >= probation_until_) {
    own_.recent = Impairment::kNone;
  }
}

void FitnessJudge::UpdateLinks(const std::map<NodeId, PeerLink>& links) {
  constexpr std::size_t kIntervalsKept = 15;
  std::erase_if(links_, [&](const auto& link) { return !links.contains(link.first); });
  own_.relays.clear();
  for (const auto& [peer, link] : links) {
    if (link.relay != kNoNode) own_.relays[peer] = link.relay;
    LinkHistory& history = links_.try_emplace(peer, LinkHistory{link.segments}).first->second;
    const SegmentCounts before = std::exchange(history.total, link.segments);
    const bool has_reconnected =
        link.segments.sent < before.sent || link.segments.resent < before.resent;
    if (has_reconnected) continue;
    history.intervals.push_back(
        {link.segments.sent - before.sent, link.segments.resent - before.resent});
    if (history.intervals.size() > kIntervalsKept) history.intervals.pop_front();
    history.recent = {};
    for (const SegmentCounts& interval : history.intervals) history.recent += interval;
  }
}

Impairment FitnessJudge::Observe(const FitnessSample& sample) const {
  if (own_.oldest_open >= options_.stall_min) return Impairment::kDiskStall;
  if (IsSlow(Impairment::kSlowSyncs, syncs_)) return Impairment::kSlowSyncs;
  if (IsSlow(Impairment::kSlowReads, reads_)) return Impairment::kSlowReads;
  if (sample.is_low_on_space) return Impairment::kLowSpace;
  return LosesPackets() ? Impairment::kPacketLoss : Impairment::kNone;
}

bool FitnessJudge::IsSlow(Impairment kind, const LatencyHistory& history) const {
  const Duration cpu_wait = kCpuWaitsPerOperation * cpu_waits_.pessimistic();
  if (history.sustained() - cpu_wait < options_.latency_min) return false;
  const auto is_faster = [&](const auto& peer) { return IsFreeOf(kind, peer.second); };
  return 2 * std::ranges::count_if(peers_, is_faster) > std::ssize(peers_);
}

// Both ends of a bad link see its losses. So the link with the most is left out, and the rest is
// compared with the links among the peers.
bool FitnessJudge::LosesPackets() const {
  std::vector<SegmentCounts> own_links;
  SegmentCounts elsewhere;
  for (const auto& [peer, report] : peers_) {
    if (!links_.contains(peer)) continue;
    own_links.emplace_back(report.to_recipient) += links_.at(peer).recent;
    elsewhere += report.to_others;
  }
  if (own_links.empty()) return false;
  own_links.erase(std::ranges::max_element(own_links, {}, &SegmentCounts::resent));
  SegmentCounts here;
  for (const SegmentCounts& link : own_links) here += link;
  const bool is_high = own_.impairment == Impairment::kPacketLoss
                           ? here.LossRate() >= kLossRateMin / kLossFactor
                           : here.LossRate() >= kLossRateMin && here.resent >= kResentSegmentsMin;
  // Idle links may have lost nothing by chance, so one loss is added to theirs.
  elsewhere += {.sent = 1, .resent = own_.impairment == Impairment::kPacketLoss ? 0U : 1U};
  return is_high && here.LossRate() >= kLossFactor * elsewhere.LossRate();
}

bool FitnessJudge::IsFreeOf(Impairment kind, const FitnessReport& peer) const {
  const auto is_faster = [&](Duration theirs, const LatencyHistory& history) {
    return theirs > Duration(0) &&
           std::max(theirs, peer.oldest_open) <= history.typical() / options_.factor;
  };
  if (kind == Impairment::kDiskStall) return RespondsMuchFaster(peer, own_);
  if (kind == Impairment::kSlowSyncs) return is_faster(peer.sync_latency, syncs_);
  if (kind == Impairment::kSlowReads) return is_faster(peer.read_latency, reads_);
  return true;
}

bool FitnessJudge::WouldLeadBetter(NodeId peer) const {
  const FitnessReport& report = ReportOf(peer);
  if (!IsFreeOf(observed_, report)) return false;
  if (observed_ == Impairment::kDiskStall) return report.impairment != Impairment::kDiskStall;
  // A slowness that follows the leadership from node to node is caused by the load.
  const bool had_the_same = report.recent == observed_ && observed_ != Impairment::kLowSpace;
  return report.impairment == Impairment::kNone && !had_the_same;
}

const FitnessReport& FitnessJudge::ReportOf(NodeId peer) const {
  static const FitnessReport none;
  const auto found = peers_.find(peer);
  return found == peers_.end() ? none : found->second;
}

FitnessReport FitnessJudge::ReportFor(NodeId peer) const {
  FitnessReport report = own_;
  for (const auto& [other, link] : links_) {
    (other == peer ? report.to_recipient : report.to_others) += link.recent;
  }
  return report;
}

bool FitnessJudge::IsAnySuspect(Duration (*latency_of)(const FitnessReport&)) const {
  const Duration suspect = std::min(options_.latency_min, options_.stall_min / 4);
  const auto is_suspect = [&](const auto& peer) { return latency_of(peer.second) >= suspect; };
  return latency_of(own_) >= suspect || std::ranges::any_of(peers_, is_suspect);
}

bool FitnessJudge::SuspectsDisk() const {
  return IsAnySuspect(DiskLatencyOf);
}

bool FitnessJudge::WantsProbe() const {
  if (!has_synced_) return SuspectsDisk();
  return IsAnySuspect([](const FitnessReport& report) { return report.read_latency; });
}

bool FitnessJudge::WantsTraffic() const {
  SegmentCounts all = ReportFor(kNoNode).to_others;
  for (const auto& [peer, report] : peers_) (all += report.to_recipient) += report.to_others;
  return all.resent > 1 && all.LossRate() >= kLossRateMin / 10;
}

bool FitnessJudge::ShouldYield() const {
  const auto is_fitter = [&](const auto& peer) { return peer.second.impairment < own_.impairment; };
  return options_.hands_over && std::ranges::any_of(peers_, is_fitter);
}

bool FitnessJudge::DefersWriteRefusal(MonotonicTime now) const {
  const auto is_fit = [](const auto& peer) { return peer.second.impairment == Impairment::kNone; };
  return options_.hands_over && now < refusal_deferred_until_ &&
         std::ranges::any_of(peers_, is_fit);
}

std::vector<NodeId> FitnessJudge::IndispensableLowVoters(const Configuration& configuration) const {
  const auto has_space = [this](NodeId node) {
    return !(node == options_.node ? own_ : ReportOf(node)).is_low_on_space;
  };
  if (configuration.HasQuorum(has_space)) return {};
  std::vector<NodeId> low = configuration.Voters();
  std::erase_if(low, has_space);
  return low;
}

template <typename Predicate>
NodeId FitnessJudge::ChooseFittest(GroupId group, const CoreStatus& status,
                                   Predicate is_eligible) const {
  std::map<std::pair<Impairment, Impairment>, std::vector<NodeId>> by_fitness;
  for (const FollowerStatus& follower : status.followers) {
    if (!CanTakeOver(follower, status) || !is_eligible(follower.id)) continue;
    const FitnessReport& report = ReportOf(follower.id);
    by_fitness[{report.impairment, report.recent}].push_back(follower.id);
  }
  if (by_fitness.empty()) return kNoNode;
  const std::vector<NodeId>& fittest = by_fitness.begin()->second;
  return fittest[group.value() % fittest.size()];  // spreads the groups
}

NodeId FitnessJudge::ChooseSuccessor(GroupId group, const CoreStatus& status) const {
  if (!options_.hands_over || observed_ == Impairment::kNone) return kNoNode;
  if (status.role != Role::kLeader) return kNoNode;
  if (!status.HasSettledMembers() && observed_ != Impairment::kDiskStall) return kNoNode;
  const auto is_better = [this](NodeId peer) { return WouldLeadBetter(peer); };
  const NodeId ready = OthersAreQuorum(status) ? ChooseFittest(group, status, is_better) : kNoNode;
  if (observed_ != Impairment::kPacketLoss) return ready;

  // If the transfer fails, this node steps down, so the others must be able to elect a leader.
  const auto can_vote = [this](NodeId peer) {
    return peers_.contains(peer) && ReportOf(peer).impairment != Impairment::kDiskStall;
  };
  if (!status.configuration.HasQuorum(can_vote)) return kNoNode;
  if (ready != kNoNode) return ready;

  // The loss itself makes followers lag and seem silent.
  const FollowerStatus* furthest = nullptr;
  for (const FollowerStatus& each : status.followers) {
    if (!status.configuration.IsVoter(each.id) || !can_vote(each.id) || !is_better(each.id))
      continue;
    if (furthest == nullptr || each.match > furthest->match) furthest = &each;
  }
  return furthest == nullptr ? kNoNode : furthest->id;
}

Result<NodeId> FitnessJudge::ResolveTransferee(GroupId group, const CoreStatus& status,
                                               NodeId to) const {
  if (!options_.hands_over || status.role != Role::kLeader) return to;
  const auto is_fit = [this](NodeId peer) {
    return ReportOf(peer).impairment == Impairment::kNone;
  };
  if (to == kNoNode && !std::ranges::all_of(status.followers, is_fit, &FollowerStatus::id)) {
    return ChooseFittest(group, status, is_fit);
  }
  if (is_fit(to) || own_.impairment != Impairment::kNone) return to;
  return MakeError(
      ErrorCode::kInvalidArgument,
      fmt::format("node {} is unfit to lead: {}", to.value(), DescribeImpairment(ReportOf(to))));
}

}  // namespace seshat
