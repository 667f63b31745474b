#include "shard_simulation.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "archive_checks.h"
#include "bundle_drills.h"
#include "drill.h"
#include "seshat/cluster/clock_skew.h"
#include "seshat/raft/group_preload.h"
#include "seshat/v1/command.pb.h"
#include "seshat/v1/shard.pb.h"
#include "shard_checks.h"
#include "shard_operator.h"
#include "world.h"

namespace seshat {
namespace {

// The slots in equal parts, each on three nodes. Some clusters have yet to be upgraded.
ClusterState FoundedWithShards(const SimOptions& options, Random& random) {
  const std::size_t nodes = options.nodes;
  const std::size_t shards = options.shards;
  ClusterState state = FoundedCluster(nodes);
  const bool archives = options.mode == SimMode::kArchive;
  if (archives) state.limits.key_bytes_max = TimedWrites::kKeyBytesMax;
  if (random.Chance(1, 4)) state.feature_level = kFeatureLevelLiveMin;
  state.shards.front().replicas.resize(std::min(nodes, kMembersMax));
  for (std::size_t i = 1; i < shards; ++i) {
    std::set<NodeId> chosen;
    for (std::size_t j = 0; j < 3; ++j)
      chosen.insert(NodeId(1 + (i + j * (1 + i / nodes % 7)) % nodes));
    const std::vector<NodeId> replicas(chosen.begin(), chosen.end());
    SlotSet& left = state.shards.front().slots;
    const SlotSet slots = left.Highest(left.Count() / (shards - i + 1));
    left = left.Without(slots);
    state.last_group = state.last_group.Next();
    state.shards.push_back(
        {.group = state.last_group, .slots = slots, .replicas = replicas, .wanted = replicas});
  }
  return state;
}

// Only the object store has faults in such a run, so its archive may have no gap.
bool IsCalm(const SimOptions& options) {
  return options.mode == SimMode::kArchive && options.seed % 5 == 0;
}

// It does in seconds what would take minutes.
BalanceOptions HastyBalance(std::size_t shards) {
  return {.count_min = shards + 2,
          .split_load = 100,
          .dead_after = std::chrono::seconds(2),
          .rest = std::chrono::seconds(1),
          .merge_after = std::chrono::seconds(1),
          .remove_after = std::chrono::seconds(1)};
}

std::vector<std::string> CommandsIn(const std::string& record) {
  v1::VersionedLogEntry entry;
  v1::ProposalBatch batch;
  if (!entry.ParseFromString(record) || entry.entry_type() != v1::LOG_ENTRY_TYPE_NORMAL ||
      !batch.ParseFromString(entry.data())) {
    return {};
  }
  return {batch.commands().begin(), batch.commands().end()};
}

std::vector<std::string> CommandsOf(SimNode& node, const AppliedFact& fact) {
  return CommandsIn(node.disk().CurrentRecord(fact.group, fact.index).value_or(""));
}

// For the trace.
std::string DescribeCommand(const std::string& bytes) {
  if (const auto step = StepIn(bytes)) return step->ShortDebugString();
  v1::DataCommand command;
  return command.ParseFromString(bytes) ? command.ShortDebugString() : "what does not decode";
}

class ShardSimulation final : public SimWorld {
 public:
  explicit ShardSimulation(const SimOptions& options)
      : SimWorld(options),
        map_(std::make_shared<ClusterState>(FoundedWithShards(options, scheduler_.random()))),
        shard_checks_(*map_, report_.shards, failure_handler()),
        aims_at_moves_(scheduler_.random().Chance(1, 2)) {
    Random& random = scheduler_.random();
    const std::size_t chunk_bytes = std::size_t{64} << random.Below(8);
    const std::uint64_t bytes_per_second = random.Chance(1, 2) ? 50'000 : 0;
    // Derived from the seed, so that the recorded seeds keep their other random choices.
    const std::size_t changes_bytes_max = std::size_t{1000} << (options.seed % 8);
    const Duration step_delay_max = std::chrono::milliseconds(random.Chance(1, 2) ? 3 : 0);
    const Duration lag_max = std::chrono::milliseconds(random.Chance(1, 4) ? 250 : 0);
    const bool balances = random.Chance(1, 4) || options.shards > 1;
    const bool changes_members =
        random.Chance(1, 2) && std::ranges::count(options.without, Fault::kChangeMembers) == 0;
    // They run from the start, and know the cluster as it was founded: no log has that.
    const std::size_t newcomers = changes_members ? 1 + random.Below(2) : 0;
    const std::vector<NodeId>& voters = map_->shards.front().replicas;
    if (options.mode == SimMode::kArchive) {
      archive_.emplace(scheduler_, *map_, IsCalm(options), report_.shards, failure_handler());
      archive_->options().on_cut = [this](NodeId collector, const CollectedCut& cut) {
        archive_->OnCut(cut);
        scheduler_.After(Duration(0), [this, collector, cut] { AimAtCut(collector, cut); });
      };
    }
    Populate(options.nodes + newcomers, [&](SimNodeOptions& node) {
      if (node.id <= voters.back()) node.configuration.voters = voters;
      node.founded = map_;
      if (archive_) node.archive = &archive_->options();
      if (balances) node.balance = HastyBalance(options.shards);
      node.move_chunk_bytes = chunk_bytes * personality_.CopyScale();
      node.move_bytes_per_second_max = bytes_per_second * personality_.CopyScale();
      node.move_changes_bytes_max = changes_bytes_max * personality_.CopyScale();
      node.step_delay_max = step_delay_max;
      node.lag_max = lag_max;
      node.snapshot_chunk_bytes *= 16;
    });
    if (lag_max > Duration(0) && random.Chance(1, 2)) clients_->FavorTokens();
    Watch(kSystemGroup, voters);
    OnMap(map_);
    operator_ = std::make_unique<ShardOperator>(scheduler_, nodes_, options.shards,
                                                [this](GroupId group) { return MayRemove(group); });
    if (changes_members) operator_->ChangeMembers(/*removes=*/balances);
    nemesis_->AimBy([this] {
      const std::size_t place = scheduler_.random().Below(map_->shards.size() + 1);
      return place == 0 ? kSystemGroup : map_->shards[place - 1].group;
    });
  }

 private:
  void Begin() override {
    operator_->Start();
    if (archive_) archive_->Start(nodes_, /*uses_mset=*/options_.seed % 4 == 3);
  }

  // Shard 1 coordinates, and the system group tells the nodes where slots and replicas have moved.
  std::vector<GroupId> GroupsOf(const std::vector<std::string>& keys) const override {
    std::vector<GroupId> groups;
    for (const std::string& key : keys) {
      const Slot slot = SlotOf(key);
      for (const ShardPlacement& shard : map_->shards) {
        if (!shard.slots.Contains(slot)) continue;
        groups.push_back(shard.group);
        const std::set<NodeId>& voters = checks_.at(shard.group).memberships.present().voters;
        if (!std::ranges::equal(voters, shard.replicas)) groups.push_back(kSystemGroup);
      }
      for (const SlotMove& move : map_->moves) {
        if (move.IsPreloading() || !move.slots.Contains(slot)) continue;
        groups.insert(groups.end(), {move.from, move.to, kSystemGroup});
      }
    }
    groups.push_back(kFirstDataGroup);
    return groups;
  }

  bool MayRemove(GroupId group) const {
    return shard_checks_.IsIdle(group) && std::ranges::none_of(nodes_, [&](SimNode* node) {
             return archive_ && node->Leads(kSystemGroup) && node->archiver().DelaysRemoval(group);
           });
  }

  void OnLogWrite(const SimDisk& disk, const LogWrite& write) override {
    if (write.group == kFirstDataGroup && nemesis_ && nemesis_->AwaitsDecision())
      AimAtDecision(write);
    if (!archive_ || !write.start || write.install) return;
    archive_->OnCompaction(write.group, disk.CurrentFirst(write.group), write.start->first_index);
  }

  void OnCommitted(SimNode& node, const AppliedFact& fact) override {
    if (scheduler_.prints_trace()) PrintEntry(node, fact);
    if (archive_) archive_->OnCommitted(fact);
    if (fact.group != kSystemGroup) WatchSteps(node, fact);
    const bool is_alone = std::exchange(has_batch_ended_, fact.state_digest.has_value());
    if (!has_batch_ended_) return;
    if (fact.group == kSystemGroup) return OnMap(node.cluster());
    const std::uint64_t moves_before = report_.shards.moves;
    const bool is_step = shard_checks_.OnState(fact.group, *node.disk().CopyRows(fact.group));
    const SlotMove* const move = map_->MoveOf(fact.group);
    if (!is_step || move == nullptr) return;
    if (report_.shards.moves > moves_before && is_alone && CommandsOf(node, fact).size() == 1)
      CheckCopy(*move, node);
    if (!aims_at_moves_ || !scheduler_.random().Chance(1, 8)) return;
    const GroupId group = scheduler_.random().Chance(2, 3) ? move->from : move->to;
    scheduler_.After(scheduler_.Between(Duration(0), 10 * personality_.links.delay_high),
                     [this, group] { nemesis_->StrikeAt(group); });
  }

  // Runs that do not aim faults at moves aim them at transactions.
  void WatchSteps(SimNode& node, const AppliedFact& fact) {
    for (const std::string& bytes : CommandsOf(node, fact)) {
      const std::optional<v1::ShardStep> step = StepIn(bytes);
      if (!step) continue;
      shard_checks_.OnStep(fact.group, *step);
      if (step->has_correct_clock()) {
        clock_bounds_.OnCorrection(step->correct_clock().offset_ms(),
                                   step->correct_clock().shift_ms());
      }
      if (step->has_order()) CheckTimeOf(step->order());
      const bool decides = step->decide().writes_size() > 1;
      const bool is_aim = decides || step->has_lock() || step->has_park() || step->has_order();
      if (aims_at_moves_ || !is_aim || !scheduler_.random().Chance(1, decides ? 20 : 200)) continue;
      scheduler_.After(Duration(0),
                       [this, coordinator = NodeId(step->id().node()), leader = node.id()] {
                         nemesis_->Interrupt(coordinator, leader);
                       });
    }
  }

  // Keys would expire early in a shard whose clock is far behind the bundle's time. A node cannot
  // tell how long its calls took on the way there, which may double the limit.
  void CheckTimeOf(const v1::BundleOrder& order) {
    for (const std::uint64_t shard : order.shards()) {
      const UnixMillis time = TimeOf(GroupId(shard));
      if (time == UnixMillis() || order.time_ms() <= time.value + 2 * kClockSkewMsMax) continue;
      Fail(fmt::format("a bundle's time is {} ms ahead of the clock of shard {}",
                       order.time_ms() - time.value, shard));
    }
  }

  void CheckCopy(const SlotMove& move, SimNode& target) const {
    const LogIndex newest = checks_.at(move.from).invariants.highest_committed();
    for (SimNode* source : nodes_) {
      const GroupDriver* const driver = source->FindDriver(move.from);
      if (driver == nullptr || LogIndex(driver->view().applied.load()) != newest) continue;
      return shard_checks_.CheckCopy(move.slots, *source->disk().CopyRows(move.from),
                                     *target.disk().CopyRows(move.to));
    }
  }

  void PrintEntry(SimNode& node, const AppliedFact& fact) const {
    for (const std::string& bytes : CommandsOf(node, fact)) {
      v1::SystemCommand system;
      const bool is_system = fact.group == kSystemGroup && system.ParseFromString(bytes);
      scheduler_.Print(fmt::format("group {} commits {:.600}", fact.group.value(),
                                   is_system ? system.ShortDebugString() : DescribeCommand(bytes)),
                       node.id());
    }
  }

  void OnMap(std::shared_ptr<const ClusterState> map) {
    for (const ShardPlacement& shard : map->shards) {
      Invariants& invariants = Watch(shard.group, shard.Founders()).invariants;
      const ShardPlacement* const before = map_->FindShard(shard.group);
      const SlotMove* const move = map->MoveOf(shard.group);
      if (before == nullptr && move != nullptr && move->preload != 0) {
        invariants.OnPreloaded(LogIndex(move->preload), kPreloadTerm);
      }
      if (before != nullptr && before->replicas != shard.replicas) ++report_.shards.placements;
    }
    for (const ShardPlacement& shard : map_->shards) {
      if (!map->HasEnded(shard.group)) continue;
      checks_.at(shard.group).invariants.OnEnded();
      jobs_->OnShardRemoved(shard.group);
      ++report_.shards.removals;
    }
    for (const SlotMove& move : map->moves) AimAtPreload(move);
    WatchMembers(*map);
    if (archive_) archive_->OnMap(*map);
    map_ = std::move(map);
  }

  void AimAtDecision(const LogWrite& write) {
    for (const LogRecord& record : write.records) {
      for (const std::string& bytes : CommandsIn(record.value)) {
        const std::optional<v1::ShardStep> step = StepIn(bytes);
        if (step && step->decide().writes_size() > 1)
          return nemesis_->Deafen(NodeId(step->id().node()));
      }
    }
  }

  void AimAtPreload(const SlotMove& move) {
    const SlotMove* const before = map_->MoveOf(move.to);
    const bool has_begun = move.preload > (before == nullptr ? 0 : before->preload);
    Random& random = scheduler_.random();
    if (!has_begun || !move.IsPreloading() || !aims_at_moves_ || !random.Chance(1, 2)) return;
    const NodeId founder = move.founders[random.Below(move.founders.size())];
    scheduler_.After(scheduler_.Between(Duration(0), 20 * personality_.links.delay_high),
                     [this, founder, source = move.from, hits_source = random.Chance(1, 2)] {
                       if (hits_source) return nemesis_->StrikeAt(source);
                       nemesis_->Interrupt(founder, founder);
                     });
  }

  // Takes away a cut's last entry, or leaves the next cut a leader that has been replaced.
  void AimAtCut(NodeId collector, const CollectedCut& cut) {
    Random& random = scheduler_.random();
    const GroupId shard = cut.cluster->shards[random.Below(cut.cluster->shards.size())].group;
    const bool is_durable = std::ranges::any_of(nodes_, [&](SimNode* node) {
      return node->id() != collector &&
             node->disk().DurableRecord(shard, cut.positions.at(shard).index);
    });
    if (!is_durable && random.Chance(1, 4)) return nemesis_->BlinkAllBut(collector);
    if (!random.Chance(1, 16)) return;
    for (SimNode* node : nodes_) {
      if (node->id() != collector && node->Leads(shard))
        nemesis_->DeposeUnnoticed(*node, shard, collector);
    }
  }

  void WatchMembers(const ClusterState& map) {
    for (const ShardPlacement& shard : map.shards) {
      for (const NodeId node : shard.replicas) {
        if (!shard.IsOnEveryNode() && node.value() > options_.nodes) joined_.insert(node);
      }
    }
    for (const NodeId node : map.removed) {
      if (map_->WasRemoved(node)) continue;
      scheduler_.After(Duration(0), [this, node] { nodes_[node.value() - 1]->Retire(); });
    }
    report_.shards.joins = joined_.size();
    report_.shards.leaves = map.removed.size();
  }

  // Moves must end while clients go on. Then everything comes to rest, and from there on no command
  // may fail.
  void Recover() override {
    operator_->Stop();
    clients_->SpareDatabases();
    for (SimNode* node : nodes_) {
      node->StopBalancing();
      node->StopLagging();
    }
    scheduler_.Note("healing", kNoNode);
    const SimTime healed_at = scheduler_.now();
    const SimTime drained_at = network_.drained_at();
    nemesis_->Heal(nodes_);
    if (archive_) archive_->Heal();
    Await([this] { return FindMove(); });
    clients_->Stop();
    for (const auto& [group, checks] : checks_)
      committed_with_clients_[group] = checks.invariants.highest_committed();
    Await([this] { return FindUnrest(); });
    report_.recovery = scheduler_.now() - healed_at;
    // A delayed message is still a fault: a late TimeoutNow can cost an election.
    if (scheduler_.now() < drained_at) {
      scheduler_.RunUntil(drained_at);
      Await([this] { return FindUnrest(); });
    }
    clients_->DemandReplies();
    scheduler_.RunUntil(scheduler_.now() + std::chrono::milliseconds(200));
    clients_->Stop();
    Await([this] { return FindUnrest(); });
    if (!archive_) return RunDrills();
    Await([this, committed = archive_->Committed()]() -> std::optional<std::string> {
      if (archive_->HasRestored(committed)) return std::nullopt;
      return "the archive is behind";
    });
    // Retention must spare what idle shards still need.
    if (scheduler_.random().Chance(1, 4))
      scheduler_.RunUntil(scheduler_.now() + std::chrono::seconds(5));
  }

  void RunDrills() {
    if (report_.failure || !map_->moves.empty()) return;
    const std::shared_ptr<const ClusterState> map = map_;  // a drill may replace it
    if (const auto wrong = DrillBundles(scheduler_, network_, nodes_, *map, report_.shards))
      Fail(*wrong);
    Await([this] { return FindUnrest(); });
  }

  void Await(const std::function<std::optional<std::string>()>& find_obstacle) {
    const SimTime deadline = scheduler_.now() + 2 * options_.recovery_max;
    while (!scheduler_.is_halted()) {
      scheduler_.RunUntil(scheduler_.now() + std::chrono::milliseconds(100));
      for (SimNode* node : nodes_) {
        if (!node->is_running()) node->Start();  // it was stopping
      }
      const std::optional<std::string> obstacle = find_obstacle();
      if (!obstacle) return;
      if (scheduler_.now() >= deadline) Fail("long after healing " + *obstacle);
    }
  }

  // 0 while it has no leader.
  UnixMillis TimeOf(GroupId group) const {
    const auto leader =
        std::ranges::find_if(nodes_, [&](SimNode* node) { return node->Leads(group); });
    return leader == nodes_.end() ? UnixMillis() : (*leader)->FindDriver(group)->CurrentStamp();
  }

  // Keys with lifetimes do not move to a shard whose clock is ahead: they would expire early.
  bool WaitsForClocks(const SlotMove& move) const {
    const UnixMillis source = TimeOf(move.from);
    return !move.is_handed_over && source != UnixMillis() &&
           TimeOf(move.to).value > source.value + 450;
  }

  std::optional<std::string> FindMove() const {
    const auto found = std::ranges::find_if_not(
        map_->moves, [this](const SlotMove& each) { return WaitsForClocks(each); });
    if (found == map_->moves.end()) return std::nullopt;
    const SlotMove& move = *found;
    return fmt::format("slots still move from shard {} to shard {}", move.from.value(),
                       move.to.value());
  }

  std::optional<std::string> FindUnrest() const {
    if (clients_->IsAwaitingReplies()) return "clients wait";
    if (jobs_->IsAwaitingReplies()) return "a client of jobs has no reply";
    if (auto move = FindMove()) return move;
    if (auto lag = FindLag(kSystemGroup, map_->DesiredVoters())) return "the system group " + *lag;
    for (const ShardPlacement& shard : map_->shards) {
      if (const auto unrest = FindUnrest(shard))
        return fmt::format("shard {} {}", shard.group.value(), *unrest);
    }
    for (const ClusterMember& member : map_->members) {
      if (member.is_leaving ? !map_->HasShardsToGiveAway(member.id) : !map_->IsPlaced(member.id)) {
        return fmt::format("node {} is still {}", member.id.value(),
                           member.is_leaving ? "leaving" : "joining");
      }
      SimNode* const node = nodes_[member.id.value() - 1];
      if (!member.is_leaving && node->is_running() && !node->service().HasLoadedUsers())
        return fmt::format("node {} has not loaded the users", member.id.value());
      for (const GroupId group : node->disk().Groups()) {
        const ShardPlacement* const shard = map_->FindShard(group);
        if (group == kSystemGroup || (shard != nullptr && shard->Names(node->id()))) continue;
        return fmt::format("node {} keeps a replica of shard {}", node->id().value(),
                           group.value());
      }
    }
    return std::nullopt;
  }

  std::optional<std::string> FindUnrest(const ShardPlacement& shard) const {
    const bool is_everywhere = shard.group == kFirstDataGroup;
    if (!std::ranges::equal(checks_.at(shard.group).memberships.present().voters, shard.replicas) ||
        (!is_everywhere && shard.replicas != shard.wanted)) {
      return "has other voters than the map wants";
    }
    if (auto lag = FindLag(shard.group, is_everywhere ? map_->DesiredVoters() : shard.replicas))
      return lag;
    if (map_->MoveOf(shard.group) != nullptr) return std::nullopt;  // it waits for the clocks
    SimNode& node = *nodes_[shard.replicas.front().value() - 1];
    return shard_checks_.FindUnrest(shard, *node.disk().CopyRows(shard.group), TimeOf(shard.group));
  }

  std::optional<std::string> FindLag(GroupId group, const std::vector<NodeId>& replicas) const {
    // A move that waits for the clocks is tried again and again, so its shards never come to rest.
    const auto earlier = committed_with_clients_.find(group);
    const LogIndex committed =
        map_->MoveOf(group) != nullptr && earlier != committed_with_clients_.end()
            ? earlier->second
            : checks_.at(group).invariants.highest_committed();
    for (const NodeId id : replicas) {
      const GroupDriver* const driver = nodes_[id.value() - 1]->FindDriver(group);
      if (driver == nullptr || LogIndex(driver->view().applied.load()) < committed) {
        return fmt::format("lags on node {}", id.value());
      }
      const std::uint64_t leader = driver->view().leader.load();
      if (leader == 0 || !nodes_[leader - 1]->Leads(group))
        return fmt::format("has no leader that node {} knows", id.value());
      // A leader waits up to a second for wall clocks that disagree, and grants no read meanwhile.
      if (id == NodeId(leader) && driver->GetStatus().time == UnixMillis())
        return "has a leader that does not know the time";
    }
    return std::nullopt;
  }

  std::shared_ptr<const ClusterState> map_;             // the newest that any node has
  std::map<GroupId, LogIndex> committed_with_clients_;  // when they stopped, after healing
  ShardChecks shard_checks_;
  const bool aims_at_moves_;
  bool has_batch_ended_ = true;  // with the entry that was committed last
  std::set<NodeId> joined_;      // newcomers that have voted in a shard other than the first
  std::unique_ptr<ShardOperator> operator_;
  std::optional<ArchiveChecks> archive_;
};

}  // namespace

SimReport RunShardSimulation(const SimOptions& options) {
  SimOptions adjusted = options;
  if (IsCalm(options)) {
    for (const Fault fault : Faults()) adjusted.without.push_back(fault);
  }
  return ShardSimulation(adjusted).Run();
}

}  // namespace seshat
