#include "seshat/routing/master_map.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

namespace seshat {
namespace {

using testing::ElementsAre;

// Shard 1 is on all five nodes. Each shard has an equal range of slots.
ClusterState FiveNodes(const std::vector<std::vector<std::uint64_t>>& further_shards) {
  ClusterState state;
  std::vector<std::vector<std::uint64_t>> shards{{1, 2, 3, 4, 5}};
  shards.insert(shards.end(), further_shards.begin(), further_shards.end());
  for (const std::uint64_t id : shards.front()) {
    state.members.push_back({});
    state.members.back().id = NodeId(id);
    state.members.back().client_address = "host:6379";
  }
  for (std::size_t i = 0; i < shards.size(); ++i) {
    ShardPlacement& shard = state.shards.emplace_back();
    shard.group = GroupId(i + 1);
    shard.slots.Add(
        SlotRange{Slot(static_cast<std::uint16_t>(i * kSlotCount / shards.size())),
                  Slot(static_cast<std::uint16_t>((i + 1) * kSlotCount / shards.size() - 1))});
    for (const std::uint64_t id : shards[i]) shard.replicas.emplace_back(id);
  }
  return state;
}

std::vector<std::uint64_t> MastersOfShards(const ClusterState& state,
                                           const std::set<NodeId>& silent) {
  const MasterMap masters(state, silent, NodeId(5), nullptr);
  std::vector<std::uint64_t> ids;
  for (const ShardPlacement& shard : state.shards) {
    ids.push_back(masters.OfShard(shard.group).value());
  }
  return ids;
}

const ClusterState& FourShards() {
  static const ClusterState state = FiveNodes({{1, 2, 3}, {1, 2, 4}, {1, 2, 4}});
  return state;
}

TEST(MasterMapTest, WithOneShardEveryNodeFollowsTheLeaderAndHasAllSlots) {
  const MasterMap masters(FiveNodes({}), {}, NodeId(4), nullptr);

  EXPECT_EQ(masters.OfNode(NodeId(1)), NodeId(4));
  EXPECT_TRUE(masters.SlotsOf(NodeId(1)).IsAll());
}

TEST(MasterMapTest, ShardsAreSpreadOverTheirReplicas) {
  EXPECT_THAT(MastersOfShards(FourShards(), {}), ElementsAre(1, 2, 4, 1));
}

TEST(MasterMapTest, ANodeWithoutSlotsIsAReplicaOfAMasterWhoseShardItHas) {
  const MasterMap masters(FourShards(), {}, kNoNode, nullptr);

  EXPECT_EQ(masters.slots_by_master().size(), 3);
  EXPECT_EQ(masters.OfNode(NodeId(2)), NodeId(2));
  EXPECT_EQ(masters.OfNode(NodeId(3)), NodeId(2));
  EXPECT_EQ(masters.OfNode(NodeId(5)), NodeId(1));
  EXPECT_EQ(masters.SlotsOf(NodeId(3)), FourShards().shards[1].slots);
}

TEST(MasterMapTest, OnlyTheShardsOfAFailedOrLeavingNodeGetAnotherMaster) {
  EXPECT_THAT(MastersOfShards(FourShards(), {NodeId(2)}), ElementsAre(1, 3, 4, 1));

  ClusterState state = FourShards();
  state.members[3].is_leaving = true;
  EXPECT_THAT(MastersOfShards(state, {}), ElementsAre(1, 2, 1, 1));
}

TEST(MasterMapTest, ANodeThatIsCutOffNamesTheMastersThatTheOthersName) {
  const std::set<NodeId> all_but_one{NodeId(2), NodeId(3), NodeId(4), NodeId(5)};

  EXPECT_EQ(MastersOfShards(FourShards(), all_but_one), MastersOfShards(FourShards(), {NodeId(1)}));
  EXPECT_EQ(MasterMap(FiveNodes({}), all_but_one, NodeId(1), nullptr).OfNode(NodeId(1)), NodeId(2));
}

TEST(MasterMapTest, TheEpochGrowsOnlyWhenSlotsChangeTheirMaster) {
  const MasterMap first(FourShards(), {}, kNoNode, nullptr);

  EXPECT_EQ(MasterMap(FourShards(), {NodeId(5)}, kNoNode, &first).epoch(), first.epoch());
  EXPECT_GT(MasterMap(FourShards(), {NodeId(1)}, kNoNode, &first).epoch(), first.epoch());
}

TEST(MasterMapTest, AShardWithoutSlotsMakesNoNodeAMaster) {
  ClusterState state = FiveNodes({{2, 3, 4}});
  state.shards[0].slots = {};
  state.shards[1].slots = SlotSet::All();
  const MasterMap masters(state, {}, kNoNode, nullptr);

  EXPECT_EQ(masters.OfNode(NodeId(1)), NodeId(2));
  EXPECT_TRUE(masters.SlotsOf(NodeId(1)).IsAll());
}

}  // namespace
}  // namespace seshat
