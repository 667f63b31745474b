#include "simulation.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <iterator>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "group_time_check.h"
#include "script_lease_check.h"
#include "shard_simulation.h"
#include "world.h"
#include "write_census.h"

namespace seshat {
namespace {

constexpr std::array<std::string_view, 4> kModeNames = {"safety", "liveness", "shards", "archive"};

// One data group, and no system group.
class Simulation final : public SimWorld {
 public:
  explicit Simulation(const SimOptions& options) : SimWorld(options) {
    std::vector<NodeId> founders;
    for (std::size_t i = 1; i <= options_.nodes; ++i) founders.push_back(NodeId(i));
    Populate(founders.size() + personality_.spare_nodes, [&](SimNodeOptions& node) {
      if (node.id <= founders.back()) node.configuration.voters = founders;
      if (is_upgraded_late_) node.feature_level = kFeatureLevelLiveMin;
    });
    group_ = &Watch(kSimGroup, founders);
    clients_->OnSend([this](const CommandText& command) { write_census_.OnSent(command); });
  }

 private:
  void Begin() override {
    if (personality_.audits_reads) group_->reads.Start();
    WatchTime();
    if (!is_upgraded_late_) return;
    // The nodes do not learn of the new level at the same moment.
    const SimTime rise = scheduler_.Between(Duration(0), options_.faults_for / 2);
    for (SimNode* node : nodes_) {
      scheduler_.At(rise + scheduler_.Between(Duration(0), std::chrono::milliseconds(200)),
                    [node] { node->RaiseFeatureLevel(); });
    }
  }

  std::vector<GroupId> GroupsOf(const std::vector<std::string>& /*keys*/) const override {
    return {kSimGroup};
  }

  void OnLeader() override {
    CheckWhoKnowsTime();
    if (personality_.leases) return;
    // After the leader's first commit, which would hide a missing entry.
    scheduler_.After(std::chrono::milliseconds(300), [this] { script_leases_.Probe(nodes_); });
  }

  // How old a leader's word may be when a node that has restarted hears its first; and how far a
  // learner's reckoning may be ahead of what the only voter knows after an outage.
  Duration LatenessMax() const {
    const auto& faults = personality_.faults;
    const bool may_wait = std::ranges::find(faults, Fault::kPause) != faults.end() ||
                          std::ranges::find(faults, Fault::kTransfer) != faults.end() ||
                          std::ranges::find(faults, Fault::kChangeMembers) != faults.end() ||
                          personality_.links.straggler_permille > 0 ||
                          !personality_.links.cut_loses_payloads;
    return may_wait ? std::chrono::seconds(5) : std::chrono::milliseconds(300);
  }

  void OnCommitted(SimNode& node, const AppliedFact& fact) override {
    const auto record = node.disk().CurrentRecord(kSimGroup, fact.index);
    if (record) write_census_.OnCommitted(*record);
  }

  // A leader that is elected by nodes that have all restarted begins anew.
  void CheckWhoKnowsTime() {
    const auto has_forgotten = [this](NodeId id) {
      SimNode& node = *nodes_[id.value() - 1];
      return !node.is_running() || node.driver().GetStatus().time.value == 0;
    };
    if (group_->memberships.MayBeQuorum(has_forgotten)) time_check_.OnForgotten();
  }

  void WatchTime() {
    CheckWhoKnowsTime();
    for (const auto& node : nodes_) {
      ReadPermit permit;
      if (!node->is_running() || !node->driver().TryLeaseRead(permit)) continue;
      time_check_.OnTime(scheduler_.now(), node->driver().GetStatus().core.term,
                         permit.leader_time);
    }
    scheduler_.After(std::chrono::milliseconds(20), [this] { WatchTime(); });
  }

  // The nodes of `healed` that are to come back: members of the group.
  std::vector<SimNode*> MembersOf(const std::vector<SimNode*>& healed) const {
    const std::set<NodeId> members = group_->memberships.present().Everyone();
    std::vector<SimNode*> chosen;
    std::ranges::copy_if(healed, std::back_inserter(chosen),
                         [&](SimNode* node) { return members.contains(node->id()); });
    return chosen;
  }

  // Heals, and waits until every healed member has applied something that was written since.
  void Recover() override {
    const std::vector<SimNode*> core =
        options_.mode == SimMode::kLiveness ? nemesis_->PickMajority() : nodes_;
    scheduler_.Note("healing", kNoNode, core.size());
    const LogIndex before = group_->invariants.highest_committed();
    const SimTime healed_at = scheduler_.now();
    nemesis_->Heal(core);
    if (options_.mode == SimMode::kLiveness) nemesis_->IsolateAllBut(core);
    clients_->UseOnly(MembersOf(core));  // who has left cannot know it, and parks writes
    jobs_->UseOnly(MembersOf(core));

    const SimTime deadline = healed_at + options_.recovery_max;
    while (scheduler_.now() < deadline && !scheduler_.is_halted()) {
      scheduler_.RunUntil(scheduler_.now() + std::chrono::milliseconds(10));
      // Faults that were to end by themselves may still restart or pause a node: keep it healed.
      const bool has_recovered = std::ranges::all_of(MembersOf(core), [&](SimNode* node) {
        return node->is_running() && LogIndex(node->driver().view().applied.load()) > before.Next();
      });
      if (has_recovered) {
        report_.recovery = scheduler_.now() - healed_at;
        return Settle(core);
      }
      for (SimNode* node : core) {
        if (!node->is_running()) node->Start();
      }
    }
    Fail(fmt::format(
        "no progress on a healed majority within {} s",
        std::chrono::duration_cast<std::chrono::seconds>(options_.recovery_max).count()));
  }

  // Until nothing has been committed for 2 s. A node that was paused and is cut off in one
  // direction may bring late what clients asked of it before.
  void AwaitQuiet() {
    const SimTime deadline = scheduler_.now() + options_.recovery_max;
    SimTime since = scheduler_.now();
    LogIndex committed = group_->invariants.highest_committed();
    while (scheduler_.now() < std::min(since + std::chrono::seconds(2), deadline) &&
           !scheduler_.is_halted()) {
      scheduler_.RunUntil(scheduler_.now() + std::chrono::milliseconds(10));
      if (group_->invariants.highest_committed() == committed) continue;
      committed = group_->invariants.highest_committed();
      since = scheduler_.now();
    }
  }

  // With nothing new to do, all healed members must come to stand at the same index, and no change
  // of members stays half done.
  void Settle(const std::vector<SimNode*>& core) {
    clients_->Stop();
    AwaitQuiet();
    jobs_->UseOnly(MembersOf(core));  // a change of members may have ended only now
    if (scheduler_.is_halted()) return;
    if (!group_->memberships.present().outgoing.empty())
      Fail("a joint configuration is never left");
    for (SimNode* node : core) {
      const bool leads = node->is_running() && node->driver().view().is_leader.load();
      if (leads && !group_->memberships.present().voters.contains(node->id())) {
        Fail(fmt::format("node {} leads and is no voter", node->id().value()));
      }
    }
    for (SimNode* node : MembersOf(core)) {
      if (!node->is_running()) continue;
      const LogIndex applied(node->driver().view().applied.load());
      if (applied == group_->invariants.highest_committed()) continue;
      Fail(fmt::format("node {} stands at {} while {} is committed, 2 s after the last commit",
                       node->id().value(), applied.value(),
                       group_->invariants.highest_committed().value()));
    }
  }

  const bool is_upgraded_late_ = scheduler_.random().Chance(1, 6);
  GroupChecks* group_ = nullptr;
  WriteCensus write_census_{failure_handler()};
  ScriptLeaseCheck script_leases_{[this] { return group_->invariants.highest_committed(); },
                                  failure_handler()};
  GroupTimeCheck time_check_{LatenessMax(), failure_handler()};
};

}  // namespace

std::optional<SimMode> ParseMode(std::string_view name) {
  const auto* const at = std::ranges::find(kModeNames, name);
  if (at == kModeNames.end()) return std::nullopt;
  return static_cast<SimMode>(at - kModeNames.begin());
}

SimReport RunSimulation(const SimOptions& options) {
  if (options.HasShards()) return RunShardSimulation(options);
  return Simulation(options).Run();
}

std::string ReplayCommand(const SimOptions& options) {
  std::string more = options.shards > 1 ? fmt::format(" --shards {}", options.shards) : "";
  if (options.ttl_clients != SimOptions().ttl_clients) {
    more += fmt::format(" --ttl-clients {}", options.ttl_clients);
  }
  for (const Fault fault : options.without) more += fmt::format(" --without {}", ToString(fault));
  return fmt::format("seshat-sim --seed {} --nodes {} --seconds {} --mode {}{}", options.seed,
                     options.nodes,
                     std::chrono::duration_cast<std::chrono::seconds>(options.faults_for).count(),
                     kModeNames.at(static_cast<std::size_t>(options.mode)), more);
}

}  // namespace seshat
