// The cluster on which the planner's tests carry out its steps.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <ranges>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "load_rules.h"
#include "planner.h"

namespace seshat {

// A cluster in which every step works. Bytes and load belong to slots, and move with them.
struct ModelCluster {
  ModelCluster(std::uint64_t node_count, std::size_t shard_count) {
    state.shards.emplace_back().slots = SlotSet::All();
    options.count_min = shard_count;
    Grow(node_count);
  }

  void Grow(std::uint64_t node_count) {
    while (state.members.size() < node_count) {
      const NodeId id(state.members.size() + 1);
      state.members.emplace_back().id = id;
      if (id.value() <= kMembersMax) state.shards[0].replicas.push_back(id);
    }
  }

  // One letter for each node; '-' is a node without a zone.
  void SetZones(std::string_view zones) {
    Grow(zones.size());
    for (std::size_t i = 0; i < zones.size(); ++i) {
      state.members[i].store_id = "store";
      state.members[i].zone = zones[i] == '-' ? "" : zones.substr(i, 1);
    }
  }

  // The pairs of `replicas` that share a zone.
  std::size_t PairsOf(const std::vector<NodeId>& replicas) const {
    std::map<std::string, std::size_t> seen;
    std::size_t pairs = 0;
    for (const NodeId node : replicas) {
      const std::string& zone = state.FindMember(node)->zone;
      if (!zone.empty()) pairs += seen[zone]++;
    }
    return pairs;
  }

  // Compares each shard with every other choice of as many nodes that are up and stay.
  void ExpectBestSpread() {
    std::vector<NodeId> usable = state.DesiredVoters();
    std::erase_if(
        usable, [&](NodeId node) { return nodes[node.value()].silence > std::chrono::seconds(0); });
    std::map<std::size_t, std::size_t> fewest_pairs;  // by the number of replicas
    for (std::size_t choice = 0; choice < std::size_t{1} << usable.size(); ++choice) {
      std::vector<NodeId> chosen;
      for (std::size_t i = 0; i < usable.size(); ++i) {
        if ((choice >> i & 1) != 0) chosen.push_back(usable[i]);
      }
      std::size_t& fewest = fewest_pairs.try_emplace(chosen.size(), SIZE_MAX).first->second;
      fewest = std::min(fewest, PairsOf(chosen));
    }
    for (const ShardPlacement& shard : state.shards) {
      if (shard.IsOnEveryNode()) continue;
      EXPECT_EQ(shard.replicas.size(), options.replicas) << shard.group.value();
      EXPECT_TRUE(std::ranges::includes(usable, shard.replicas)) << shard.group.value();
      EXPECT_EQ(PairsOf(shard.replicas), fewest_pairs[options.replicas]) << shard.group.value();
    }
  }

  ShardCondition ConditionOf(const ShardPlacement& shard) {
    NodeId& leader = leaders[shard.group];
    if (!std::ranges::binary_search(shard.replicas, leader)) leader = shard.replicas.front();
    ShardCondition condition{
        .leader = leader, .unchanged_for = std::chrono::hours(1), .led_for = std::chrono::hours(1)};
    std::uint64_t commands = 0;
    for (const SlotRange& range : shard.slots) {
      for (std::size_t slot = range.first.value(); slot <= range.last.value(); ++slot) {
        condition.bytes += bytes[slot];
        commands += load[slot];
        if (load[slot] > load[slot ^ 1]) {
          condition.traffic.by_slot[Slot(static_cast<Slot::Value>(slot))] =
              static_cast<double>(load[slot]);
        }
      }
    }
    condition.traffic.commands = static_cast<double>(commands);
    condition.is_hot = options.split_load != 0 && commands > options.split_load;
    if (commands <= ColdLoadMax(options)) condition.cold_for = cold_for;
    if (distort) distort(condition);
    return condition;
  }

  ClusterCondition Condition() {
    ClusterCondition condition{.members_unchanged_for = members_unchanged_for,
                               .is_spreading = is_spreading};
    for (const ClusterMember& each : state.members) {
      condition.nodes.push_back(nodes[each.id.value()]);
      condition.nodes.back().count_min =
          other_count_min.contains(each.id) ? other_count_min.at(each.id) : options.count_min;
    }
    for (const ShardPlacement& each : state.shards) condition.shards.push_back(ConditionOf(each));
    return condition;
  }

  // Plans once, and begins the steps.
  std::vector<BalanceStep> Step() {
    std::vector<BalanceStep> steps = PlanSteps(state, Condition(), options);
    if (steps.empty() && state.moves.empty()) is_spreading = false;
    for (const BalanceStep& step : steps) {
      if (step.change) {
        is_spreading |= step.change->reason.starts_with(kForAllNodes);
        EXPECT_FALSE(ChangeShards(*step.change, state).IsError()) << step.text;
      } else {
        leaders[step.shard] = step.leader;
      }
    }
    return steps;
  }

  void FinishMoves() {
    while (!state.moves.empty()) {
      ChangeShards({.kind = ShardChange::Kind::kFinishMove, .move = state.moves[0].id}, state);
    }
    for (ShardPlacement& shard : state.shards) {
      if (!shard.wanted.empty()) shard.replicas = shard.wanted;
    }
  }

  // The number of steps until nothing is left to do, by cause.
  std::map<std::string_view, int> Settle() {
    std::map<std::string_view, int> causes;
    for (int round = 0; round < 500; ++round) {
      FinishMoves();
      const std::vector<BalanceStep> steps = Step();
      if (steps.empty()) return causes;
      for (const BalanceStep& step : steps) ++causes[step.cause];
    }
    ADD_FAILURE() << "it does not come to rest";
    return causes;
  }

  std::ptrdiff_t CountServing() const {
    return std::ranges::count_if(state.shards,
                                 [](const ShardPlacement& shard) { return !shard.slots.empty(); });
  }

  // Of each node: "replicas", "bytes", "leaders" and "load".
  std::map<std::string, std::vector<double>> Shares() {
    std::map<std::string, std::vector<double>> shares;
    const auto add = [&](const char* what, NodeId node, std::uint64_t amount) {
      shares[what].resize(state.members.size());
      shares[what][node.value() - 1] += static_cast<double>(amount);
    };
    for (const ShardPlacement& shard : state.shards) {
      if (shard.slots.empty()) continue;
      const ShardCondition condition = ConditionOf(shard);
      add("leaders", condition.leader, 1);
      add("load", condition.leader, static_cast<std::uint64_t>(condition.traffic.commands));
      for (const NodeId node : shard.replicas) {
        add("replicas", node, 1);
        add("bytes", node, condition.bytes);
      }
    }
    return shares;
  }

  void ExpectEven() {
    for (const auto& [what, shares] : Shares()) {
      double mean = 0;
      for (const double share : shares) mean += share / static_cast<double>(shares.size());
      for (const double share : shares)
        EXPECT_NEAR(share, mean, std::max(0.2 * mean, 0.99)) << what;
    }
  }

  ClusterState state;
  BalanceOptions options{.split_bytes = std::uint64_t{8} << 30, .split_load = 100'000};
  std::map<std::uint64_t, NodeCondition> nodes;
  std::map<GroupId, NodeId> leaders;
  std::vector<std::uint64_t> bytes = std::vector<std::uint64_t>(kSlotCount);
  std::vector<std::uint64_t> load = std::vector<std::uint64_t>(kSlotCount);
  std::map<NodeId, std::uint64_t> other_count_min;  // of nodes whose setting differs
  Duration cold_for{0};                             // of each shard with little load
  Duration members_unchanged_for = std::chrono::hours(1);
  bool is_spreading = false;
  std::function<void(ShardCondition&)> distort;
};

inline ModelCluster Settled(std::uint64_t nodes, std::size_t shards) {
  ModelCluster cluster(nodes, shards);
  cluster.Settle();
  return cluster;
}

}  // namespace seshat
