#include "limit_finder.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>

namespace seshat {
namespace {

using testing::HasSubstr;

// Node N leads shard N, which has 1,000 commands a second from that node's clients.
class LimitFinderTest : public testing::Test {
 protected:
  void Make(std::uint64_t nodes, std::uint64_t shards, double cpu) {
    state_.feature_level = kFeatureLevelKeptReplies;
    for (std::uint64_t id = 1; id <= nodes; ++id) {
      state_.members.emplace_back().id = NodeId(id);
      condition_.nodes.push_back({.cpu = {.of_quota = cpu}});
      if (id > shards) continue;
      state_.shards.push_back({.group = GroupId(id), .slots = SlotSet::All(), .replicas = {}});
      condition_.shards.push_back({.leader = NodeId(id), .traffic = {.commands = 1000}});
      condition_.nodes.back().commands_taken = 1000;
    }
  }
  ClusterLimit Find() const { return FindLimit(state_, condition_, {}); }

  ClusterState state_;
  ClusterCondition condition_;
};

TEST_F(LimitFinderTest, NothingLimitsNodesWithTimeToSpareUnlessADiskDoes) {
  Make(3, 1, 0.6);
  condition_.nodes[2] = {.silence = kSilentAfter, .is_full = true, .cpu = {.of_quota = 1}};
  EXPECT_EQ(Find().kind, "none");
  EXPECT_FALSE(Find().more_nodes_help);

  condition_.nodes[1].log_sync = std::chrono::milliseconds(80);
  EXPECT_EQ(Find().summary, "The disk of node 2 takes 80 ms to sync the log.");
  condition_.nodes[0].is_full = true;
  EXPECT_EQ(Find().summary, "The disk of node 1 is nearly full.");
}

TEST_F(LimitFinderTest, ThreeNodesWithABusyLeaderNeedMoreAndPipelinesNeedTwiceAsMany) {
  Make(3, 1, 0.3);
  condition_.nodes[0].cpu = {.of_quota = 0.2, .of_thread = 0.95, .thread = "apply-1"};
  EXPECT_EQ(Find().kind, "cpu");
  EXPECT_THAT(Find().summary, HasSubstr("apply-1 of node 1 runs or waits for a core 95%"));
  EXPECT_EQ(Find().advice, "Grow to at least 4 nodes.");
  EXPECT_TRUE(Find().more_nodes_help);

  condition_.shards[0].traffic.bundled = 1000;
  EXPECT_EQ(Find().advice, "Grow to at least 6 nodes.");
}

TEST_F(LimitFinderTest, ClusterModeHelpsBusyNodesThatForward) {
  Make(6, 6, 0.9);
  EXPECT_EQ(Find().kind, "cpu");
  EXPECT_FALSE(Find().cluster_mode_helps);

  for (ShardCondition& shard : condition_.shards) shard.forwarded = 800;
  EXPECT_TRUE(Find().cluster_mode_helps);
}

TEST_F(LimitFinderTest, MoreNodesDoNotHelpABusySlot) {
  Make(6, 6, 0.2);
  condition_.nodes[3].cpu.of_quota = 0.9;
  condition_.shards[3].traffic = {.commands = 5000, .by_slot = {{Slot(7), 4000}}};

  EXPECT_EQ(Find().kind, "key");
  EXPECT_EQ(Find().busy_slot, Slot(7));
  EXPECT_THAT(Find().summary, HasSubstr("40% of the commands"));
  EXPECT_FALSE(Find().more_nodes_help);
}

TEST_F(LimitFinderTest, ClusterModeRelievesTheCoordinatorOnlyOfPipelines) {
  Make(6, 2, 0.8);
  condition_.shards[0].traffic.pipelined = 600;
  EXPECT_EQ(Find().kind, "coordinator");
  EXPECT_TRUE(Find().cluster_mode_helps);

  condition_.shards[1].traffic.spanning = 800;
  EXPECT_EQ(Find().spanning_percent, 40U);
  EXPECT_THAT(Find().advice, HasSubstr("hash tag"));
  EXPECT_FALSE(Find().cluster_mode_helps || Find().more_nodes_help);
}

TEST_F(LimitFinderTest, NamesANodeThatHasAllTheClients) {
  Make(6, 6, 0.2);
  condition_.nodes[0] = {.cpu = {.of_quota = 0.9}, .commands_taken = 6000};

  EXPECT_EQ(Find().kind, "node");
  EXPECT_THAT(Find().advice, HasSubstr("100% of the commands to that node"));
}

TEST_F(LimitFinderTest, NamesAFollowerThatHasAllTheClientsOfTheOnlyShard) {
  Make(3, 1, 0.2);
  condition_.nodes[0].commands_taken = 0;
  condition_.nodes[1] = {.cpu = {.of_quota = 0.9}, .commands_taken = 1000};

  EXPECT_THAT(Find().advice, HasSubstr("Connect them to all nodes"));
}

TEST_F(LimitFinderTest, BlamesNoKeyForTheCostOfOtherCommands) {
  Make(3, 1, 0.9);
  for (const ShardTraffic& traffic :
       {ShardTraffic{.commands = 1, .by_slot = {{Slot(7), 1}}},
        ShardTraffic{.commands = 9000, .keyless = 8000, .by_slot = {{Slot(7), 1000}}}}) {
    condition_.shards[0].traffic = traffic;
    EXPECT_THAT(Find().advice, HasSubstr("Commands on keys do not cause it"));
    EXPECT_FALSE(Find().more_nodes_help);
  }
}

TEST_F(LimitFinderTest, AnUnfinishedUpgradeLeavesAllPipelinesToTheCoordinator) {
  Make(6, 2, 0.8);
  state_.feature_level = kFeatureLevelResilient;
  condition_.shards[0].traffic.pipelined = 600;

  EXPECT_THAT(Find().advice, HasSubstr("Finish the upgrade"));
}

}  // namespace
}  // namespace seshat
