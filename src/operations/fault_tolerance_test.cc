#include "seshat/operations/fault_tolerance.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace seshat {
namespace {

struct VotingGroup {
  std::uint64_t id = 0;
  std::string_view voters = {};
  std::string_view outgoing = {};
};

std::vector<NodeId> NodesOfDigits(std::string_view digits) {
  std::vector<NodeId> nodes;
  for (const char digit : digits) nodes.emplace_back(static_cast<std::uint64_t>(digit - '0'));
  return nodes;
}

// "NODES ZONES SUMMARY". `zones` has a letter or '-' for each node; elsewhere a digit is a node.
std::string Tolerance(std::string_view zones, const std::vector<VotingGroup>& groups,
                      std::string_view down = "") {
  ClusterState state;
  for (const char zone : zones) {
    ClusterMember& member = state.members.emplace_back();
    member.id = NodeId(state.members.size());
    if (zone != '-') member.zone = std::string(1, zone);
  }
  const auto is_live = [&](NodeId node) { return !down.contains(std::to_string(node.value())); };
  std::vector<VoterSet> sets;
  for (const VotingGroup& group : groups) {
    Configuration configuration;
    configuration.voters = NodesOfDigits(group.voters);
    configuration.voters_outgoing = NodesOfDigits(group.outgoing);
    AppendVoterSets(GroupId(group.id), configuration, is_live, sets);
  }
  const v1::FaultTolerance found = FaultToleranceOf(sets, ZoneMap(state));
  return std::to_string(found.nodes()) + " " + std::to_string(found.zones()) + " " +
         found.summary();
}

TEST(FaultToleranceTest, TheWeakestGroupSetsTheLimit) {
  EXPECT_EQ(Tolerance("-----", {{1, "12345"}}), "2 0 Survives the loss of any 2 nodes.");
  EXPECT_EQ(Tolerance("abcde", {{1, "12345"}}),
            "2 2 Survives the loss of any 2 nodes or any 2 zones.");
  EXPECT_EQ(Tolerance("aabbcc", {{1, "123456"}, {2, "135"}}),
            "1 1 Survives the loss of any 1 node or any 1 zone.");
}

TEST(FaultToleranceTest, NamesTheGroupAndTheZoneThatItDependsOn) {
  EXPECT_EQ(Tolerance("aabbcc", {{1, "123456"}, {2, "135"}, {3, "134"}}),
            "1 0 Survives the loss of any 1 node, but not of zone b: shard 3 would have 1 of 3 "
            "voters up and needs 2.");
  EXPECT_EQ(Tolerance("aaabc", {{2, "145"}, {0, "12345"}}),
            "1 0 Survives the loss of any 1 node, but not of zone a: the system group would have 2 "
            "of 5 voters up and needs 3.");
}

TEST(FaultToleranceTest, AVoterThatIsDownIsLostAlready) {
  EXPECT_EQ(Tolerance("aabbcc", {{1, "123456"}, {2, "135"}}, "2"),
            "1 0 Survives the loss of any 1 node, but not of zone b: shard 1 would have 3 of 6 "
            "voters up and needs 4.");
  EXPECT_EQ(Tolerance("aabbcc", {{1, "123456"}, {2, "135"}}, "1"),
            "0 0 Cannot afford to lose a node: shard 2 has 2 of 3 voters up and needs 2.");
  EXPECT_EQ(Tolerance("aabbcc", {{1, "123456"}, {2, "135"}}, "13"),
            "0 0 A majority is lost: shard 2 has 1 of 3 voters up and needs 2.");
}

TEST(FaultToleranceTest, AJointConfigurationNeedsBothMajorities) {
  EXPECT_EQ(Tolerance("aabc", {{2, "134", "1234"}}),
            "1 0 Survives the loss of any 1 node, but not of zone a: shard 2 would have 2 of 4 "
            "voters up and needs 3.");
  EXPECT_EQ(Tolerance("----", {{2, "134", "123"}}, "2"),
            "0 0 Cannot afford to lose a node: shard 2 has 2 of 3 voters up and needs 2.");
}

TEST(FaultToleranceTest, CountsNoMoreZonesThanThereAre) {
  EXPECT_EQ(Tolerance("a----", {{1, "12345"}}),
            "2 1 Survives the loss of any 2 nodes or any 1 zone.");
  EXPECT_EQ(Tolerance("", {}), "0 0 This node has not loaded a cluster's state yet.");
}

}  // namespace
}  // namespace seshat
