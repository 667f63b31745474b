// Where the planner puts replicas and leaders.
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
