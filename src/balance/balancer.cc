#include "seshat/balance/balancer.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <functional>
#include <optional>
#include <utility>

#include "leader_move.h"
#include "load_rules.h"
#include "planner.h"
#include "seshat/base/mutex.h"
#include "seshat/cluster/shard_host.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/group_registry.h"
#include "seshat/replica/data_state_machine.h"
#include "survey.h"

namespace seshat {
namespace {

// A new leader is known everywhere after two rounds: its own report, and that of each other node.
constexpr Duration kRoundInterval = std::chrono::milliseconds(250);
static_assert(kRoundInterval < kOverdueAfter);
// Between two measurements; and between two rounds while there is one shard, which every node has.
constexpr Duration kSlowInterval = std::chrono::seconds(1);
// A follower removes the keys of a move somewhat later than its leader.
constexpr Duration kCompactionDelay = std::chrono::seconds(2);
// Clients may keep producing garbage, which must not hold up splits for good.
constexpr Duration kGarbageWaitMax = std::chrono::minutes(10);
constexpr double kLoadSmoothingSeconds = 10;
constexpr double kRateMin = 0.01;  // commands a second
// What the system group's leader has said of the load is no longer shown after this time.
constexpr Duration kSummaryLifetime = std::chrono::seconds(10);
constexpr std::size_t kReportsWaitingMax = 4096;

bool IsCatchingUp(const GroupDriver* replica) {
  constexpr std::uint64_t kLagMax = 100;  // entries
  if (replica == nullptr) return true;
  const GroupStatus status = replica->GetStatus();
  return status.fetching || status.known_commit >= status.applied_index + kLagMax;
}

// Threads: owned by its executor, but for the methods of Balancer.
class NodeBalancer final : public Balancer, public std::enable_shared_from_this<NodeBalancer> {
 public:
  NodeBalancer(NodeId self, const BalanceOptions& options, BalancerPorts ports)
      : self_(self),
        ports_(std::move(ports)),
        started_at_(ports_.clock->Now()),
        options_(options) {}

  void ScheduleRound(Duration delay) {
    ports_.executor->PostAt(ports_.clock->Now() + delay, [weak = weak_from_this()] {
      if (const auto alive = weak.lock()) alive->Round();
    });
  }
  void OnCall(NodeId from, std::string_view request,
              UniqueFunction<void(std::string)> reply) override;
  ShardOverview Overview() const override {
    MutexLock lock(mutex_);
    return overview_;
  }

 private:
  // Of a replica on this node.
  struct Meter {
    std::optional<std::uint64_t> bytes;
    std::size_t slots = 0;
    MonotonicTime compact_at = kNever;
    bool is_compacting = false;
    bool has_garbage = false;
  };

  // A callback for any thread. It runs `task` on the executor, if the balancer is still there.
  template <typename Task>
  auto OnExecutor(Task task) {
    return [weak = weak_from_this(), task = std::move(task)](auto... results) mutable {
      const auto poster = weak.lock();
      if (poster == nullptr) return;
      poster->ports_.executor->Post(
          [weak, call = std::bind_front(std::move(task), std::move(results)...)]() mutable {
            if (const auto alive = weak.lock()) call();
          });
    };
  }

  void Round();
  void Measure(const ClusterState& state, MonotonicTime now);
  void MeasureLoad(double seconds);
  void CompactIfShrunk(const ShardPlacement& shard, const ClusterState& state, Meter& meter);
  void ExportMetrics(const ClusterState& state) const;
  NodeReport MakeReport();
  void Report(NodeId to);
  void Follow(const Briefing& briefing);
  void HandOver(GroupId group, NodeId to) const;
  void TakeSteps(const ClusterState& state);
  void Explain(const BalanceStep& step);

  const NodeId self_;
  const BalancerPorts ports_;
  const MonotonicTime started_at_;

  BalanceOptions options_;
  std::map<GroupId, Meter> meters_;
  NodeLoad load_;
  bool is_load_reported_ = true;
  MonotonicTime summary_heard_at_;
  MonotonicTime measured_at_ = started_at_;
  NodeId reporting_to_;                   // whose answer is awaited
  std::pair<Term, std::uint64_t> known_;  // of the last briefing
  std::optional<Survey> survey_;          // while this node leads the system group
  std::size_t proposals_ = 0;             // in flight
  std::uint64_t planned_version_ = 0;     // of the shard map
  MonotonicTime plan_at_;
  std::atomic<std::size_t> reports_waiting_{0};

  mutable Mutex mutex_;
  ShardOverview overview_ SESHAT_GUARDED_BY(mutex_);
};

void NodeBalancer::Round() {
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  if (ports_.options) options_ = ports_.options();
  ScheduleRound(state->shards.size() > 1 || options_.count_min > 1 ? kRoundInterval
                                                                   : kSlowInterval);
  const std::shared_ptr<GroupDriver> system = ports_.groups->Find(kSystemGroup);
  if (system == nullptr || !state->IsBootstrapped()) return;
  const MonotonicTime now = ports_.clock->Now();
  if (now - measured_at_ >= kSlowInterval) {
    Measure(*state, now);
    ExportMetrics(*state);
  }
  const GroupView& view = system->view();
  if (!view.is_leader) {
    survey_.reset();
    return Report(NodeId(view.leader));
  }
  const Term term(view.term);
  if (!survey_ || survey_->term() != term) survey_.emplace(options_, term, Overview().steps);
  survey_->set_options(options_);
  survey_->Observe(state, now);
  Follow(survey_->OnReport(self_, MakeReport()));
  const bool is_due = now >= plan_at_ || state->shard_map_version != planned_version_;
  if (is_due && proposals_ == 0 && survey_->IsComplete()) TakeSteps(*state);
}

void NodeBalancer::Measure(const ClusterState& state, MonotonicTime now) {
  MeasureLoad(std::chrono::duration<double>(now - measured_at_).count());
  measured_at_ = now;
  for (const auto& [group, driver] : ports_.groups->All()) {
    const ShardPlacement* const shard = state.FindShard(group);
    const std::shared_ptr<const DataGroupInfo> info = ports_.service->InfoOf(group);
    if (shard == nullptr || info == nullptr) continue;
    Meter& meter = meters_[group];
    meter.bytes.reset();
    meter.has_garbage = info->garbage_objects > 0;
    CompactIfShrunk(*shard, state, meter);
  }
  std::erase_if(meters_, [&](const auto& meter) { return !ports_.groups->Find(meter.first); });
  MutexLock lock(mutex_);
  std::erase_if(overview_.shards, [&](const auto& shard) { return state.HasEnded(shard.first); });
  if (now - summary_heard_at_ >= kSummaryLifetime) overview_.load = {};
}

// Each figure is an exponential moving average.
void NodeBalancer::MeasureLoad(double seconds) {
  const double weight = std::min(1.0, seconds / kLoadSmoothingSeconds);
  TrafficByShard rates;
  for (const auto& [group, rate] : load_.traffic) {
    if (rate.commands >= kRateMin) rates[group].Add(rate, 1 - weight);
  }
  for (const auto& [group, counts] : ports_.service->TakeTraffic()) {
    ShardTraffic& rate = rates[group];
    rate.Add(counts, weight / seconds);
    KeepBusiestSlots(rate);
  }
  load_.traffic = std::move(rates);
  const CpuUse cpu = ports_.cpu ? ports_.cpu() : CpuUse();
  load_.cpu = {.of_quota = std::lerp(load_.cpu.of_quota, cpu.of_quota, weight),
               .of_thread = std::lerp(load_.cpu.of_thread, cpu.of_thread, weight),
               .thread = cpu.thread.empty() ? load_.cpu.thread : cpu.thread};
  load_.disk_bytes = ports_.disk_bytes ? ports_.disk_bytes() : 0;
  is_load_reported_ = false;
}

// Removed keys take room until they are compacted, and the shard would be split again for them.
void NodeBalancer::CompactIfShrunk(const ShardPlacement& shard, const ClusterState& state,
                                   Meter& meter) {
  if (!ports_.compact) return;
  const std::size_t before = std::exchange(meter.slots, shard.slots.Count());
  if (meter.slots < before || (meter.compact_at != kNever && state.MoveOf(shard.group))) {
    meter.compact_at = measured_at_ + kCompactionDelay;
  }
  if (measured_at_ < meter.compact_at || meter.is_compacting) return;
  if (meter.has_garbage && measured_at_ < meter.compact_at + kGarbageWaitMax) return;
  meter.compact_at = kNever;
  meter.is_compacting = true;
  ports_.compact(shard.group, OnExecutor([this, group = shard.group] {
                   meters_[group].is_compacting = false;
                   meters_[group].bytes.reset();
                 }));
}

void NodeBalancer::ExportMetrics(const ClusterState& state) const {
  const auto moving = std::ranges::count_if(state.shards, [](const ShardPlacement& shard) {
    return !shard.wanted.empty() && shard.wanted != shard.replicas;
  });
  const std::string help = "Moves of slots and of replicas that are under way.";
  ports_.metrics->GetGauge("cluster_shard_moves", help, {{"kind", "slots"}})
      .Set(static_cast<double>(state.moves.size()));
  ports_.metrics->GetGauge("cluster_shard_moves", help, {{"kind", "replicas"}})
      .Set(static_cast<double>(moving));
  ports_.metrics->GetGauge("cluster_shards", "Shards, those without slots included.", {})
      .Set(static_cast<double>(state.shards.size()));
}

NodeReport NodeBalancer::MakeReport() {
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  // Below this level some nodes may not measure their load, so no shard must be merged as cold.
  const bool allows_merges = state->feature_level >= kFeatureLevelKeptReplies;
  NodeReport report{.uptime = ports_.clock->Now() - started_at_,
                    .log_sync = ports_.fitness->sync_latency(),
                    .is_full = ports_.is_full && ports_.is_full(),
                    .is_behind = IsCatchingUp(ports_.groups->Find(kFirstDataGroup).get()),
                    .known_term = known_.first,
                    .known_version = known_.second,
                    .replicas = state->ReplicasOfAShard(options_.replicas),
                    .count_min = allows_merges ? options_.count_min : 0};
  if (!std::exchange(is_load_reported_, true)) report.load = load_;
  for (const auto& [group, driver] : ports_.groups->All()) {
    const Term term(driver->view().term);
    if (!driver->view().is_leader) continue;
    const std::shared_ptr<const DataGroupInfo> info = ports_.service->InfoOf(group);
    if (info == nullptr) continue;
    Meter& meter = meters_[group];
    if (!meter.bytes) meter.bytes = ports_.bytes_of ? ports_.bytes_of(group) : 0;
    std::uint64_t keys = 0;
    for (const DataGroupInfo::Database& database : info->databases) keys += database.key_count;
    report.led.push_back({.group = group,
                          .leader = self_,
                          .term = term,
                          .keys = keys,
                          .bytes = *meter.bytes,
                          .keys_moved = info->keys_moved,
                          .is_shrinking = meter.is_compacting || meter.compact_at != kNever});
  }
  return report;
}

void NodeBalancer::Report(NodeId to) {
  if (to == kNoNode || to == self_ || to == reporting_to_) return;
  reporting_to_ = to;
  ports_.transport->Call(to, CallKind::kForward, EncodeNodeReport(MakeReport()),
                         ports_.clock->Now() + kSlowInterval,
                         OnExecutor([this, to](const Result<std::string>& answer) {
                           if (reporting_to_ == to) reporting_to_ = kNoNode;
                           if (!answer) return;
                           if (const auto briefing = DecodeBriefing(*answer)) Follow(*briefing);
                         }));
}

void NodeBalancer::OnCall(NodeId from, std::string_view request,
                          UniqueFunction<void(std::string)> reply) {
  std::optional<NodeReport> decoded = DecodeNodeReport(request);
  if (!decoded || reports_waiting_ >= kReportsWaitingMax) return reply("");
  ++reports_waiting_;
  OnExecutor([this, from, report = *std::move(decoded), answer = std::move(reply)]() mutable {
    --reports_waiting_;
    answer(survey_ ? EncodeBriefing(survey_->OnReport(from, report)) : "");
  })();
}

void NodeBalancer::Follow(const Briefing& briefing) {
  const std::pair version(briefing.term, briefing.version);
  if (version < known_) return;
  known_ = version;
  for (const ShardFigures& shard : briefing.shards) {
    ports_.service->NoteLeader(shard.group, shard.leader);
  }
  for (const auto& [group, to] : briefing.hand_overs) HandOver(group, to);
  MutexLock lock(mutex_);
  for (const ShardFigures& shard : briefing.shards) overview_.shards[shard.group] = shard;
  if (!briefing.steps.empty()) overview_.steps = briefing.steps;
  if (!briefing.load) return;
  overview_.load = *briefing.load;
  summary_heard_at_ = ports_.clock->Now();
}

void NodeBalancer::HandOver(GroupId group, NodeId to) const {
  const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(group);
  if (driver == nullptr || !MayMoveLeader(driver->GetStatus().core, to)) return;
  driver->TransferLeadership(to, [](const Status&) {});  // the next reports tell how it went
}

void NodeBalancer::TakeSteps(const ClusterState& state) {
  planned_version_ = state.shard_map_version;
  ClusterCondition condition = survey_->Condition();
  FitnessReports fitness = ports_.fitness->Reports();
  for (std::size_t i = 0; i < state.members.size(); ++i) {
    condition.nodes[i].is_unfit = fitness[state.members[i].id].recent != Impairment::kNone;
  }
  std::vector<BalanceStep> steps = PlanSteps(state, condition, options_);
  std::erase_if(steps, [&](const BalanceStep& step) {
    return step.change && step.change->kind == ShardChange::Kind::kRemove &&
           ports_.delays_removal && ports_.delays_removal(step.shard);
  });
  plan_at_ = ports_.clock->Now() + (steps.empty() ? kSlowInterval : Duration::zero());
  for (const BalanceStep& step : steps) {
    if (!step.change) {
      Explain(step);
      continue;
    }
    // One that fails is planned again, if it is still needed.
    ++proposals_;
    ports_.service->ProposeSystemCommand(EncodeShardChange(*step.change),
                                         OnExecutor([this, step](const Result<Reply>& reply) {
                                           --proposals_;
                                           if (reply && !reply->IsError()) Explain(step);
                                         }));
  }
}

void NodeBalancer::Explain(const BalanceStep& step) {
  if (survey_) survey_->OnStep(step);
  if (ports_.log) ports_.log(step.shard, step.text);
  ports_.metrics
      ->GetCounter("balancer_steps_total", "Steps that the balancer has taken on this node.",
                   {{"reason", std::string(step.cause)}})
      .Increment();
}

}  // namespace

std::shared_ptr<Balancer> Balancer::Start(NodeId self, const BalanceOptions& options,
                                          BalancerPorts ports) {
  auto balancer = std::make_shared<NodeBalancer>(self, options, std::move(ports));
  balancer->ScheduleRound(kRoundInterval);
  return balancer;
}

bool Balancer::IsItsCall(std::string_view request) {
  return request.starts_with(kReportMark);
}

}  // namespace seshat
