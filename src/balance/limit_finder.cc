#include "limit_finder.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "load_rules.h"

namespace seshat {
namespace {

constexpr Duration kSlowLogSync = std::chrono::milliseconds(20);
// Clients that route by themselves save the forwarding of at least this share of the commands.
constexpr double kForwardedShareMin = 1.0 / 3;

class LimitFinder {
 public:
  LimitFinder(const ClusterState& state, const ClusterCondition& condition,
              const BalanceOptions& options);

  ClusterLimit Find() const;

 private:
  struct Node {
    NodeId id;
    NodeCondition condition;
  };

  ClusterLimit FindKind() const;
  std::optional<ClusterLimit> OfBusyKey(const Node& busiest) const;
  ClusterLimit OfCoordinator(const Node& busiest) const;
  ClusterLimit OfCpu(const Node& busiest) const;
  ClusterLimit OfOneNode(const Node& busiest) const;
  static ClusterLimit Uneven(const Node& busiest, std::string advice);
  bool Leads(const Node& node) const {
    return std::ranges::contains(condition_.shards, node.id, &ShardCondition::leader);
  }
  bool HasMostClients(const Node& node) const {
    return total_.ShareOf(node.condition.commands_taken) * static_cast<double>(nodes_.size()) > 2;
  }
  double Percent(double part) const { return 100 * total_.ShareOf(part); }

  const ClusterCondition& condition_;
  const BalanceOptions& options_;
  const std::size_t replicas_;
  const bool has_bundles_;
  std::vector<Node> nodes_;  // those that report
  std::size_t serving_ = 0;  // shards with slots
  ShardTraffic total_;
  double forwarded_ = 0;
};

LimitFinder::LimitFinder(const ClusterState& state, const ClusterCondition& condition,
                         const BalanceOptions& options)
    : condition_(condition),
      options_(options),
      replicas_(state.ReplicasOfAShard(options.replicas)),
      has_bundles_(state.feature_level >= kFeatureLevelKeptReplies) {
  for (std::size_t i = 0; i < state.members.size(); ++i) {
    if (condition.nodes[i].silence >= kSilentAfter) continue;
    nodes_.push_back({state.members[i].id, condition.nodes[i]});
  }
  for (std::size_t i = 0; i < state.shards.size(); ++i) {
    if (!state.shards[i].slots.empty()) ++serving_;
    total_.Add(condition.shards[i].traffic);
    forwarded_ += condition.shards[i].forwarded;
  }
}

ClusterLimit LimitFinder::Find() const {
  if (nodes_.empty()) return {};
  ClusterLimit limit = FindKind();
  limit.spanning_percent = static_cast<std::uint64_t>(std::lround(Percent(total_.spanning)));
  // A cluster client divides its pipelines, but not a command.
  const bool spans = NeedsCoordinator({.commands = total_.commands, .spanning = total_.spanning});
  if (limit.kind == "coordinator") {
    limit.cluster_mode_helps = !spans && has_bundles_;
    if (!spans && !has_bundles_) {
      limit.advice =
          "Finish the upgrade. Until then, all writes across shards need the coordinator.";
    }
  } else if (limit.kind == "cpu" || limit.kind == "node") {
    limit.cluster_mode_helps = total_.ShareOf(forwarded_) >= kForwardedShareMin;
  }
  return limit;
}

ClusterLimit LimitFinder::FindKind() const {
  for (const Node& node : nodes_) {
    if (!node.condition.is_full) continue;
    const bool can_move = serving_ > 1;
    return {.kind = "disk",
            .summary = fmt::format("The disk of node {} is nearly full.", node.id.value()),
            .advice = "Enlarge the disk, or delete keys.",
            .more_nodes_help = can_move};
  }
  const Node& busiest = *std::ranges::max_element(
      nodes_, {}, [](const Node& node) { return node.condition.cpu.Highest(); });
  if (busiest.condition.cpu.Highest() >= kBusyCpu) {
    if (!IsLoadOnKeys(total_)) {
      return Uneven(busiest, "Commands on keys do not cause it. See `seshat top`.");
    }
    if (std::optional<ClusterLimit> limit = OfBusyKey(busiest)) return *limit;
    if (!Leads(busiest) && HasMostClients(busiest)) return OfOneNode(busiest);
    if (NeedsCoordinator(total_)) return OfCoordinator(busiest);
    const bool is_any_idle = std::ranges::any_of(
        nodes_, [](const Node& node) { return node.condition.cpu.Highest() < kIdleCpu; });
    const bool is_too_small = serving_ == 1 && nodes_.size() < NodesForASplit(total_, replicas_);
    return is_too_small || (serving_ > 1 && !is_any_idle) ? OfCpu(busiest) : OfOneNode(busiest);
  }
  const Node& slowest = *std::ranges::max_element(
      nodes_, {}, [](const Node& node) { return node.condition.log_sync; });
  if (total_.commands >= 1 && slowest.condition.log_sync >= kSlowLogSync) {
    return {.kind = "disk",
            .summary =
                fmt::format("The disk of node {} takes {} ms to sync the log.", slowest.id.value(),
                            slowest.condition.log_sync / std::chrono::milliseconds(1)),
            .advice = "Use faster disks, or send more writes at once."};
  }
  return {.kind = "none",
          .summary = fmt::format("No node is short of CPU or disk. At most, {}.",
                                 CpuText(busiest.id, busiest.condition.cpu))};
}

std::optional<ClusterLimit> LimitFinder::OfBusyKey(const Node& busiest) const {
  ShardTraffic led;
  for (const ShardCondition& shard : condition_.shards) {
    if (shard.leader == busiest.id) led.Add(shard.traffic);
  }
  const std::optional<Slot> slot = DominantSlot(led);
  // The node must have more than its part of the commands, or the slot is not why it is busy.
  if (!slot || led.commands * static_cast<double>(nodes_.size()) < total_.commands) {
    return std::nullopt;
  }
  return ClusterLimit{
      .kind = "key",
      .summary = fmt::format(
          "One key or hash tag, in slot {}, gets {:.0f}% of the commands, and {}.", slot->value(),
          Percent(led.by_slot.at(*slot)), CpuText(busiest.id, busiest.condition.cpu)),
      .advice = "A slot cannot be split. Use several keys or hash tags, or faster nodes.",
      .busy_slot = slot};
}

ClusterLimit LimitFinder::OfCoordinator(const Node& busiest) const {
  const double percent = Percent(total_.spanning + total_.pipelined);
  const std::string cpu = CpuText(busiest.id, busiest.condition.cpu);
  return {
      .kind = "coordinator",
      .summary = serving_ > 1
                     ? fmt::format("{:.0f}% of the commands span slots and share one coordinator, "
                                   "and {}.",
                                   percent, cpu)
                     : fmt::format("The shard stays whole although {}, because {:.0f}% of the "
                                   "commands span slots and would share one coordinator.",
                                   cpu, percent),
      .advice = total_.spanning >= total_.pipelined
                    ? "Give the keys that are used together a common hash tag."
                    : "Pipelines mix scripts or pops of different slots. Set pipeline-order to "
                      "key, if your programs allow it."};
}

ClusterLimit LimitFinder::OfCpu(const Node& busiest) const {
  const std::size_t needed =
      std::max(nodes_.size() + 1, serving_ == 1 ? NodesForASplit(total_, replicas_) : 0);
  return {.kind = "cpu",
          .summary = fmt::format("No node can take over work, and {}.",
                                 CpuText(busiest.id, busiest.condition.cpu)),
          .advice = fmt::format("Grow to at least {} nodes{}.", needed,
                                options_.is_on ? "" : ", and turn shards.balance on"),
          .more_nodes_help = true};
}

ClusterLimit LimitFinder::OfOneNode(const Node& busiest) const {
  if (HasMostClients(busiest) && (serving_ > 1 || !Leads(busiest))) {
    return Uneven(
        busiest,
        fmt::format("Clients send {:.0f}% of the commands to that node. Connect them to all nodes.",
                    Percent(busiest.condition.commands_taken)));
  }
  return Uneven(busiest, options_.is_on
                             ? "The balancer spreads a load that lasts, as far as slots allow."
                             : "Turn shards.balance on.");
}

ClusterLimit LimitFinder::Uneven(const Node& busiest, std::string advice) {
  return {
      .kind = "node",
      .summary = fmt::format("The load is uneven: {}.", CpuText(busiest.id, busiest.condition.cpu)),
      .advice = std::move(advice)};
}

}  // namespace

ClusterLimit FindLimit(const ClusterState& state, const ClusterCondition& condition,
                       const BalanceOptions& options) {
  return LimitFinder(state, condition, options).Find();
}

}  // namespace seshat
