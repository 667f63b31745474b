#include "planner.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <random>
#include <ranges>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "load_rules.h"

namespace seshat {
namespace {

using std::chrono::hours;
using std::chrono::seconds;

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
    std::erase_if(usable, [&](NodeId node) { return nodes[node.value()].silence > seconds(0); });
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
    ShardCondition condition{.leader = leader, .unchanged_for = hours(1), .led_for = hours(1)};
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
  Duration members_unchanged_for = hours(1);
  bool is_spreading = false;
  std::function<void(ShardCondition&)> distort;
};

ModelCluster Settled(std::uint64_t nodes, std::size_t shards) {
  ModelCluster cluster(nodes, shards);
  cluster.Settle();
  return cluster;
}

TEST(PlannerTest, OneSmallShardIsLeftAlone) {
  for (std::uint64_t nodes = 1; nodes <= 9; ++nodes)
    EXPECT_TRUE(ModelCluster(nodes, 1).Step().empty());
}

TEST(PlannerTest, SplitsIntoEqualShardsAndVacatesTheFirstWhereThereAreMoreNodes) {
  for (const std::uint64_t nodes : {1u, 3u, 5u, 9u}) {
    for (const std::size_t count : {2u, 3u, 7u, 16u, 25u}) {
      SCOPED_TRACE(testing::Message() << nodes << " nodes, " << count << " shards");
      ModelCluster cluster = Settled(nodes, count);

      EXPECT_EQ(cluster.state.shards[0].slots.empty(), nodes > 3);
      EXPECT_EQ(cluster.state.shards.size(), nodes > 3 ? count + 1 : count);
      for (const ShardPlacement& shard : cluster.state.shards) {
        EXPECT_LE(shard.slots.Count(), kSlotCount / count + 1);
      }
      cluster.ExpectEven();
    }
  }
}

TEST(PlannerTest, GrowsByFewMovesAtATimeAndNoNeedlessOne) {
  ModelCluster cluster = Settled(4, 16);
  cluster.Grow(8);
  cluster.distort = [](ShardCondition& shard) { shard.is_leader_held = true; };

  EXPECT_EQ(cluster.Step().size(), 4u);
  EXPECT_TRUE(cluster.Step().empty());
  cluster.distort = nullptr;
  EXPECT_EQ(cluster.Settle()["replicas"], 20);
  cluster.ExpectEven();
}

TEST(PlannerTest, ReplacesLeavingNodesAtOnceAndDeadOnesLaterAlsoWhenOff) {
  ModelCluster cluster = Settled(6, 8);
  cluster.options.is_on = false;
  cluster.nodes[2].silence = cluster.options.dead_after - seconds(1);
  EXPECT_TRUE(cluster.Step().empty());

  cluster.state.members[0].is_leaving = true;
  EXPECT_EQ(cluster.Settle()["leaving_node"], 4);
  cluster.nodes[2].silence += seconds(1);
  EXPECT_EQ(cluster.Settle()["dead_node"], 4);

  const std::vector<double> replicas = cluster.Shares()["replicas"];
  EXPECT_EQ(replicas[2] + replicas[3] + replicas[4] + replicas[5], 24);
}

TEST(PlannerTest, KeepsADeadNodeThatNobodyCanReplace) {
  ModelCluster cluster = Settled(3, 3);
  cluster.nodes[3].silence = hours(1);

  EXPECT_TRUE(cluster.Step().empty());
}

TEST(PlannerTest, ADrainGoesOnWithoutATargetThatHasDied) {
  ModelCluster cluster = Settled(3, 2);
  cluster.Grow(4);
  cluster.state.members[2].is_leaving = true;
  cluster.state.shards[1].wanted = {NodeId(1), NodeId(2), NodeId(4)};
  cluster.nodes[4].silence = hours(1);

  cluster.Step();

  EXPECT_EQ(cluster.state.shards[1].wanted, (std::vector{NodeId(1), NodeId(2)}));
}

TEST(PlannerTest, ADrainWaitsForASilentOrFullNodeRatherThanLoseAReplica) {
  for (const NodeCondition& node :
       {NodeCondition{.silence = seconds(9)}, NodeCondition{.is_full = true}}) {
    ModelCluster cluster = Settled(4, 8);
    cluster.state.members[0].is_leaving = true;
    cluster.nodes[4] = node;
    cluster.Settle();

    EXPECT_EQ(cluster.Shares()["replicas"][0], 2);
    EXPECT_EQ(cluster.Shares()["replicas"][3], 6);
  }
}

TEST(PlannerTest, TheNumberOfReplicasFollowsMembersAndOptions) {
  ModelCluster cluster = Settled(1, 2);
  const auto replicas = [&] {
    cluster.Settle();
    return cluster.state.shards[1].replicas.size();
  };
  cluster.Grow(3);
  EXPECT_EQ(replicas(), 3u);
  cluster.state.members[2].is_leaving = true;
  EXPECT_EQ(replicas(), 2u);
  cluster.options.replicas = 1;
  cluster.nodes[2].replicas = 3;
  EXPECT_EQ(replicas(), 2u);
  cluster.nodes[2].replicas = 1;
  EXPECT_EQ(replicas(), 1u);
}

TEST(PlannerTest, ALargeShardSplitsOnlyIfAnotherNodeCanTakeAPart) {
  for (std::uint64_t nodes = 1; nodes <= 3; ++nodes) {
    ModelCluster cluster(nodes, 1);
    std::ranges::fill(cluster.bytes, 5 * cluster.options.split_bytes / kSlotCount);
    EXPECT_TRUE(cluster.Step().empty()) << nodes << " nodes";
  }

  ModelCluster cluster = Settled(3, 2);
  std::ranges::fill(cluster.bytes, 5 * cluster.options.split_bytes / kSlotCount);
  cluster.Grow(4);
  cluster.nodes[4].silence = seconds(9);
  EXPECT_TRUE(cluster.Step().empty());
  cluster.nodes[4] = {};
  EXPECT_GT(cluster.Settle()["large_shard"], 0);
}

TEST(PlannerTest, AFullNodeIsNoReasonToSplit) {
  ModelCluster cluster(4, 2);
  cluster.nodes[4].is_full = true;
  cluster.Settle();
  std::ranges::fill(cluster.bytes, 5 * cluster.options.split_bytes / kSlotCount);

  EXPECT_TRUE(cluster.Step().empty());
}

TEST(PlannerTest, ALargeShardSplitsOnceItsSizeIsTrue) {
  ModelCluster cluster(4, 1);
  std::ranges::fill(cluster.bytes, 5 * cluster.options.split_bytes / kSlotCount);
  cluster.distort = [](ShardCondition& shard) { shard.is_shrinking = true; };
  EXPECT_TRUE(cluster.Step().empty());

  cluster.distort = nullptr;
  EXPECT_EQ(cluster.Settle()["large_shard"], 7);
}

TEST(PlannerTest, AHotShardSplitsOnlyWhileOtherNodesCanHelp) {
  ModelCluster cluster(3, 1);
  std::ranges::fill(cluster.load, 1000);
  EXPECT_TRUE(cluster.Step().empty());

  cluster.Grow(8);
  EXPECT_EQ(cluster.Settle()["hot_shard"], 8);
  cluster.ExpectEven();
}

TEST(PlannerTest, OneHotKeyCausesNoSplitAndOneHugeKeyTwo) {
  ModelCluster hot(9, 1);
  ModelCluster huge(9, 1);
  hot.load[77] = 9 * hot.options.split_load;
  huge.bytes[77] = 9 * huge.options.split_bytes;

  EXPECT_EQ(hot.Settle()["hot_shard"], 0);
  EXPECT_EQ(huge.Settle()["large_shard"], 2);
}

TEST(PlannerTest, NineNodesShareTheLoadOfAHotShardAndShardOneKeepsNone) {
  ModelCluster cluster(3, 1);
  std::ranges::fill(cluster.load, 1000);
  cluster.cold_for = hours(9);
  cluster.Grow(9);
  cluster.Settle();

  EXPECT_TRUE(cluster.state.shards[0].slots.empty());
  EXPECT_LE(std::ranges::max(cluster.Shares()["load"]), 1000 * kSlotCount / 8);
  EXPECT_GE(std::ranges::min(cluster.Shares()["leaders"]), 1);
  EXPECT_LE(std::ranges::max(cluster.Shares()["replicas"]), 6);
}

// Even load, with the default thresholds. Node 1 leads shard 1, and has been busy for long.
ModelCluster Saturated(std::uint64_t nodes) {
  ModelCluster cluster(nodes, 1);
  cluster.options = {};
  std::ranges::fill(cluster.load, 1);
  cluster.nodes[1] = {.cpu = {.of_quota = 1}, .busy_for = hours(1)};
  return cluster;
}

void ExpectEqualShardOnEachNode(ModelCluster& cluster) {
  const std::size_t nodes = cluster.state.members.size();
  EXPECT_TRUE(cluster.state.shards[0].slots.empty());
  EXPECT_EQ(cluster.Shares()["leaders"], std::vector<double>(nodes, 1));
  EXPECT_EQ(cluster.Shares()["replicas"], std::vector<double>(nodes, 3));
  for (const double slots : cluster.Shares()["load"]) {
    EXPECT_NEAR(slots * static_cast<double>(nodes) / kSlotCount, 1, 0.1);
  }
}

TEST(PlannerTest, ABusyLeaderGivesEachNodeAnEqualShardEvenIfTheFirstSplitRelievesIt) {
  ModelCluster cluster = Saturated(9);
  cluster.nodes[2].cpu = cluster.nodes[3].cpu = {.of_quota = 0.4};

  const std::vector<BalanceStep> first = cluster.Step();
  cluster.nodes.clear();
  std::map<std::string_view, int> causes = cluster.Settle();

  ASSERT_EQ(first.size(), 1U);
  EXPECT_GT(first[0].change->replicas.front(), NodeId(3));
  EXPECT_EQ(causes["hot_shard"], 8);
  EXPECT_EQ(causes["replicas"], 0);
  ExpectEqualShardOnEachNode(cluster);
}

TEST(PlannerTest, ShardsStayEqualAsABusyClusterGrows) {
  ModelCluster cluster = Saturated(4);
  for (const std::uint64_t nodes : {4U, 5U, 9U, 12U, 31U}) {
    SCOPED_TRACE(nodes);
    for (auto& [id, node] : cluster.nodes) node = cluster.nodes[1];
    cluster.Grow(nodes);
    cluster.Settle();
    ExpectEqualShardOnEachNode(cluster);
  }
}

TEST(PlannerTest, ShardsEndEqualWheneverANodeJoinsAndTheSpreadingPauses) {
  for (int rounds_before_join = 1; rounds_before_join < 8; ++rounds_before_join) {
    SCOPED_TRACE(rounds_before_join);
    ModelCluster cluster = Saturated(8);
    for (int round = 0; round < 20; ++round) {
      if (round == rounds_before_join) cluster.Grow(9);
      cluster.Step();
      cluster.nodes.clear();
      cluster.FinishMoves();
      // A pause: only the leader of shard 1 has reported.
      ClusterCondition paused = cluster.Condition();
      for (ShardCondition& shard : paused.shards | std::views::drop(1)) shard.leader = kNoNode;
      for (const BalanceStep& step : PlanSteps(cluster.state, paused, cluster.options)) {
        EXPECT_NE(step.cause, "first_shard") << step.text;
      }
    }
    cluster.Settle();

    ExpectEqualShardOnEachNode(cluster);
  }
}

TEST(PlannerTest, TheFirstNewShardsAvoidNodesThatAreCatchingUpAndNoReplicaMovesLater) {
  ModelCluster cluster = Saturated(9);
  cluster.nodes[8].is_behind = cluster.nodes[9].is_behind = true;
  for (int round = 0; round < 9; ++round) {
    if (round == 4) {
      EXPECT_EQ(cluster.Shares()["replicas"][7] + cluster.Shares()["replicas"][8], 0);
      cluster.nodes.clear();
    }
    cluster.Step();
    for (const BalanceStep& step : cluster.Step()) EXPECT_NE(step.cause, "replicas") << step.text;
    cluster.FinishMoves();
  }

  EXPECT_EQ(cluster.Settle()["replicas"], 0);
  ExpectEqualShardOnEachNode(cluster);
}

TEST(PlannerTest, NodesThatCannotCatchUpDoNotPreventTheSpreading) {
  ModelCluster cluster = Saturated(9);
  for (std::uint64_t node = 4; node <= 9; ++node) cluster.nodes[node].is_behind = true;

  cluster.Settle();

  EXPECT_EQ(cluster.CountServing(), 9);
  EXPECT_GE(std::ranges::min(cluster.Shares()["replicas"]), 2);
}

TEST(PlannerTest, NoReplicaOrLeadershipMovesToANodeThatIsCatchingUp) {
  ModelCluster grown = Settled(4, 16);
  grown.Grow(5);
  grown.nodes[5].is_behind = true;
  EXPECT_TRUE(grown.Step().empty());

  ModelCluster fresh(3, 9);
  fresh.nodes[3].is_behind = true;
  fresh.Settle();
  EXPECT_EQ(fresh.Shares()["leaders"][2], 0);
}

TEST(PlannerTest, NothingSplitsForLoadUnlessItHelps) {
  const auto with_share = [](double ShardTraffic::* part, double share) {
    return [=](ModelCluster& c) {
      c.distort = [=](ShardCondition& s) { s.traffic.*part = share * s.traffic.commands; };
    };
  };
  const std::map<std::string, std::function<void(ModelCluster&)>> obstacles = {
      {"a short peak", [](ModelCluster& c) { c.nodes[1].busy_for = seconds(60); }},
      {"nodes are joining", [](ModelCluster& c) { c.members_unchanged_for = seconds(59); }},
      {"no commands", [](ModelCluster& c) { std::ranges::fill(c.load, 0); }},
      {"one hash tag", [](ModelCluster& c) { c.load[77] = 100'000; }},
      {"scripts on several slots", with_share(&ShardTraffic::spanning, 0.11)},
      {"pipelines of scripts", with_share(&ShardTraffic::pipelined, 0.11)},
      {"too few nodes for pipelines", with_share(&ShardTraffic::bundled, 1)},
  };
  for (const auto& [name, set_up] : obstacles) {
    ModelCluster cluster = Saturated(5);
    set_up(cluster);
    EXPECT_TRUE(cluster.Step().empty()) << name;
  }
  EXPECT_TRUE(Saturated(3).Step().empty());
  ModelCluster cluster = Saturated(5);
  with_share(&ShardTraffic::spanning, 0.09)(cluster);
  EXPECT_FALSE(cluster.Step().empty());
}

TEST(PlannerTest, TwoBusyHashTagsOfOneShardArePartedOnlyIfANodeIsIdle) {
  ModelCluster cluster = Settled(4, 4);
  cluster.options = {};
  cluster.load[10] = cluster.load[20] = 500;
  for (auto& [id, node] : cluster.nodes) node = {.cpu = {.of_quota = 1}, .busy_for = hours(1)};
  EXPECT_EQ(cluster.Settle()["hot_shard"], 0);

  const std::vector<double> load = cluster.Shares()["load"];
  cluster.nodes[load[0] > 0 ? 2 : 1] = {};

  EXPECT_EQ(cluster.Settle()["hot_shard"], 1);
  EXPECT_EQ(std::ranges::max(cluster.Shares()["load"]), 500);
}

TEST(PlannerTest, BusyHashTagsInNeighboringSlotsEachGetAShard) {
  ModelCluster cluster = Saturated(9);
  std::ranges::fill(cluster.load, 0);
  for (std::size_t tag = 0; tag < 9; ++tag) cluster.load[10 * tag] = 100;
  cluster.options.split_load = 100;

  cluster.Settle();

  EXPECT_EQ(cluster.CountServing(), 9);
  EXPECT_EQ(cluster.Shares()["load"], std::vector<double>(9, 100));
}

TEST(PlannerTest, AShardSplitsAtAQuarterOfTheSmallestDiskWithinBounds) {
  for (const auto& [disk_gib, limit_gib] : {std::pair(0U, 8U), {16, 8}, {100, 25}, {1000, 64}}) {
    SCOPED_TRACE(disk_gib);
    ModelCluster cluster(4, 1);
    cluster.options = {};
    cluster.nodes[2].disk_bytes = std::uint64_t{disk_gib} << 30;
    cluster.nodes[3].disk_bytes = std::uint64_t{disk_gib} << 31;
    std::ranges::fill(cluster.bytes, (std::uint64_t{limit_gib} << 30) / kSlotCount);
    EXPECT_TRUE(cluster.Step().empty());

    ++cluster.bytes[0];
    EXPECT_EQ(cluster.Settle()["large_shard"], 1);
  }
}

// With more shards than its settings ask for, all of them cold for long enough.
ModelCluster Cooled(std::uint64_t nodes, std::size_t shards) {
  ModelCluster cluster = Settled(nodes, shards);
  cluster.options.count_min = 1;
  cluster.cold_for = cluster.options.merge_after;
  return cluster;
}

TEST(PlannerTest, ColdShardsMergeDownToTheMinimum) {
  for (const std::uint64_t nodes : {1u, 3u, 9u}) {
    SCOPED_TRACE(nodes);
    ModelCluster cluster = Cooled(nodes, 16);
    cluster.options.count_min = 5;
    EXPECT_EQ(cluster.Settle()["cold_shard"], 11);
    EXPECT_EQ(cluster.CountServing(), 5);

    cluster.options.count_min = 1;
    EXPECT_EQ(cluster.Settle()["cold_shard"], 4);
    EXPECT_EQ(cluster.state.shards[0].slots.IsAll(), nodes <= 3);
  }
}

TEST(PlannerTest, MergesLeaveRoomToGrow) {
  ModelCluster cluster = Cooled(3, 16);
  std::ranges::fill(cluster.bytes, cluster.options.split_bytes / 2 / kSlotCount);
  cluster.Settle();

  EXPECT_EQ(cluster.CountServing(), 4);
}

TEST(PlannerTest, NothingMergesWithoutEveryCondition) {
  const std::map<std::string, std::function<void(ModelCluster&)>> obstacles = {
      {"off", [](ModelCluster& c) { c.options.is_on = false; }},
      {"cold for too short", [](ModelCluster& c) { c.cold_for -= seconds(1); }},
      {"held", [](ModelCluster& c) { c.distort = [](ShardCondition& s) { s.is_held = true; }; }},
      {"a silent node", [](ModelCluster& c) { c.nodes[6].silence = seconds(9); }},
      {"full nodes",
       [](ModelCluster& c) {
         for (auto& [id, node] : c.nodes) node.is_full = true;
       }},
      {"one node's setting", [](ModelCluster& c) { c.other_count_min[NodeId(2)] = 8; }},
      {"an older release", [](ModelCluster& c) { c.other_count_min[NodeId(2)] = 0; }},
  };
  for (const auto& [name, set_up] : obstacles) {
    ModelCluster cluster = Cooled(6, 8);
    set_up(cluster);
    EXPECT_EQ(cluster.Settle()["cold_shard"], 0) << name;
  }
}

// Settle fails if the steps never end.
TEST(PlannerTest, SplitsAndMergesComeToRestWhereverBytesAndLoadLie) {
  std::map<std::string_view, int> causes;
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    ModelCluster cluster = Cooled(3 + seed % 7, 1 + random() % 16);
    for (int change = 0; change < 4; ++change) {
      for (auto [amounts, limit] : {std::pair(&cluster.bytes, cluster.options.split_bytes),
                                    std::pair(&cluster.load, cluster.options.split_load)}) {
        std::ranges::fill(*amounts, 0);
        for (std::uint64_t i = random() % 12; i > 0; --i) {
          (*amounts)[random() % kSlotCount] = 2 * limit >> random() % 8;
        }
      }
      for (const auto& [cause, count] : cluster.Settle()) causes[cause] += count;
    }
  }
  EXPECT_GT(causes["cold_shard"], 0);
  EXPECT_GT(causes["large_shard"], 0);
  EXPECT_GT(causes["hot_shard"], 0);
}

TEST(PlannerTest, AMoveToALostShardDoesNotHoldUpOthers) {
  ModelCluster cluster = Settled(1, 2);
  std::ranges::fill(cluster.bytes, 1);
  cluster.options.count_min = 4;
  cluster.options.moves_max = 1;
  EXPECT_EQ(cluster.Step().size(), 1u);
  EXPECT_TRUE(cluster.Step().empty());

  cluster.distort = [](ShardCondition& shard) {
    if (shard.bytes == 0) shard = {.silence = hours(1)};
  };
  EXPECT_EQ(cluster.Step().size(), 1u);
}

TEST(PlannerTest, AShardThatIsBeingPreloadedCounts) {
  ModelCluster cluster = Settled(3, 2);
  cluster.state.feature_level = kFeatureLevelBounded;
  cluster.options.count_min = 3;

  EXPECT_EQ(cluster.Step().size(), 1u);
  ASSERT_TRUE(cluster.state.moves.at(0).IsPreloading());
  EXPECT_TRUE(cluster.Step().empty());
}

TEST(PlannerTest, LeavesAloneWhatIsHeld) {
  ModelCluster cluster = Settled(3, 9);
  cluster.Grow(6);
  cluster.leaders.clear();
  cluster.distort = [](ShardCondition& shard) { shard.is_held = shard.is_leader_held = true; };

  EXPECT_TRUE(cluster.Step().empty());
}

TEST(PlannerTest, GivesNoLeadershipToAnUnfitNode) {
  ModelCluster cluster(3, 8);
  cluster.nodes[3].is_unfit = true;
  cluster.Settle();

  EXPECT_EQ(cluster.Shares()["leaders"], (std::vector<double>{4, 4, 0}));
}

TEST(PlannerTest, GivesNoLeadershipToANodeWhileItsReportIsOverdue) {
  ModelCluster cluster(3, 9);
  cluster.nodes[3].silence = std::chrono::milliseconds(400);
  cluster.Settle();
  EXPECT_EQ(cluster.Shares()["leaders"][2], 0);

  cluster.nodes[3].silence = std::chrono::milliseconds(250);
  cluster.Settle();
  EXPECT_EQ(cluster.Shares()["leaders"], (std::vector<double>{3, 3, 3}));
}

TEST(PlannerTest, AShardWithoutSlotsEndsWhenNobodyCanAskItAnyMore) {
  ModelCluster cluster = Settled(1, 2);
  cluster.options.count_min = 1;
  ChangeShards({.kind = ShardChange::Kind::kMoveSlots,
                .shard = GroupId(2),
                .to = kFirstDataGroup,
                .slots = cluster.state.shards[1].slots},
               cluster.state);
  EXPECT_TRUE(cluster.Step().empty());
  cluster.options.remove_after = hours(1);
  EXPECT_TRUE(cluster.Settle().empty());

  cluster.options.remove_after -= seconds(1);
  EXPECT_EQ(cluster.Settle()["unused"], 1);
}

TEST(PlannerTest, UnevenBytesAndLoadAreEvenedOutAndNoiseThenMovesLittle) {
  std::map<std::string_view, int> causes;
  for (std::uint64_t seed = 0; seed < 12; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    ModelCluster cluster = Settled(4 + seed % 6, 64);
    for (std::size_t slot = 0; slot < kSlotCount; slot += 256) {
      cluster.bytes[slot] = cluster.options.split_bytes >> random() % 6;
      cluster.load[slot] = cluster.options.split_load / 2 >> random() % 5;
    }
    causes.merge(cluster.Settle());
    cluster.ExpectEven();

    cluster.distort = [&](ShardCondition& shard) {
      shard.traffic.commands *= 1 + static_cast<double>(random() % 10) / 100;
    };
    std::size_t steps = 0;
    for (int round = 0; round < 50; ++round) {
      steps += cluster.Step().size();
      cluster.FinishMoves();
    }
    EXPECT_LE(steps, 12u);
  }
  EXPECT_GT(causes["bytes"], 0);
  EXPECT_GT(causes["load"], 0);
}

ModelCluster SettledInZones(std::string_view zones, std::size_t shards) {
  ModelCluster cluster(zones.size(), shards);
  cluster.SetZones(zones);
  EXPECT_EQ(cluster.Settle()["zones"], 0) << "a split chose badly";
  return cluster;
}

TEST(PlannerTest, SplitsSpreadOverZonesAsEvenlyAsTheyAllow) {
  for (const char* zones : {"aabbcc", "aaabc", "aaaabbcc", "aaabb", "aaaa", "aa--", "abcde"}) {
    SCOPED_TRACE(zones);
    SettledInZones(zones, 12).ExpectBestSpread();
  }
  SettledInZones("aabbcc", 12).ExpectEven();
}

TEST(PlannerTest, NodesOfOneZoneShareItsReplicasEvenly) {
  ModelCluster cluster = SettledInZones("abc", 12);

  cluster.SetZones("abcaa");
  cluster.Settle();

  EXPECT_EQ(cluster.Shares()["replicas"], (std::vector<double>{4, 12, 12, 4, 4}));
}

TEST(PlannerTest, RepairsTheSpreadAlsoWhenOffAndByFewMovesAtATime) {
  ModelCluster cluster = Settled(3, 8);
  cluster.Grow(6);
  cluster.options.is_on = false;
  cluster.SetZones("aaabbc");

  EXPECT_EQ(cluster.Step().size(), cluster.options.moves_max);
  EXPECT_TRUE(cluster.Step().empty());
  EXPECT_EQ(cluster.Settle()["zones"], 2 * 7 - 4);
  cluster.ExpectBestSpread();
}

TEST(PlannerTest, ASplitWaitsForAZoneThatIsSilentOrNotRegisteredYet) {
  ModelCluster cluster(5, 2);
  cluster.SetZones("aabb-");
  cluster.state.members[4].store_id.clear();
  EXPECT_TRUE(cluster.Step().empty());
  cluster.SetZones("aabbc");
  cluster.nodes[5].silence = seconds(9);
  EXPECT_TRUE(cluster.Step().empty());

  cluster.nodes[5].silence = cluster.options.dead_after;

  EXPECT_EQ(cluster.Settle()["shard_count"], 1);
}

TEST(PlannerTest, ADrainWaitsForASilentNodeOfTheZoneButARebuildDoesNot) {
  ModelCluster cluster = SettledInZones("aabbcc", 8);
  cluster.options.is_on = false;
  cluster.nodes[2].silence = seconds(9);
  cluster.state.members[0].is_leaving = true;
  EXPECT_TRUE(cluster.Step().empty());

  cluster.state.members[0].is_leaving = false;
  cluster.nodes[1].silence = cluster.options.dead_after;

  EXPECT_EQ(cluster.Settle()["dead_node"], 4);
}

TEST(PlannerTest, ALostZoneIsRebuiltElsewhereAndGetsItsReplicasBack) {
  ModelCluster cluster = SettledInZones("aabbcc", 8);
  cluster.nodes[1].silence = cluster.nodes[2].silence = cluster.options.dead_after;
  EXPECT_EQ(cluster.Settle()["dead_node"], 8);
  cluster.ExpectBestSpread();

  cluster.nodes.clear();

  EXPECT_EQ(cluster.Settle()["zones"], 8);
  cluster.ExpectBestSpread();
  cluster.ExpectEven();
}

// Settle fails if the steps never end.
TEST(PlannerTest, RandomUnevenZonesComeToRestWithTheBestSpreadAfterEachChange) {
  for (std::uint64_t seed = 0; seed < 40; ++seed) {
    std::mt19937_64 random(seed);
    std::string zones(7 + random() % 3, ' ');
    const std::string_view letters = std::string_view("aaabbc-de").substr(0, 4 + seed % 6);
    for (char& zone : zones) zone = letters[random() % letters.size()];
    SCOPED_TRACE(testing::Message() << "seed " << seed << ", zones " << zones);
    ModelCluster cluster(zones.size(), 4 + random() % 13);
    cluster.options.replicas = seed % 3 == 0 ? 5 : 3;
    for (std::size_t slot = 0; slot < kSlotCount; slot += 1024) {
      cluster.bytes[slot] = cluster.options.split_bytes / 8 >> random() % 4;
      cluster.load[slot] = cluster.options.split_load / 8 >> random() % 4;
    }
    const auto settle_after = [&](const char* change) {
      SCOPED_TRACE(change);
      const int repairs = cluster.Settle()["zones"];
      cluster.ExpectBestSpread();
      return repairs;
    };
    cluster.Settle();

    cluster.SetZones(zones);
    settle_after("zones are set");
    NodeCondition& dying = cluster.nodes[1 + random() % zones.size()];
    dying.silence = hours(1);
    EXPECT_EQ(settle_after("a node dies"), 0);
    dying.silence = seconds(0);
    settle_after("it returns");
    cluster.state.members[random() % zones.size()].is_leaving = true;
    EXPECT_EQ(settle_after("a node leaves"), 0);
    cluster.options.replicas = 8 - cluster.options.replicas;
    EXPECT_EQ(settle_after("the number of replicas changes"), 0);
  }
}

TEST(PlannerTest, SpreadsFiveThousandShardsOverAHundredNodes) {
  ModelCluster cluster(90, 5000);
  cluster.options.moves_max = 500;
  cluster.Settle();
  cluster.Grow(100);
  std::ranges::fill(cluster.bytes, 1 << 30);
  std::ranges::fill(cluster.load, 1000);

  EXPECT_LE(cluster.Settle()["replicas"], 1500);
  EXPECT_EQ(cluster.state.shards.size(), 5001u);
  cluster.ExpectEven();
}

}  // namespace
}  // namespace seshat
