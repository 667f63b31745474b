#include <gtest/gtest.h>

#include <algorithm>

#include "core_harness.h"

namespace seshat {
namespace {

class QuietTest : public testing::Test {
 protected:
  QuietTest() {
    group_.Elect(1);
    group_.core(1).AllowQuiet(true);
    group_.AdvanceMs(3000);
    // To the moment after a heartbeat.
    while (CountHeartbeats(1) == 0) continue;
  }

  std::ptrdiff_t CountHeartbeats(std::int64_t span_ms) {
    group_.sent().clear();
    group_.AdvanceMs(span_ms);
    return std::ranges::count(group_.sent(), MessageType::kHeartbeatRequest, &Message::type);
  }
  bool HasSuccessor() {
    return group_.core(2).role() == Role::kLeader || group_.core(3).role() == Role::kLeader;
  }

  CoreHarness group_{3};
};

TEST_F(QuietTest, AnIdleLeaderBeatsOnceASecondAndStaysWithoutALease) {
  const Term term = group_.core(1).term();

  EXPECT_EQ(CountHeartbeats(10'900), 2 * 10);

  EXPECT_EQ(group_.core(1).term(), term);
  EXPECT_LT(group_.core(1).LeaseUntil(), group_.Now(1));
  for (const FollowerStatus& follower : group_.core(1).GetStatus().followers) {
    EXPECT_TRUE(follower.recently_active);
    EXPECT_LE(follower.last_contact, group_.Now(1));
  }
}

TEST_F(QuietTest, AWriteOrAReadBringsTheHeartbeatsBack) {
  group_.Propose(1, "a write");
  EXPECT_GE(CountHeartbeats(1000), 2 * 10);

  group_.AdvanceMs(5500);
  ASSERT_TRUE(group_.core(2).RequestRead(7, group_.Now(2)));
  EXPECT_GE(CountHeartbeats(1000), 2 * 10);
  EXPECT_EQ(group_.node(2).reads.size(), 1U);
}

TEST_F(QuietTest, ASilentLeaderIsReplacedOneSecondLater) {
  group_.Isolate(1);

  group_.AdvanceMs(1450);
  EXPECT_FALSE(HasSuccessor());
  group_.AdvanceMs(700);
  EXPECT_TRUE(HasSuccessor());
  EXPECT_NE(group_.core(1).role(), Role::kLeader);
}

TEST_F(QuietTest, FollowersThatAreWokenElectInTheUsualTime) {
  group_.Crash(1);
  for (const std::uint64_t id : {2U, 3U}) group_.core(id).Wake(group_.Now(id));

  group_.AdvanceMs(1050);

  EXPECT_TRUE(HasSuccessor());
}

TEST_F(QuietTest, AFollowerThatCampaignsOnlyWakesTheLeader) {
  const Term term = group_.core(1).term();
  group_.AdvanceMs(700);

  group_.core(2).Campaign(group_.Now(2));

  EXPECT_GE(CountHeartbeats(200), 2 * 2);
  EXPECT_EQ(group_.core(2).leader(), NodeId(1));
  EXPECT_EQ(group_.core(1).term(), term);
}

}  // namespace
}  // namespace seshat
