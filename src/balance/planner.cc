#include "planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <functional>
#include <map>
#include <ranges>
#include <tuple>
#include <utility>

#include "distribution.h"
#include "load_rules.h"
#include "seshat/base/check.h"
#include "seshat/cluster/zone_map.h"

namespace seshat {
namespace {

// Hashing spreads keys evenly. So a shard with this many times the mean bytes per slot owes
// them to a few keys or hash tags, and no split divides those.
constexpr double kDensityMax = 3;
// Splits for load stop at this many shards for each node.
constexpr std::size_t kShardsPerNodeMax = 2;
// A shard is split for load only if it has this many times the commands of the mean node.
constexpr double kLoadAboveMeanMin = 1.15;
// A node that is catching up would slow a new shard down, so it counts as having this many more
// replicas. It is not left out, because it may catch up only after the load has been spread.
constexpr std::size_t kReplicasForCatchingUp = 2;
// What has merged must grow by this factor before it splits again.
constexpr std::uint64_t kGrowthAfterMerge = 8;

bool Includes(const std::vector<NodeId>& nodes, NodeId node) {
  return std::ranges::find(nodes, node) != nodes.end();
}

std::vector<NodeId> WithReplaced(std::vector<NodeId> nodes, NodeId from, NodeId to) {
  std::ranges::replace(nodes, from, to);
  std::ranges::sort(nodes);
  return nodes;
}

std::string ListText(const std::vector<NodeId>& nodes) {
  std::string text;
  for (const NodeId node : nodes)
    text += fmt::format("{}{}", text.empty() ? "" : ",", node.value());
  return text;
}

std::string WeightText(std::size_t weight, double value) {
  return weight == 0 ? fmt::format("{:.0f} MiB", value / (1 << 20))
                     : fmt::format("{:.0f} commands/s", value);
}

std::uint64_t SplitBytesForDisks(const std::vector<NodeCondition>& nodes) {
  constexpr std::uint64_t kMin = std::uint64_t{8} << 30;
  constexpr std::uint64_t kMax = std::uint64_t{64} << 30;
  std::uint64_t smallest = 0;
  for (const NodeCondition& node : nodes) {
    if (node.disk_bytes != 0 && (smallest == 0 || node.disk_bytes < smallest)) {
      smallest = node.disk_bytes;
    }
  }
  return std::clamp(smallest / 4, kMin, kMax);
}

// How many of the highest `slots` have about half of the commands. The commands of the slots that
// `traffic` does not list are taken to lie evenly.
std::size_t SlotsOfUpperHalf(const SlotSet& slots, const ShardTraffic& traffic) {
  double unlisted = traffic.commands;
  for (const auto& [slot, commands] : traffic.by_slot) unlisted -= commands;
  const std::size_t count = slots.Count();
  const double each = std::max(unlisted, traffic.commands / 100) / static_cast<double>(count);
  std::size_t best = count / 2;
  double best_error = traffic.commands;
  std::size_t lower = 0;
  double below = 0;
  for (const SlotRange& range : slots) {
    for (Slot slot = range.first; slot <= range.last && ++lower < count; slot = slot.Next()) {
      const auto listed = traffic.by_slot.find(slot);
      below += each + (listed == traffic.by_slot.end() ? 0 : listed->second);
      const double error = std::abs(below - traffic.commands / 2);
      if (error >= best_error) continue;
      best_error = error;
      best = count - lower;
    }
  }
  return best;
}

// One run of PlanSteps. Each step changes its picture, so that the next one reckons with it.
class Plan {
 public:
  Plan(const ClusterState& state, const ClusterCondition& condition, const BalanceOptions& options);

  std::vector<BalanceStep> Make() &&;

 private:
  // A member that reports and is not leaving.
  struct Host {
    NodeId id;
    NodeCondition condition;
    std::size_t replicas = 0;
  };
  struct Shard {
    const ShardPlacement* placement = nullptr;
    ShardCondition condition;
    std::vector<NodeId> nodes;  // once its replicas have moved
    std::size_t slots = 0;      // once its slots have moved
    bool is_moving = false;     // slots or replicas
    bool is_whole = false;      // it has a leader, and all its nodes are hosts
    bool has_step = false;

    GroupId id() const { return placement->group; }
    bool IsFirst() const { return id() == kFirstDataGroup; }
    bool IsFree() const { return !is_moving && !has_step && condition.leader != kNoNode; }
    Weights weights() const {
      return {static_cast<double>(condition.bytes), condition.traffic.commands};
    }
  };
  using Take = std::function<void(const Distribution::Shift&, std::string_view cause,
                                  const std::string& reason)>;

  void RemoveIfUnused(Shard& shard);
  void Repair(Shard& shard);
  void SpreadOverZones(Shard& shard);
  void SplitForCount();
  void SplitForSize();
  // Makes as many equal shards as there are nodes, over several runs. False: that is not needed.
  bool SpreadOverNodes();
  void EvenSlots(const std::string& reason);
  void SplitBusy();
  void VacateFirst();
  void MergeCold();
  void EvenReplicas();
  void EvenLeaders();

  void Split(Shard& shard, std::size_t slots, std::string_view cause, const std::string& reason);
  void MoveSlots(Shard& from, Shard& to, std::size_t slots, const std::string& reason);
  void Place(Shard& shard, std::vector<NodeId> nodes, std::string_view cause,
             const std::string& reason);
  void Add(Shard& shard, BalanceStep step, const std::string& reason);
  // Takes the shifts of one remedy. False: there is none.
  bool Even(Distribution& distribution, bool of_leaders, const Distribution::IsAllowed& is_allowed,
            const Take& take);
  // The host to add to `nodes`: in the zone that has the fewest of them, then with the fewest
  // replicas, and then the least busy. Null: no host is left.
  const Host* BestHost(const std::vector<NodeId>& nodes) const;
  // Adds hosts until there are enough, or no host is left. With `may_wait` it also stops where a
  // silent node would give a better spread, which saves copying the shard twice.
  void FillUp(std::vector<NodeId>& nodes, bool may_wait) const;
  // The node to drop from `nodes`: in the zone that has the most of them, and then with the most
  // replicas. Pre: all are hosts.
  NodeId MostCrowded(const std::vector<NodeId>& nodes) const;
  void CountReplicas(const std::vector<NodeId>& nodes, bool are_added);
  // Whether a split would let the shard's keys spread over more nodes than have them now.
  bool HasSpareHost(const Shard& shard) const;
  // Why the shard is too busy, if a split would relieve it. Otherwise empty.
  std::string WhyBusy(const Shard& shard) const;
  // The number of shards that merges must leave.
  std::size_t CountToKeep() const;
  bool MayMerge(const Shard& shard) const;
  bool MayMove() const { return replica_moves_ + slot_moves_ < options_.moves_max; }
  Shard& ShardOf(GroupId group) {
    return *std::ranges::lower_bound(shards_, group, {}, &Shard::id);
  }
  Weights Floor() const {
    // A few commands are worth a shift if they keep a node busy.
    const bool is_any_busy = std::ranges::any_of(
        hosts_, [&](const Host& host) { return host.condition.busy_for > LoadPatience(options_); });
    return {static_cast<double>(options_.split_bytes) / 2,
            is_any_busy ? 1 : static_cast<double>(HeavyLoad(options_)) / 10};
  }

  const ClusterState& state_;
  const ClusterCondition& condition_;
  const BalanceOptions& options_;
  const ZoneMap zones_;
  std::vector<Host> hosts_;
  std::vector<NodeId> silent_;  // members that are neither hosts, nor leaving, nor dead
  std::map<NodeId, std::size_t> host_of_;
  std::map<NodeId, Duration> dead_;  // and for how long they have been silent
  std::size_t replicas_ = 0;         // that a shard can have, once silent nodes are back
  std::vector<Shard> shards_;
  std::size_t serving_ = 0;  // shards with slots
  ShardTraffic traffic_;     // of all shards
  std::size_t replica_moves_ = 0;
  std::size_t slot_moves_ = 0;
  std::vector<BalanceStep> steps_;
};

Plan::Plan(const ClusterState& state, const ClusterCondition& condition,
           const BalanceOptions& options)
    : state_(state), condition_(condition), options_(options), zones_(state) {
  const bool has_zones = zones_.CountZones() > 0;
  for (std::size_t i = 0; i < state.members.size(); ++i) {
    const NodeId id = state.members[i].id;
    const NodeCondition& node = condition.nodes[i];
    if (state.members[i].is_leaving) continue;
    // An initial member may report before it has registered its zone.
    const bool is_zone_unknown = has_zones && state.members[i].store_id.empty();
    if (node.silence < kSilentAfter && !is_zone_unknown) {
      host_of_[id] = hosts_.size();
      hosts_.push_back({.id = id, .condition = node});
    } else if (node.silence >= options.dead_after) {
      dead_[id] = node.silence;
      continue;
    } else {
      silent_.push_back(id);
    }
    replicas_ = std::min(replicas_ + 1, options.replicas);
  }
  for (std::size_t i = 0; i < state.shards.size(); ++i) {
    Shard& shard = shards_.emplace_back();
    shard.placement = &state.shards[i];
    shard.condition = condition.shards[i];
    traffic_.Add(shard.condition.traffic);
    shard.nodes = shard.IsFirst() ? shard.placement->replicas : shard.placement->wanted;
    shard.slots = shard.placement->slots.Count();
    shard.is_moving = shard.nodes != shard.placement->replicas;
    shard.is_whole =
        shard.condition.leader != kNoNode &&
        std::ranges::all_of(shard.nodes, [&](NodeId n) { return host_of_.contains(n); });
    // A move that waits for a silent node must not hold up the others.
    const bool is_stuck =
        shard.condition.leader == kNoNode || std::ranges::any_of(shard.nodes, [&](NodeId n) {
          return !host_of_.contains(n) && !Includes(shard.placement->replicas, n);
        });
    if (shard.is_moving && !is_stuck) ++replica_moves_;
  }
  for (const SlotMove& move : state.moves) {
    // Nor must a move whose shard has lost its majority. A new shard needs time to elect.
    const auto is_lost = [&](GroupId group) {
      const ShardCondition& shard = ShardOf(group).condition;
      return shard.leader == kNoNode && shard.silence >= options.dead_after;
    };
    const auto dead =
        std::ranges::count_if(move.founders, [&](NodeId node) { return dead_.contains(node); });
    const bool is_target_lost =
        move.IsPreloading() ? 2 * dead >= std::ssize(move.founders) : is_lost(move.to);
    if (!is_lost(move.from) && !is_target_lost) ++slot_moves_;
    const std::size_t slots = move.is_handed_over ? 0 : move.slots.Count();
    ShardOf(move.from).is_moving = true;
    ShardOf(move.from).slots -= slots;
    if (move.IsPreloading()) {
      ++serving_;
      CountReplicas(move.founders, true);
    } else {
      ShardOf(move.to).is_moving = true;
      ShardOf(move.to).slots += slots;
    }
  }
  for (const Shard& shard : shards_) {
    if (shard.slots == 0) continue;
    ++serving_;
    if (!shard.IsFirst()) CountReplicas(shard.nodes, true);
  }
}

std::vector<BalanceStep> Plan::Make() && {
  if (hosts_.empty()) return {};
  for (Shard& shard : shards_) {
    if (shard.IsFirst()) continue;
    RemoveIfUnused(shard);
    Repair(shard);
  }
  for (Shard& shard : shards_) SpreadOverZones(shard);
  SplitForCount();
  if (options_.is_on) {
    if (!SpreadOverNodes()) {
      SplitForSize();
      SplitBusy();
      VacateFirst();
      MergeCold();
    }
    // The picture lacks the shards that these steps make.
    if (steps_.empty()) EvenReplicas();
    if (steps_.empty()) EvenLeaders();
  }
  return std::move(steps_);
}

void Plan::RemoveIfUnused(Shard& shard) {
  if (shard.slots > 0 || shard.condition.unchanged_for <= options_.remove_after ||
      state_.MoveOf(shard.id()) != nullptr) {
    return;
  }
  Add(shard,
      {.change = ShardChange{.kind = ShardChange::Kind::kRemove},
       .cause = "unused",
       .text = "ends"},
      "it has no slots");
}

void Plan::Repair(Shard& shard) {
  // Without a leader nobody could carry it out. Moves of slots do not count here: repairs go first.
  if (shard.has_step || shard.condition.leader == kNoNode) return;
  if (shard.is_whole && shard.nodes.size() == replicas_) return;
  if (shard.nodes == shard.placement->replicas && replica_moves_ >= options_.moves_max) return;
  std::string_view cause = "replica_count";
  std::string reason = fmt::format("shards.replicas is {}", options_.replicas);
  std::vector<NodeId> nodes;
  std::vector<NodeId> dead;
  for (const NodeId node : shard.nodes) {
    const ClusterMember* const member = state_.FindMember(node);
    if (member == nullptr || member->is_leaving) {
      cause = "leaving_node";
      reason = fmt::format("node {} is leaving", node.value());
    } else {
      (dead_.contains(node) ? dead : nodes).push_back(node);
    }
  }
  while (shard.is_whole && nodes.size() > replicas_) std::erase(nodes, MostCrowded(nodes));
  FillUp(nodes, /*may_wait=*/dead.empty());
  // A dead node that nobody can replace keeps its replica: it may come back.
  for (const NodeId node : dead) {
    if (nodes.size() < options_.replicas &&
        std::ranges::binary_search(shard.placement->replicas, node)) {
      nodes.push_back(node);
      continue;
    }
    cause = "dead_node";
    reason = fmt::format("node {} has been silent for {} s", node.value(),
                         dead_.at(node) / std::chrono::seconds(1));
  }
  // Wait for a node that is silent or full rather than go on with fewer replicas.
  if (nodes.size() < std::min(replicas_, shard.nodes.size())) return;
  const auto alive = std::ranges::count_if(nodes, [&](NodeId n) { return host_of_.contains(n); });
  if (2 * static_cast<std::size_t>(alive) <= nodes.size()) return;
  std::ranges::sort(nodes);
  if (nodes != shard.nodes) Place(shard, std::move(nodes), cause, reason);
}

void Plan::SpreadOverZones(Shard& shard) {
  if (shard.IsFirst() || shard.slots == 0 || !shard.IsFree() || !shard.is_whole ||
      replica_moves_ >= options_.moves_max) {
    return;
  }
  const NodeId from = MostCrowded(shard.nodes);
  const std::size_t peers = zones_.CountPeers(from, shard.nodes);
  if (peers == 0) return;
  const Host* const to = BestHost(shard.nodes);
  if (to == nullptr || zones_.CostOfMove(shard.nodes, from, to->id) >= 0) return;
  Place(shard, WithReplaced(shard.nodes, from, to->id), "zones",
        fmt::format("{} of its {} replicas are in zone {}", peers + 1, shard.nodes.size(),
                    zones_.ZoneOf(from)));
}

void Plan::SplitForCount() {
  if (serving_ >= options_.count_min) return;
  std::vector<Shard*> largest;
  largest.reserve(shards_.size());
  for (Shard& shard : shards_) largest.push_back(&shard);
  std::ranges::sort(largest, std::greater(), &Shard::slots);
  for (Shard* const shard : largest) {
    if (serving_ >= options_.count_min || !MayMove()) return;
    // How many shards of the final size it is to become.
    std::size_t parts = (shard->slots * options_.count_min + kSlotCount / 2) / kSlotCount;
    if (parts < 2 && shard->slots < largest.front()->slots) return;
    parts = std::max<std::size_t>(parts, 2);
    Split(*shard, shard->slots * (parts / 2) / parts, "shard_count",
          fmt::format("shards.count_min is {}", options_.count_min));
  }
}

void Plan::SplitForSize() {
  double total = 0;
  for (const Shard& shard : shards_) total += shard.weights()[0];
  for (Shard& shard : shards_) {
    const ShardCondition& condition = shard.condition;
    // Commands across shards cost more, so a split must gain room.
    if (condition.bytes <= options_.split_bytes || condition.is_shrinking || condition.is_held ||
        !HasSpareHost(shard)) {
      continue;
    }
    const double own = shard.weights()[0];
    if (own >= kDensityMax * static_cast<double>(shard.slots) / kSlotCount * total) continue;
    Split(shard, shard.slots / 2, "large_shard",
          fmt::format("it has {}, more than shards.split_bytes", WeightText(0, own)));
  }
}

std::string Plan::WhyBusy(const Shard& shard) const {
  const ShardCondition& condition = shard.condition;
  const ShardTraffic& traffic = condition.traffic;
  const auto leader = host_of_.find(condition.leader);
  // Nodes are often added one after another, and the split should be for all of them.
  if (leader == host_of_.end() || condition_.members_unchanged_for < LoadPatience(options_)) {
    return "";
  }
  const NodeCondition& node = hosts_[leader->second].condition;
  if (!condition.is_hot && node.busy_for <= LoadPatience(options_)) return "";
  // Just after a move, the figures still count the slots that have left.
  if (condition.unchanged_for < LoadPatience(options_) || condition.is_held ||
      !IsLoadOnKeys(traffic) || DominantSlot(traffic) || NeedsCoordinator(traffic) ||
      !HasSpareHost(shard)) {
    return "";
  }
  if (serving_ == 1 && hosts_.size() < NodesForASplit(traffic, options_.replicas)) return "";
  // What shard 1 costs the nodes beyond its replicas ends when it is split.
  const bool is_any_idle =
      shard.IsFirst() || std::ranges::any_of(hosts_, [](const Host& host) {
        return !host.condition.is_full && host.condition.cpu.Highest() < kIdleCpu;
      });
  // Otherwise something else keeps the leader busy, such as its own clients.
  const bool is_above_mean =
      traffic.commands * static_cast<double>(hosts_.size()) > kLoadAboveMeanMin * traffic_.commands;
  if (!is_any_idle || !is_above_mean) return "";
  if (!condition.is_hot) return CpuText(condition.leader, node.cpu);
  return fmt::format("shard {} takes {}, more than shards.split_commands_per_second",
                     shard.id().value(), WeightText(1, traffic.commands));
}

bool Plan::SpreadOverNodes() {
  std::string reason(kForAllNodes);
  if (!condition_.is_spreading) {
    if (serving_ >= hosts_.size() || NeedsCoordinator(traffic_)) return false;
    std::string why;
    for (const Shard& shard : shards_) {
      if (why.empty() && !IsOnFewSlots(shard.condition.traffic)) why = WhyBusy(shard);
    }
    if (why.empty()) return false;
    reason += ", since " + why;
  }
  if (hosts_.size() <= options_.replicas) return false;
  const std::size_t steps_before = steps_.size();
  EvenSlots(reason);
  // A spreading may pause until a new shard has a leader. Other splits would then leave odd sizes.
  return condition_.is_spreading || steps_.size() > steps_before || slot_moves_ > 0;
}

// Each slot moves once. Shards give what they have too much of, and shard 1 gives everything.
void Plan::EvenSlots(const std::string& reason) {
  const std::size_t count = std::max(hosts_.size() + silent_.size(), options_.count_min);
  const std::size_t share = (kSlotCount + count - 1) / count;
  const std::size_t tolerance = share / 20;
  bool first_serves = shards_.front().slots > 0;
  const auto may_change = [](const Shard& shard) {
    return shard.slots > 0 && shard.IsFree() && !shard.condition.is_held;
  };
  for (Shard& from : shards_) {
    if (!MayMove()) return;
    if (!may_change(from) || (!from.IsFirst() && from.slots <= share + tolerance)) continue;
    const std::size_t surplus = from.IsFirst() ? from.slots : from.slots - share;
    if (serving_ - (first_serves ? 1 : 0) < count) {
      const std::size_t slots = surplus <= share + tolerance ? surplus : share;
      Split(from, slots, "hot_shard", reason);
      if (from.has_step && slots == from.slots) first_serves = false;
      continue;
    }
    Shard* to = nullptr;
    for (Shard& shard : shards_ | std::views::drop(1)) {
      if (may_change(shard) && shard.is_whole && shard.slots < (to ? to->slots : share))
        to = &shard;
    }
    if (to != nullptr) MoveSlots(from, *to, std::min(surplus, share - to->slots), reason);
  }
}

// For load that equal shards would not even out, or have not.
void Plan::SplitBusy() {
  for (Shard& shard : shards_) {
    if (serving_ >= kShardsPerNodeMax * hosts_.size()) return;
    if (serving_ < hosts_.size() && !IsOnFewSlots(shard.condition.traffic)) continue;
    const std::string why = WhyBusy(shard);
    if (why.empty()) continue;
    Split(shard, SlotsOfUpperHalf(shard.placement->slots, shard.condition.traffic), "hot_shard",
          why);
  }
}

bool Plan::HasSpareHost(const Shard& shard) const {
  if (hosts_.size() <= options_.replicas) return false;
  // Shard 1 is on every node, and its parts would not be.
  return shard.IsFirst() || std::ranges::any_of(hosts_, [&](const Host& host) {
           return !host.condition.is_full && !Includes(shard.nodes, host.id);
         });
}

void Plan::VacateFirst() {
  Shard& first = shards_.front();
  if (serving_ < std::max<std::size_t>(2, options_.count_min) ||
      hosts_.size() <= options_.replicas || first.condition.is_held) {
    return;
  }
  Split(first, first.slots, "first_shard", "shard 1 takes room on every node");
}

void Plan::MergeCold() {
  std::vector<Shard*> cold;
  for (Shard& shard : shards_) {
    if (MayMerge(shard)) cold.push_back(&shard);
  }
  // Neighbors merge, which keeps the ranges of slots few.
  std::ranges::sort(cold, {},
                    [](const Shard* shard) { return shard->placement->slots.begin()->first; });
  const std::size_t count_min = CountToKeep();
  for (std::size_t i = 0; i + 1 < cold.size() && serving_ > count_min && MayMove(); ++i) {
    // The smaller one is copied, unless it is shard 1, which never ends.
    const auto [from, to] = std::ranges::minmax({cold[i], cold[i + 1]}, {}, [](const Shard* shard) {
      return std::tuple(shard->IsFirst(), shard->condition.bytes, shard->id());
    });
    const std::uint64_t bytes = from->condition.bytes + to->condition.bytes;
    if (bytes > options_.split_bytes / kGrowthAfterMerge) continue;
    Add(*from,
        {.change = ShardChange{.kind = ShardChange::Kind::kMoveSlots,
                               .to = to->id(),
                               .slots = from->placement->slots},
         .cause = "cold_shard",
         .text = fmt::format("merges into shard {}", to->id().value())},
        fmt::format("both are cold, and have {} together",
                    WeightText(0, static_cast<double>(bytes))));
    ++slot_moves_;
    --serving_;
    ++i;
  }
}

// A node with a lower setting must not merge what another would split again. So while the setting
// of any member is unknown, all shards stay.
std::size_t Plan::CountToKeep() const {
  if (!silent_.empty() || !dead_.empty()) return serving_;
  std::size_t count = options_.count_min;
  for (const Host& host : hosts_) {
    if (host.condition.count_min == 0) return serving_;
    count = std::max<std::size_t>(count, host.condition.count_min);
  }
  return count;
}

bool Plan::MayMerge(const Shard& shard) const {
  // VacateFirst would take from shard 1 what it gets.
  if (shard.IsFirst() && hosts_.size() > options_.replicas) return false;
  return shard.slots > 0 && shard.IsFree() && shard.is_whole && !shard.condition.is_held &&
         shard.condition.cold_for >= options_.merge_after &&
         std::ranges::none_of(
             shard.nodes, [&](NodeId node) { return hosts_[host_of_.at(node)].condition.is_full; });
}

void Plan::EvenReplicas() {
  // The shards that a spreading has yet to make will go to the nodes with the fewest replicas.
  if (!MayMove() || (condition_.is_spreading && slot_moves_ > 0)) return;
  std::vector<Distribution::Item> items;
  for (std::size_t i = 0; i < shards_.size(); ++i) {
    if (shards_[i].IsFirst() || shards_[i].slots == 0) continue;
    for (const NodeId node : shards_[i].nodes) {
      const auto host = host_of_.find(node);
      if (host != host_of_.end()) items.push_back({i, host->second, shards_[i].weights()});
    }
  }
  Distribution distribution(hosts_.size(), std::move(items), Floor());
  const auto is_allowed = [this](const Distribution::Shift& shift) {
    const Shard& shard = shards_[shift.shard];
    const Host& to = hosts_[shift.to];
    return shard.IsFree() && shard.is_whole && !shard.condition.is_held && !to.condition.is_full &&
           !to.condition.is_behind && !Includes(shard.nodes, to.id) &&
           zones_.CostOfMove(shard.nodes, hosts_[shift.from].id, to.id) <= 0;
  };
  const auto take = [this](const Distribution::Shift& shift, std::string_view cause,
                           const std::string& reason) {
    Shard& shard = shards_[shift.shard];
    Place(shard, WithReplaced(shard.nodes, hosts_[shift.from].id, hosts_[shift.to].id), cause,
          reason);
  };
  while (MayMove() && Even(distribution, false, is_allowed, take)) {
  }
}

void Plan::EvenLeaders() {
  std::vector<Distribution::Item> items;
  for (std::size_t i = 0; i < shards_.size(); ++i) {
    const auto host = host_of_.find(shards_[i].condition.leader);
    if (shards_[i].slots == 0 || host == host_of_.end()) continue;
    items.push_back({i, host->second, {0, shards_[i].weights()[1]}});
  }
  Distribution distribution(hosts_.size(), std::move(items), Floor());
  const auto is_allowed = [this](const Distribution::Shift& shift) {
    const Shard& shard = shards_[shift.shard];
    const Host& to = hosts_[shift.to];
    return shard.IsFree() && !shard.condition.is_leader_held && !to.condition.is_unfit &&
           !to.condition.is_full && !to.condition.is_behind &&
           to.condition.silence < kOverdueAfter && Includes(shard.nodes, to.id);
  };
  const auto take = [this](const Distribution::Shift& shift, std::string_view cause,
                           const std::string& reason) {
    const NodeId to = hosts_[shift.to].id;
    Add(shards_[shift.shard],
        {.leader = to,
         .cause = cause,
         .text = fmt::format("moves its leader from node {} to {}", hosts_[shift.from].id.value(),
                             to.value())},
        reason);
  };
  while (steps_.size() < options_.moves_max && Even(distribution, true, is_allowed, take)) {
  }
}

bool Plan::Even(Distribution& distribution, bool of_leaders,
                const Distribution::IsAllowed& is_allowed, const Take& take) {
  // A relay of replicas would copy data more than once.
  Distribution::Remedy remedy = distribution.ForCounts(is_allowed, of_leaders);
  std::string_view cause = of_leaders ? "leaders" : "replicas";
  std::string more = fmt::format("{} {}", distribution.CountOf(remedy.from), cause);
  std::string less = fmt::to_string(distribution.CountOf(remedy.to));
  if (remedy.shifts.empty()) {
    // While slots move, their keys count twice.
    if (slot_moves_ > 0) return false;
    remedy = distribution.ForWeights([&](const Distribution::Shift& shift) {
      const ShardCondition& shard = shards_[shift.shard].condition;
      return shard.unchanged_for >= options_.rest && !shard.is_shrinking &&
             (!of_leaders || shard.led_for >= options_.rest) && is_allowed(shift);
    });
    // An exchange waits until there is room for both halves, or nothing else moves.
    if (!of_leaders && replica_moves_ > 0 &&
        replica_moves_ + remedy.shifts.size() > options_.moves_max) {
      return false;
    }
    cause = remedy.weight == 0 ? "bytes" : "load";
    more = WeightText(remedy.weight, distribution.WeightOf(remedy.from, remedy.weight));
    less = WeightText(remedy.weight, distribution.WeightOf(remedy.to, remedy.weight));
  }
  for (const Distribution::Shift& shift : remedy.shifts) {
    const bool is_direct = shift.from == remedy.from && shift.to == remedy.to;
    take(shift, cause,
         fmt::format("{}node {} has {}, node {} has {}",
                     is_direct ? "" : "one of several moves, because ",
                     hosts_[remedy.from].id.value(), more, hosts_[remedy.to].id.value(), less));
    distribution.Apply(shift);
  }
  return !remedy.shifts.empty();
}

void Plan::Split(Shard& shard, std::size_t slots, std::string_view cause,
                 const std::string& reason) {
  if (slots == 0 || !shard.IsFree() || !MayMove()) return;
  ShardChange change{.slots = shard.placement->slots.Highest(slots)};
  FillUp(change.replicas, /*may_wait=*/true);
  if (change.replicas.size() < replicas_) return;
  std::ranges::sort(change.replicas);
  CountReplicas(change.replicas, true);
  ++slot_moves_;
  if (slots < shard.slots) ++serving_;
  std::string text = fmt::format("gives slots {} to a new shard on nodes {}",
                                 change.slots.ToString(), ListText(change.replicas));
  Add(shard, {.change = std::move(change), .cause = cause, .text = std::move(text)}, reason);
}

void Plan::MoveSlots(Shard& from, Shard& to, std::size_t slots, const std::string& reason) {
  ShardChange change{.kind = ShardChange::Kind::kMoveSlots,
                     .to = to.id(),
                     .slots = from.placement->slots.Highest(slots)};
  ++slot_moves_;
  to.is_moving = true;
  std::string text =
      fmt::format("gives slots {} to shard {}", change.slots.ToString(), to.id().value());
  Add(from, {.change = std::move(change), .cause = "hot_shard", .text = std::move(text)}, reason);
}

void Plan::Place(Shard& shard, std::vector<NodeId> nodes, std::string_view cause,
                 const std::string& reason) {
  ++replica_moves_;
  if (shard.slots > 0) {
    CountReplicas(shard.nodes, false);
    CountReplicas(nodes, true);
  }
  Add(shard,
      {.change = ShardChange{.kind = ShardChange::Kind::kMoveReplicas, .replicas = nodes},
       .cause = cause,
       .text = fmt::format("moves from nodes {} to {}", ListText(shard.nodes), ListText(nodes))},
      reason);
  shard.nodes = std::move(nodes);
}

void Plan::Add(Shard& shard, BalanceStep step, const std::string& reason) {
  shard.has_step = true;
  step.shard = shard.id();
  step.text = fmt::format("shard {} {}: {}", shard.id().value(), step.text, reason);
  if (step.change) {
    step.change->shard = shard.id();
    step.change->reason = reason;
  }
  steps_.push_back(std::move(step));
}

const Plan::Host* Plan::BestHost(const std::vector<NodeId>& nodes) const {
  // Among equals the choice varies. Otherwise the same nodes would share all their shards, and
  // two of them would take all the work of a third that fails.
  const std::size_t start = (state_.shard_map_version + steps_.size()) * (nodes.size() + 1);
  const Host* best = nullptr;
  std::tuple<std::size_t, std::size_t, int> best_rank;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const Host& host = hosts_[(start + i) % hosts_.size()];
    const std::size_t work =
        host.replicas + (host.condition.is_behind ? kReplicasForCatchingUp : 0);
    const std::tuple rank(zones_.CountPeers(host.id, nodes), work, host.condition.cpu.Rank());
    const bool is_better = best == nullptr || rank < best_rank;
    if (!is_better || host.condition.is_full || Includes(nodes, host.id)) continue;
    best = &host;
    best_rank = rank;
  }
  return best;
}

void Plan::FillUp(std::vector<NodeId>& nodes, bool may_wait) const {
  while (nodes.size() < replicas_) {
    const Host* const best = BestHost(nodes);
    if (best == nullptr) return;
    const auto spreads_better = [&](NodeId node) {
      return !Includes(nodes, node) &&
             zones_.CountPeers(node, nodes) < zones_.CountPeers(best->id, nodes);
    };
    if (may_wait && std::ranges::any_of(silent_, spreads_better)) return;
    nodes.push_back(best->id);
  }
}

NodeId Plan::MostCrowded(const std::vector<NodeId>& nodes) const {
  return std::ranges::max(nodes, {}, [&](NodeId node) {
    return std::tuple(zones_.CountPeers(node, nodes), hosts_[host_of_.at(node)].replicas, node);
  });
}

void Plan::CountReplicas(const std::vector<NodeId>& nodes, bool are_added) {
  for (const NodeId node : nodes) {
    const auto host = host_of_.find(node);
    if (host == host_of_.end()) continue;
    std::size_t& count = hosts_[host->second].replicas;
    count = are_added ? count + 1 : count - 1;
  }
}

}  // namespace

std::vector<BalanceStep> PlanSteps(const ClusterState& state, const ClusterCondition& condition,
                                   const BalanceOptions& options) {
  SESHAT_CHECK(condition.nodes.size() == state.members.size() &&
               condition.shards.size() == state.shards.size());
  // One node with a lower setting must not take copies from all shards when it comes to lead.
  BalanceOptions agreed = options;
  agreed.replicas = state.ReplicasOfAShard(options.replicas);
  for (const NodeCondition& node : condition.nodes) {
    agreed.replicas = std::max(agreed.replicas, std::min<std::size_t>(node.replicas, kMembersMax));
  }
  if (agreed.split_bytes == 0) agreed.split_bytes = SplitBytesForDisks(condition.nodes);
  return Plan(state, condition, agreed).Make();
}

}  // namespace seshat
