#include "seshat/archive/cut_collector.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cut_rounds.h"
#include "seshat/base/mutex.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/raft/group_registry.h"
#include "seshat/v1/cut.pb.h"

namespace seshat {
namespace {

constexpr char kCutMark = 7;  // no protobuf message starts with it
// The pause after a hold is at least this many times as long, so a slow node makes cuts rarer
// instead of stalling the writes of all shards.
constexpr int kPausePerHold = 10;
constexpr int kRetriesPerInterval = 10;
constexpr std::chrono::milliseconds kCutMillisecond{1};

// A report that the node's groups fill in, on their own executors.
// Threads: thread-safe.
class PendingCutReport {
 public:
  using Done = UniqueFunction<void(v1::CutMessage&)>;

  // `done` runs within the last of `parts` calls of Add.
  PendingCutReport(v1::CutMessage request, std::size_t parts, Done done)
      : done_(std::move(done)), report_(std::move(request)), missing_(parts) {
    report_.set_is_report(true);
  }

  void Add(GroupId group, const std::optional<HeldLog>& end) {
    v1::CutMessage complete;
    {
      const MutexLock lock(mutex_);
      if (end) {
        v1::CutReplica& replica = *report_.add_replicas();
        replica.set_group_id(group.value());
        replica.set_term(end->term.value());
        replica.set_last_index(end->index.value());
        for (const NodeId node : end->configuration.voters) replica.add_voters(node.value());
        for (const NodeId node : end->configuration.voters_outgoing) {
          replica.add_voters_outgoing(node.value());
        }
      }
      if (--missing_ > 0) return;
      complete.Swap(&report_);
    }
    done_(complete);
  }

 private:
  Done done_;
  Mutex mutex_;
  v1::CutMessage report_ SESHAT_GUARDED_BY(mutex_);
  std::size_t missing_ SESHAT_GUARDED_BY(mutex_);
};

std::vector<CutReplica> ReplicasOfReport(const v1::CutMessage& report) {
  std::vector<CutReplica> replicas;
  for (const v1::CutReplica& replica : report.replicas()) {
    Configuration members;
    for (const std::uint64_t node : replica.voters()) members.voters.emplace_back(node);
    for (const std::uint64_t node : replica.voters_outgoing()) {
      members.voters_outgoing.emplace_back(node);
    }
    replicas.push_back({GroupId(replica.group_id()), Term(replica.term()),
                        LogIndex(replica.last_index()), std::move(members)});
  }
  return replicas;
}

// Threads: owned by its executor, except OnMessage and the methods marked below.
class NodeCutCollector final : public CutCollector,
                               public std::enable_shared_from_this<NodeCutCollector> {
 public:
  NodeCutCollector(NodeId self, const CutOptions& options, CutCollectorPorts ports)
      : self_(self), options_(options), ports_(std::move(ports)) {}

  Status OnMessage(NodeId from, std::string_view payload) override;
  void BeginAfter(Duration pause) {
    ports_.executor->PostAt(ports_.clock->Now() + pause, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->Begin();
    });
  }

 private:
  struct Attempt {
    CollectedCut cut;
    CutRounds rounds;
    MonotonicTime began_at;
    std::set<NodeId> answered = {};            // in round 1
    Duration first_round{0};                   // how long it took
    std::map<NodeId, UnixMillis> clocks = {};  // the wall clocks at `began_at`, estimated
  };

  // These four run on any thread.
  void Send(NodeId to, const v1::CutMessage& message);
  void Receive(NodeId from, v1::CutMessage message);
  void Answer(NodeId collector, const v1::CutMessage& request);
  // A task for the executor that runs `step` if attempt `number` is still in progress.
  UniqueFunction<void()> DuringAttempt(std::uint64_t number, UniqueFunction<void()> step);

  void Begin();
  void AskAll(bool is_second_round);
  void OnFirstReport(NodeId from, const v1::CutMessage& report);
  void OnSecondReport(NodeId from, const v1::CutMessage& report);
  void EndFirstRound();
  void ConfirmShardMap();
  void GiveUp();
  void Succeed(UnixMillis group_time);
  void Fail(const char* reason, Duration next_hold_timeout);
  void End(Duration pause, Duration next_hold_timeout);
  Duration AttemptTimeout() const { return 2 * options_.hold_timeout_max; }
  Duration FittingHoldTimeout(Duration at_least = {}) const {
    return std::clamp(std::max(3 * attempt_->first_round, at_least), options_.hold_timeout_min,
                      options_.hold_timeout_max);
  }

  const NodeId self_;
  const CutOptions options_;
  const CutCollectorPorts ports_;

  std::uint64_t attempts_ = 0;
  std::optional<Attempt> attempt_;
  Duration hold_timeout_ = options_.hold_timeout_min;  // 0 while a hold would be in vain
};

Status NodeCutCollector::OnMessage(NodeId from, std::string_view payload) {
  v1::CutMessage message;
  if (!IsItsMessage(payload) ||
      !message.ParseFromArray(payload.data() + 1, static_cast<int>(payload.size() - 1))) {
    return MakeError(ErrorCode::kInvalidArgument, "a CutMessage does not decode");
  }
  Receive(from, std::move(message));
  return {};
}

void NodeCutCollector::Send(NodeId to, const v1::CutMessage& message) {
  if (to == self_) return Receive(self_, message);
  ports_.transport->Send(to, Channel::kControl, kCutMark + message.SerializeAsString());
}

void NodeCutCollector::Receive(NodeId from, v1::CutMessage message) {
  if (!message.is_report()) return Answer(from, message);
  const std::uint64_t number = message.attempt();
  ports_.executor->Post(DuringAttempt(number, [this, from, report = std::move(message)] {
    // Numbers repeat after a restart, but never within a term.
    if (Term(report.system_term()) != attempt_->cut.system_term) return;
    const Duration elapsed = ports_.clock->Now() - attempt_->began_at;
    if (elapsed >= AttemptTimeout()) return GiveUp();  // its clock reading is too old to use
    attempt_->clocks[from] = {report.wall_clock_ms() - elapsed / kCutMillisecond};
    report.is_second_round() ? OnSecondReport(from, report) : OnFirstReport(from, report);
  }));
}

void NodeCutCollector::Answer(NodeId collector, const v1::CutMessage& request) {
  const Duration hold =
      std::min<Duration>(std::chrono::microseconds(request.hold_us()), options_.hold_timeout_max);
  const auto groups = ports_.groups->All();
  const auto report = std::make_shared<PendingCutReport>(
      request, groups.size(), [weak = weak_from_this(), collector](v1::CutMessage& complete) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        complete.set_wall_clock_ms(self->ports_.clock->WallNow().value);
        self->Send(collector, complete);
      });
  for (const auto& [group, driver] : groups) {
    if (group == kSystemGroup) {
      report->Add(group, std::nullopt);
    } else if (driver->view().is_leader) {
      driver->HoldLog(hold, std::bind_front(&PendingCutReport::Add, report, group));
    } else {
      // The view is recent enough: it shows a term before a vote in that term is durable and sent.
      report->Add(group, HeldLog{.term = Term(driver->view().term)});
    }
  }
}

UniqueFunction<void()> NodeCutCollector::DuringAttempt(std::uint64_t number,
                                                       UniqueFunction<void()> step) {
  return [weak = weak_from_this(), number, step = std::move(step)]() mutable {
    const auto self = weak.lock();
    if (self != nullptr && self->attempt_ && self->attempts_ == number) step();
  };
}

void NodeCutCollector::Begin() {
  const std::shared_ptr<GroupDriver> system = ports_.groups->Find(kSystemGroup);
  std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  if (system == nullptr || !system->view().is_leader || !cluster->IsBootstrapped()) {
    return BeginAfter(options_.interval);
  }
  std::vector<GroupId> shards;
  for (const ShardPlacement& shard : cluster->shards) shards.push_back(shard.group);
  const MonotonicTime now = ports_.clock->Now();
  attempt_ = Attempt{.cut = {{}, Term(system->view().term), std::move(cluster), {}},
                     .rounds = CutRounds(shards),
                     .began_at = now};
  ports_.executor->PostAt(now + AttemptTimeout(), DuringAttempt(++attempts_, [this] { GiveUp(); }));
  AskAll(false);
}

void NodeCutCollector::AskAll(bool is_second_round) {
  v1::CutMessage request;
  request.set_system_term(attempt_->cut.system_term.value());
  request.set_attempt(attempts_);
  request.set_is_second_round(is_second_round);
  if (!is_second_round) {
    request.set_hold_us(static_cast<std::uint32_t>(hold_timeout_ / std::chrono::microseconds(1)));
  }
  for (const ClusterMember& member : attempt_->cut.cluster->members) Send(member.id, request);
}

void NodeCutCollector::OnFirstReport(NodeId from, const v1::CutMessage& report) {
  CutRounds& rounds = attempt_->rounds;
  if (rounds.state() != CutRounds::State::kFirstRound) return;
  rounds.OnFirstReport(from, ReplicasOfReport(report));
  if (rounds.state() == CutRounds::State::kSecondRound) return EndFirstRound();
  attempt_->answered.insert(from);
  if (attempt_->answered.size() == attempt_->cut.cluster->members.size()) GiveUp();
}

void NodeCutCollector::EndFirstRound() {
  attempt_->cut.time = ports_.clock->WallNow();
  attempt_->first_round = ports_.clock->Now() - attempt_->began_at;
  AskAll(true);
}

void NodeCutCollector::OnSecondReport(NodeId from, const v1::CutMessage& report) {
  CutRounds& rounds = attempt_->rounds;
  if (rounds.state() != CutRounds::State::kSecondRound) return;
  rounds.OnSecondReport(from, ReplicasOfReport(report));
  switch (rounds.state()) {
    case CutRounds::State::kValid:
      return ConfirmShardMap();
    case CutRounds::State::kLogGrew:
      return Fail("log_grew", FittingHoldTimeout(2 * hold_timeout_));
    case CutRounds::State::kLeaderChanged:
      return Fail("leader_changed", FittingHoldTimeout());
    default:
      return;
  }
}

// The map must have been current between the rounds, or the cut could lack a shard with keys.
void NodeCutCollector::ConfirmShardMap() {
  const std::shared_ptr<GroupDriver> system = ports_.groups->Find(kSystemGroup);
  if (system == nullptr) return;
  auto compare = DuringAttempt(attempts_, [this, group_time = system->CurrentStamp()] {
    if (*ports_.cluster->Get() == *attempt_->cut.cluster) return Succeed(group_time);
    Fail("map_changed", FittingHoldTimeout());
  });
  system->RequestRead([executor = ports_.executor,
                       compare = std::move(compare)](const Result<ReadPermit>& permit) mutable {
    if (permit) executor->Post(std::move(compare));
  });
}

// Until an attempt gets all its answers again, further ones hold no writes.
void NodeCutCollector::GiveUp() {
  if (attempt_->rounds.state() != CutRounds::State::kFirstRound) return Fail("no_quorum", {});
  EndFirstRound();
  Fail("no_leader", {});
}

void NodeCutCollector::Succeed(UnixMillis group_time) {
  CollectedCut cut = std::move(attempt_->cut);
  cut.positions = attempt_->rounds.Positions();
  std::vector<UnixMillis> clocks = {cut.time};
  for (const auto& [node, clock] : attempt_->clocks) {
    if (node != self_) clocks.push_back({clock.value + attempt_->first_round / kCutMillisecond});
  }
  cut.time = ChooseCutTime(cut.time, std::move(clocks), group_time);
  ports_.metrics->GetCounter("archive_cuts_total", "Valid cuts that this node has collected.", {})
      .Increment();
  End(options_.interval, FittingHoldTimeout());
  ports_.on_cut(std::move(cut));
}

void NodeCutCollector::Fail(const char* reason, Duration next_hold_timeout) {
  ports_.metrics
      ->GetCounter("archive_cut_failures_total", "Attempts at a cut that have failed.",
                   {{"reason", reason}})
      .Increment();
  End(options_.interval / kRetriesPerInterval, next_hold_timeout);
}

void NodeCutCollector::End(Duration pause, Duration next_hold_timeout) {
  const Duration held = std::min(attempt_->first_round, hold_timeout_);
  ports_.metrics
      ->GetHistogram("archive_cut_hold_seconds", "How long an attempt at a cut held new writes.",
                     {}, {0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.4})
      .Observe(std::chrono::duration<double>(held).count());
  attempt_.reset();
  hold_timeout_ = next_hold_timeout;
  BeginAfter(std::max(pause, kPausePerHold * held));
}

}  // namespace

std::shared_ptr<CutCollector> CutCollector::Start(NodeId self, const CutOptions& options,
                                                  CutCollectorPorts ports) {
  auto collector = std::make_shared<NodeCutCollector>(self, options, std::move(ports));
  collector->BeginAfter(options.interval);
  return collector;
}

bool CutCollector::IsItsMessage(std::string_view payload) {
  return payload.starts_with(kCutMark);
}

}  // namespace seshat
