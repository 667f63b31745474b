#include "planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <tuple>
#include <utility>

#include "distribution.h"
#include "seshat/base/check.h"
#include "seshat/cluster/zone_map.h"

namespace seshat {
namespace {

// Hashing spreads keys evenly. So a shard with this many times the mean bytes or load per slot owes
// them to a few keys or hash tags, and no split divides those.
constexpr double kDensityMax = 3;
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
      return {static_cast<double>(condition.bytes), static_cast<double>(condition.load)};
    }
  };
  using Take = std::function<void(const Distribution::Shift&, std::string_view cause,
                                  const std::string& reason)>;

  void RemoveIfUnused(Shard& shard);
  void Repair(Shard& shard);
  void SpreadOverZones(Shard& shard);
  void SplitForCount();
  void SplitForWeights();
  void VacateFirst();
  void MergeCold();
  void EvenReplicas();
  void EvenLeaders();

  void Split(Shard& shard, std::size_t slots, std::string_view cause, const std::string& reason);
  void Place(Shard& shard, std::vector<NodeId> nodes, std::string_view cause,
             const std::string& reason);
  void Add(Shard& shard, BalanceStep step, const std::string& reason);
  // Takes the shifts of one remedy. False: there is none.
  bool Even(Distribution& distribution, bool of_leaders, const Distribution::IsAllowed& is_allowed,
            const Take& take);
  // The host to add to `nodes`: in the zone that has the fewest of them, and then with the fewest
  // replicas. Null: no host is left.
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
  // The number of shards that merges must leave.
  std::size_t CountToKeep() const;
  bool MayMerge(const Shard& shard) const;
  bool MayMove() const { return replica_moves_ + slot_moves_ < options_.moves_max; }
  Shard& ShardOf(GroupId group) {
    return *std::ranges::lower_bound(shards_, group, {}, &Shard::id);
  }
  Weights Floor() const {
    return {static_cast<double>(options_.split_bytes) / 2,
            static_cast<double>(options_.split_load) / 10};
  }

  const ClusterState& state_;
  const BalanceOptions& options_;
  const ZoneMap zones_;
  std::vector<Host> hosts_;
  std::vector<NodeId> silent_;  // members that are neither hosts, nor leaving, nor dead
  std::map<NodeId, std::size_t> host_of_;
  std::map<NodeId, Duration> dead_;  // and for how long they have been silent
  std::size_t replicas_ = 0;         // that a shard can have, once silent nodes are back
  std::vector<Shard> shards_;
  std::size_t serving_ = 0;  // shards with slots
  std::size_t replica_moves_ = 0;
  std::size_t slot_moves_ = 0;
  std::vector<BalanceStep> steps_;
};

Plan::Plan(const ClusterState& state, const ClusterCondition& condition,
           const BalanceOptions& options)
    : state_(state), options_(options), zones_(state) {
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
    SplitForWeights();
    VacateFirst();
    MergeCold();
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

void Plan::SplitForWeights() {
  Weights total = {};
  for (const Shard& shard : shards_) {
    for (std::size_t w = 0; w < total.size(); ++w) total[w] += shard.weights()[w];
  }
  for (Shard& shard : shards_) {
    const ShardCondition& condition = shard.condition;
    // Commands across shards are slow, so a split must gain room or CPU.
    if (condition.is_held || !HasSpareHost(shard)) continue;
    const Weights own = shard.weights();
    const double share_max = kDensityMax * static_cast<double>(shard.slots) / kSlotCount;
    // A split helps against load only if it brings nodes into play that have less to do.
    const bool can_spread = own[1] * static_cast<double>(hosts_.size()) > total[1];
    if (condition.bytes > options_.split_bytes && !condition.is_shrinking &&
        own[0] < share_max * total[0]) {
      Split(shard, shard.slots / 2, "large_shard",
            fmt::format("it has {}, more than shards.split_bytes", WeightText(0, own[0])));
    } else if (condition.is_hot && can_spread && own[1] < share_max * total[1]) {
      Split(shard, shard.slots / 2, "hot_shard",
            fmt::format("it takes {}, more than shards.split_commands_per_second",
                        WeightText(1, own[1])));
    }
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
  if (!MayMove()) return;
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
           !Includes(shard.nodes, to.id) &&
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
           !to.condition.is_full && to.condition.silence < kOverdueAfter &&
           Includes(shard.nodes, to.id);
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
    take(shift, cause,
         fmt::format("node {} has {}, node {} has {}", hosts_[remedy.from].id.value(), more,
                     hosts_[remedy.to].id.value(), less));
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
  std::size_t best_peers = 0;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const Host& host = hosts_[(start + i) % hosts_.size()];
    const std::size_t peers = zones_.CountPeers(host.id, nodes);
    const bool is_better = best == nullptr || peers < best_peers ||
                           (peers == best_peers && host.replicas < best->replicas);
    if (!is_better || host.condition.is_full || Includes(nodes, host.id)) continue;
    best = &host;
    best_peers = peers;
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
  return Plan(state, condition, agreed).Make();
}

}  // namespace seshat
