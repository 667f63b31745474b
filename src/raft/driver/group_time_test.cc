#include "driver/group_time.h"

#include <map>

#include <gtest/gtest.h>

#include "seshat/base/random.h"

namespace seshat {
namespace {

constexpr std::int64_t kEpoch = 1'700'000'000'000;
constexpr std::int64_t kHour = 3'600'000;

MonotonicTime AtMs(std::int64_t ms) {
  return MonotonicTime{std::chrono::milliseconds(ms)};
}

Configuration Voters(std::uint64_t count) {
  Configuration configuration;
  for (std::uint64_t id = 1; id <= count; ++id) configuration.voters.push_back(NodeId(id));
  return configuration;
}

// Node 1 of some voters. Milliseconds count from kEpoch, on every clock.
class GroupTimeTest : public testing::Test {
 protected:
  std::int64_t Now(std::int64_t ms) { return time.Current(AtMs(ms)).value - kEpoch; }
  bool IsKnown(std::int64_t ms) { return time.Current(AtMs(ms)).value != 0; }
  // At `ms`, each voter's wall clock is `ahead` of the true time.
  void Steer(std::int64_t ms, const std::map<std::uint64_t, std::int64_t>& ahead,
             std::uint64_t voters = 3) {
    for (const auto& [voter, by] : ahead) {
      time.OnWallClock(NodeId(voter), UnixMillis{kEpoch + ms + by}, AtMs(ms));
    }
    time.Steer(Voters(voters), AtMs(ms), NodeId(1));
  }
  void HearLeader(std::int64_t ms, std::int64_t says, Term term = Term(1)) {
    time.OnLeaderTime(UnixMillis{kEpoch + says}, term, AtMs(ms));
  }

  GroupTime time{UnixMillis{kEpoch}, AtMs(0)};
};

TEST_F(GroupTimeTest, GoesOnFromTheLeadersLastWordByTheOwnMonotonicClock) {
  HearLeader(100, 5000);

  EXPECT_EQ(Now(100), 5000);
  EXPECT_EQ(Now(60'100), 65'000);
}

TEST_F(GroupTimeTest, AWordThatComesLateHardlyTakesBackWhatWasReckoned) {
  HearLeader(0, 0);

  HearLeader(1000, 100);

  EXPECT_EQ(Now(1000), 970);
}

TEST_F(GroupTimeTest, OnlyALeaderThatWasElectedWithoutThisNodeMayHaveSetTheTimeAnew) {
  HearLeader(0, 0);
  time.OnVote(Term(2));

  HearLeader(1000, 100, Term(2));
  EXPECT_EQ(Now(1000), 970);

  HearLeader(2000, 200, Term(3));
  EXPECT_EQ(Now(2000), 200);
}

TEST_F(GroupTimeTest, TheLeadersWordOverridesAClockThatRunsFasterThanTheLeaders) {
  HearLeader(0, 0);

  HearLeader(60'000, 59'400);

  EXPECT_EQ(Now(60'000), 59'400);
}

TEST_F(GroupTimeTest, ALeaderThatCountsFromElsewhereIsBelieved) {
  HearLeader(0, kHour);

  HearLeader(1000, 1000);

  EXPECT_EQ(Now(1000), 1000);
}

TEST_F(GroupTimeTest, ButNeverGoesBehindWhatIsApplied) {
  HearLeader(0, 0);
  time.OnApplied(UnixMillis{kEpoch + 1010}, AtMs(1000));

  HearLeader(1001, 1005);

  EXPECT_EQ(Now(1001), 1010);
}

TEST_F(GroupTimeTest, AClockThatIsWildDoesNotMatter) {
  std::int64_t ms = 0;
  for (const std::int64_t wild : {-kHour, kHour}) {
    HearLeader(ms, ms);
    Steer(ms, {{1, wild}, {2, 0}, {3, 0}});

    ms += 60'000;
    EXPECT_EQ(Now(ms), ms);
  }
}

TEST_F(GroupTimeTest, IsSteeredTowardsTheMedianByAHundredthAtMost) {
  HearLeader(0, 0);

  Steer(0, {{1, kHour}, {2, 10'000}, {3, 20'000}});

  EXPECT_EQ(Now(60'000), 60'600);
  EXPECT_EQ(Now(kHour), kHour + 20'000);
}

TEST_F(GroupTimeTest, SlowsDownWhereItIsAheadAndNeverGoesBack) {
  HearLeader(0, 10'000);

  Steer(0, {{1, 0}, {2, 0}, {3, 0}});

  EXPECT_EQ(Now(60'000), 69'400);
  EXPECT_EQ(Now(kHour), kHour);
}

TEST_F(GroupTimeTest, IsNotSteeredWhereTwoOfThreeAreThereAndDisagree) {
  HearLeader(0, 0);

  Steer(0, {{1, kHour}, {2, -5}});

  EXPECT_EQ(Now(60'000), 60'000);
}

TEST_F(GroupTimeTest, ReadingsThatAreLateAndRoundedDownDoNotHoldItBack) {
  for (std::int64_t i = 1; i <= 30; ++i) {
    const MonotonicTime now = AtMs(100 * i) + std::chrono::microseconds(i * 700 % 1000);
    time.OnWallClock(NodeId(1), UnixMillis{kEpoch + 100 * i + 50}, now);
    time.OnWallClock(NodeId(2), UnixMillis{kEpoch + 100 * i + 48}, now);
    time.OnWallClock(NodeId(3), UnixMillis{kEpoch + 100 * i + 47}, now);
    time.Steer(Voters(3), now, NodeId(1));
  }

  EXPECT_EQ(Now(4000), 4050);
}

TEST_F(GroupTimeTest, AMinorityDoesNotSteerIt) {
  HearLeader(0, 0);

  Steer(0, {{1, kHour}, {2, kHour}}, 5);

  EXPECT_EQ(Now(60'000), 60'000);
}

TEST_F(GroupTimeTest, ShortStepsAddUpSteeringIncluded) {
  HearLeader(0, 0);
  Steer(0, {{1, kHour}, {2, kHour}, {3, kHour}});

  for (int step = 1; step <= 10'000; ++step) {
    time.Current(MonotonicTime{std::chrono::microseconds(100) * step});
  }

  EXPECT_EQ(Now(1000), 1010);
}

TEST_F(GroupTimeTest, AfterAnOutageItIsNotKnownUntilAMajorityHasAnswered) {
  Steer(10, {{1, kHour}});
  EXPECT_FALSE(IsKnown(10));
  EXPECT_EQ(time.AtLeast(AtMs(10)).value, kEpoch + 10);

  Steer(11, {{1, kHour}, {2, kHour}});

  EXPECT_EQ(Now(11), kHour + 11);
}

TEST_F(GroupTimeTest, AfterAnOutageItJumpsForwardOnlyAndOnce) {
  Steer(0, {{1, -kHour}, {2, -kHour}, {3, -kHour}});
  EXPECT_EQ(Now(0), 0);

  Steer(0, {{1, kHour}, {2, kHour}, {3, kHour}});

  EXPECT_EQ(Now(1000), 1010);
}

TEST_F(GroupTimeTest, AfterAnOutageTheThirdDecidesBetweenTwoThatDisagree) {
  for (const std::int64_t wild : {-kHour, 2 * kHour}) {
    GroupTime fresh(UnixMillis{kEpoch}, AtMs(0));
    fresh.OnWallClock(NodeId(1), UnixMillis{kEpoch + wild}, AtMs(0));
    fresh.OnWallClock(NodeId(2), UnixMillis{kEpoch + kHour}, AtMs(0));
    fresh.Steer(Voters(3), AtMs(0));
    EXPECT_EQ(fresh.Current(AtMs(0)).value, 0);

    fresh.OnWallClock(NodeId(3), UnixMillis{kEpoch + kHour}, AtMs(0));
    fresh.Steer(Voters(3), AtMs(0));

    EXPECT_EQ(fresh.Current(AtMs(0)).value, kEpoch + kHour);
  }
}

TEST_F(GroupTimeTest, WhereNoThirdAnswersItTakesWhatBothHaveReached) {
  Steer(0, {{1, 2 * kHour}, {2, kHour}});
  Steer(999, {{1, 2 * kHour}, {2, kHour}});
  EXPECT_FALSE(IsKnown(999));

  Steer(1000, {{1, 2 * kHour}, {2, kHour}});

  EXPECT_EQ(Now(1000), kHour + 1000);
}

TEST_F(GroupTimeTest, AVoterThatKnowsTheTimeSparesTheJump) {
  time.OnVoterTime(UnixMillis{kEpoch + 7000}, AtMs(0));

  Steer(0, {{1, kHour}, {2, kHour}, {3, kHour}});

  EXPECT_EQ(Now(0), 7000);
}

TEST_F(GroupTimeTest, AGroupOfOneBelievesItsOwnClock) {
  Steer(0, {{1, kHour}}, 1);

  EXPECT_EQ(Now(0), kHour);
}

TEST_F(GroupTimeTest, ANewGroupTakesTheMediansTime) {
  GroupTime fresh(UnixMillis{}, AtMs(0));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    fresh.OnWallClock(NodeId(id), UnixMillis{kEpoch}, AtMs(0));
  }

  fresh.Steer(Voters(3), AtMs(0));

  EXPECT_EQ(fresh.Current(AtMs(0)).value, kEpoch);
}

TEST_F(GroupTimeTest, AReadIsJudgedByTheLeadersTimeAndByWhatIsApplied) {
  EXPECT_EQ(time.OfGrant(UnixMillis{}, AtMs(0)).value, 0);
  EXPECT_EQ(time.OfGrant(UnixMillis{kEpoch + 5}, AtMs(0)).value, kEpoch + 5);

  time.OnApplied(UnixMillis{kEpoch + 8}, AtMs(0));

  EXPECT_EQ(time.OfGrant(UnixMillis{kEpoch + 5}, AtMs(0)).value, kEpoch + 8);
}

TEST_F(GroupTimeTest, SurvivesAbsurdReadings) {
  GroupTime absurd(UnixMillis{INT64_MAX}, AtMs(5));
  for (const std::int64_t wall : {INT64_MIN, INT64_MAX}) {
    for (std::uint64_t id = 1; id <= 3; ++id) {
      absurd.OnWallClock(NodeId(id), UnixMillis{wall}, AtMs(1));
    }
    absurd.Steer(Voters(3), AtMs(5));
    EXPECT_GT(absurd.Current(AtMs(4)).value, kEpoch);
  }
}

TEST(GroupTimePropertyTest, WhateverWallClocksDoItsPaceIsWithinAHundredthOfTheMonotonicClocks) {
  for (std::uint64_t seed = 0; seed < 200; ++seed) {
    Random random(seed);
    GroupTime time(UnixMillis{kEpoch}, AtMs(0));
    time.OnLeaderTime(UnixMillis{kEpoch}, Term(1), AtMs(0));
    std::int64_t now = 0;
    std::int64_t last = kEpoch;
    for (int step = 0; step < 200; ++step) {
      const auto elapsed = static_cast<std::int64_t>(random.Below(1000));
      now += elapsed;
      const std::int64_t stamp = time.Current(AtMs(now)).value;
      ASSERT_GE(stamp - last, elapsed - elapsed / 100 - 1);
      ASSERT_LE(stamp - last, elapsed + elapsed / 100 + 1);
      last = stamp;
      const auto shift = static_cast<std::int64_t>(random.Below(2 * kHour)) - kHour;
      time.OnWallClock(NodeId(1 + random.Below(3)), UnixMillis{kEpoch + now + shift}, AtMs(now));
      time.Steer(Voters(3), AtMs(now));
    }
  }
}

}  // namespace
}  // namespace seshat
