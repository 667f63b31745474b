// When the planner splits and merges shards.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <random>
#include <string_view>

#include "planner_fixture.h"

namespace seshat {
namespace {

using std::chrono::hours;
using std::chrono::seconds;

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
      {"few commands", [](ModelCluster& c) { std::ranges::fill(c.load, 0.001); }},
      {"mostly KEYS or PUBLISH", with_share(&ShardTraffic::keyless, 0.6)},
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

}  // namespace
}  // namespace seshat
