// Splits and moves by hand, in a cluster with zones.
#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/operations/operator_requests.h"

namespace seshat {
namespace {

// Nodes 1 to 6 in the zones a, a, b, b, c, c. Shard 2 is on nodes 1, 3 and 5.
struct ShardRequestsTest : ::testing::Test {
  ShardRequestsTest() {
    std::vector<ClusterMember> members;
    for (const char zone : std::string_view("aabbcc")) {
      ClusterMember& member = members.emplace_back();
      member.id = NodeId(members.size());
      member.feature_level_max = kFeatureLevelZones;
      member.zone = std::string(1, zone);
    }
    state = InitialClusterState("cluster", members, {});
    const std::vector<NodeId> nodes{NodeId(1), NodeId(3), NodeId(5)};
    state.shards.push_back({.group = GroupId(2), .slots = {}, .replicas = nodes, .wanted = nodes});
  }

  // The shard's new nodes as digits, or the refusal.
  std::string Resolve(const ShardRequest& request) const {
    const Result<ShardChange> change = ResolveShardRequest(
        request, state, 3, [this](NodeId node) { return !down.contains(node.value()); }, cpu);
    if (!change) return change.error().message();
    std::string digits;
    for (const NodeId node : change->replicas) digits += std::to_string(node.value());
    return digits;
  }
  std::string Move(std::uint64_t from, std::uint64_t to) const {
    return Resolve({.kind = ShardRequest::Kind::kMoveReplica,
                    .shard = GroupId(2),
                    .from = NodeId(from),
                    .to = NodeId(to)});
  }

  ClusterState state;
  std::set<std::uint64_t> down;
  std::map<NodeId, CpuUse> cpu;
};

TEST_F(ShardRequestsTest, ASplitTakesTheEmptiestNodeOfEachZone) {
  down = {6};

  EXPECT_EQ(Resolve({.shard = kFirstDataGroup}), "245");
  down = {5, 6};
  EXPECT_EQ(Resolve({.shard = kFirstDataGroup}), "124");
  state.shards.pop_back();
  down = {};
  EXPECT_EQ(Resolve({.shard = kFirstDataGroup}), "135");
  cpu = {{NodeId(1), {.of_quota = 0.8}}, {NodeId(3), {.of_thread = 0.3}}};
  EXPECT_EQ(Resolve({.shard = kFirstDataGroup}), "245");
}

TEST_F(ShardRequestsTest, AReplicaMovesWithinItsZoneButNotIntoThatOfAnother) {
  EXPECT_EQ(Move(1, 2), "235");
  EXPECT_EQ(Move(1, 4), "shard 2 would have 2 of its 3 replicas in zone b; use node 2 instead");
  down = {2};
  EXPECT_EQ(Move(1, 4),
            "shard 2 would have 2 of its 3 replicas in zone b; add a node in another zone first");
}

TEST_F(ShardRequestsTest, AReplicaMayLeaveAZoneThatIsDown) {
  down = {1};
  EXPECT_EQ(Move(1, 4), "shard 2 would have 2 of its 3 replicas in zone b; use node 2 instead");

  down = {1, 2};

  EXPECT_EQ(Move(1, 4), "345");
}

}  // namespace
}  // namespace seshat
