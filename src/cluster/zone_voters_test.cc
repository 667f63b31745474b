// Zones in the members' records, and the voters of the groups that are on every node.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "member_changes.h"
#include "member_steward.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/cluster/system_state_machine.h"

namespace seshat {
namespace {

// One letter for each node, from node 1 on; '-' is a node without a zone.
ClusterState ZonedCluster(std::string_view zones, FeatureLevel level = kFeatureLevelZones) {
  std::vector<ClusterMember> members;
  for (const char zone : zones) {
    ClusterMember member;
    member.id = NodeId(members.size() + 1);
    member.store_id = "store";
    member.feature_level_max = level;
    if (zone != '-') member.zone = std::string(1, zone);
    members.push_back(member);
  }
  ClusterState state = InitialClusterState("cluster", members, {});
  state.feature_level = level;
  return state;
}

// In each text, a digit is a node. Node 1 leads. `failed` do not answer; of those, `silent` have
// not answered for long.
std::string WantedVoters(std::string_view zones, std::string_view voters,
                         std::string_view failed = "", std::string_view silent = "") {
  const ClusterState state = ZonedCluster(zones);
  const MonotonicTime silent_since{std::chrono::hours(1)};
  CoreStatus status;
  status.id = NodeId(1);
  for (const ClusterMember& member : state.members) {
    const char digit = static_cast<char>('0' + member.id.value());
    Configuration& present = status.configuration;
    (voters.contains(digit) ? present.voters : present.learners).push_back(member.id);
    if (member.id == status.id) continue;
    FollowerStatus follower;
    follower.id = member.id;
    follower.recently_active = !failed.contains(digit);
    if (!silent.contains(digit)) follower.last_contact = silent_since + std::chrono::seconds(1);
    status.followers.push_back(follower);
  }
  std::string wanted;
  for (const NodeId node : WantedOnEveryNode(kSystemGroup, state, status, silent_since).voters) {
    wanted += std::to_string(node.value());
  }
  return wanted;
}

TEST(ZoneVotersTest, AllVoteWhereThatSurvivesAZoneOrNothingDoes) {
  EXPECT_EQ(WantedVoters("aabbcc", "123456"), "123456");
  EXPECT_EQ(WantedVoters("-----", "12345"), "12345");
  EXPECT_EQ(WantedVoters("aaabb", "12345"), "12345");
  EXPECT_EQ(WantedVoters("aaaaa", "12345"), "12345");
}

TEST(ZoneVotersTest, ACrowdedZoneGetsNoMoreVotersThanTheOthersCanSpare) {
  EXPECT_EQ(WantedVoters("aaabc", "12345"), "145");
  EXPECT_EQ(WantedVoters("aaabbc", "123456"), "12456");
  EXPECT_EQ(WantedVoters("aaaabbcc", "1234567"), "1235678");
  EXPECT_EQ(WantedVoters("aaa--", "12345"), "145");
}

TEST(ZoneVotersTest, EveryLayoutOfThreeZonesSurvivesEachOfThemAndIsStable) {
  for (std::size_t a = 1; a <= 7; ++a) {
    for (std::size_t b = 1; a + b <= 8; ++b) {
      for (std::size_t c = 1; a + b + c <= 9; ++c) {
        const std::string zones = std::string(a, 'a') + std::string(b, 'b') + std::string(c, 'c');

        const std::string voters = WantedVoters(zones, "1234567");

        for (const char zone : {'a', 'b', 'c'}) {
          const auto lost = std::ranges::count_if(voters, [&](char digit) {
            return zones[static_cast<std::size_t>(digit - '1')] == zone;
          });
          EXPECT_LT(2 * lost, std::ssize(voters)) << zones << " " << voters;
        }
        EXPECT_EQ(WantedVoters(zones, voters), voters) << zones;
      }
    }
  }
}

TEST(ZoneVotersTest, ALearnerOfAnotherZoneStandsInOnlyWhileAVoterIsSilent) {
  EXPECT_EQ(WantedVoters("aaabc", "145", "4"), "145");
  EXPECT_EQ(WantedVoters("aaabc", "145", "4", "4"), "125");
  EXPECT_EQ(WantedVoters("aaabc", "125"), "145");
}

TEST(ZoneVotersTest, NobodyIsDemotedInFavorOfVotersThatHaveJustFailed) {
  EXPECT_EQ(WantedVoters("aaabc", "12345", "45"), "12345");
}

TEST(ZoneVotersTest, ALearnerInACrowdedZoneHasJoined) {
  ClusterState state = ZonedCluster("abca");
  state.shards[0].replicas = {NodeId(1), NodeId(2), NodeId(3)};
  state.shards[0].learners = {NodeId(4)};
  EXPECT_TRUE(state.IsPlaced(NodeId(4)));

  state.members[3].zone = "d";

  EXPECT_FALSE(state.IsPlaced(NodeId(4)));
}

TEST(ZoneVotersTest, ANodeThatHasNotStartedDoesNotCountAsAZone) {
  ClusterState state = ZonedCluster("aaabc");
  ClusterMember added;
  added.id = NodeId(6);

  ASSERT_EQ(AddMember(added, state).text, "OK");

  EXPECT_EQ(state.VotersMax(), 3u);
}

TEST(ZoneRecordTest, AChangedZoneIsStored) {
  ClusterState state = ZonedCluster("abc");
  ClusterMember moved = state.members[0];
  moved.zone = "eu-west-1d";

  const Result<SystemCommand> command = DecodeSystemCommand(EncodeRegisterNode(moved));
  RegisterMember(std::get<RegisterNodeCommand>(command.value()).member, state);

  ClusterState stored;
  ASSERT_TRUE(DecodeMembershipRow(EncodeMembershipRow(state), stored));
  EXPECT_EQ(stored.members[0].zone, "eu-west-1d");
}

TEST(ZoneRecordTest, BelowItsFeatureLevelAZoneChangesNoStoredByte) {
  const auto row_with = [](const std::string& zone, std::string_view zones) {
    ClusterState state = ZonedCluster(zones, kFeatureLevelShards);
    ClusterMember member = state.members[0];
    member.zone = zone;
    EXPECT_EQ(RegisterMember(member, state).text, "OK");
    member.id = NodeId(4);
    EXPECT_EQ(AddMember(member, state).text, "OK");
    EXPECT_EQ(AddMember(member, state).text, "OK");
    return EncodeMembershipRow(state);
  };

  EXPECT_EQ(row_with("a", "---"), row_with("", "---"));
}

}  // namespace
}  // namespace seshat
