#include "leader_move.h"

#include <gtest/gtest.h>

namespace seshat {
namespace {

CoreStatus LeaderWithTwoCurrentFollowers() {
  CoreStatus leader;
  leader.commit_index = LogIndex(100'000);
  leader.followers.resize(2);
  NodeId id(1);
  for (FollowerStatus& follower : leader.followers) {
    follower.id = id = NodeId(id.value() + 1);
    follower.state = FollowerStatus::State::kReplicate;
    follower.match = leader.commit_index;
    follower.recently_active = true;
  }
  return leader;
}

TEST(LeaderMoveTest, TheSuccessorMustBeCurrent) {
  CoreStatus leader = LeaderWithTwoCurrentFollowers();
  leader.followers[1].match = LogIndex(1);

  EXPECT_TRUE(MayMoveLeader(leader, NodeId(2)));
  EXPECT_FALSE(MayMoveLeader(leader, NodeId(3)));
  EXPECT_FALSE(MayMoveLeader(leader, NodeId(4)));
}

TEST(LeaderMoveTest, WaitsWhileAnotherFollowerLoadsASnapshotUnlessItIsGone) {
  CoreStatus leader = LeaderWithTwoCurrentFollowers();
  leader.followers[1].state = FollowerStatus::State::kSnapshot;
  EXPECT_FALSE(MayMoveLeader(leader, NodeId(2)));

  leader.followers[1].recently_active = false;
  EXPECT_TRUE(MayMoveLeader(leader, NodeId(2)));
}

}  // namespace
}  // namespace seshat
