#include "seshat/raft/proposal_gatherer.h"

#include <gtest/gtest.h>

#include <initializer_list>
#include <map>
#include <memory>

#include "seshat/ports/turn.h"
#include "test_ports.h"

namespace seshat {
namespace {

struct ProposalGathererTest : testing::Test {
  // One proposal for each of `groups`, in one turn.
  void Burst(std::initializer_list<int> groups) {
    const Turn turn;
    for (const int group : groups) {
      gatherer->OnAdmitted(1);
      UniqueFunction<void()> release;
      if (waiting[group]++ == 0) {
        release = [this, group] { in_flight += waiting.extract(group).mapped(); };
      }
      gatherer->Add(1, std::move(release));
    }
  }
  void Finish(Duration apply_delay = {}) {
    gatherer->OnFinished(std::exchange(in_flight, 0));
    gatherer->OnApplied(apply_delay);
  }
  // Leaves nothing in flight.
  void RunManyClients(Duration apply_delay) {
    for (int round = 0; round < 100; ++round) {
      Burst({1, 2, 3});
      for (const int group : {1, 2, 3}) Burst({group});
      loop.Advance(ProposalGatherer::kCongestedWaitMax);
      Finish(apply_delay);
    }
  }

  TestLoop loop;
  std::shared_ptr<ProposalGatherer> gatherer = std::make_shared<ProposalGatherer>(loop, loop);
  std::map<int, std::size_t> waiting;
  std::size_t in_flight = 0;
};

TEST_F(ProposalGathererTest, OneOrTwoClientsNeverWait) {
  Burst({1});
  EXPECT_EQ(in_flight, 1U);
  Burst({2});
  EXPECT_EQ(in_flight, 2U);
}

TEST_F(ProposalGathererTest, ABatchWaitsUntilItMatchesWhatAllGroupsHaveInFlight) {
  Burst({1, 2, 3});

  Burst({4});
  Burst({5});
  EXPECT_EQ(in_flight, 3U);
  Burst({6});
  EXPECT_EQ(in_flight, 6U);
}

TEST_F(ProposalGathererTest, ASmallBatchLeavesAfterTheWaitOrWhenTheOthersHaveFinished) {
  Burst({1, 2, 3});

  Burst({4});
  loop.Advance(ProposalGatherer::kWait);
  EXPECT_EQ(in_flight, 4U);

  Burst({5});
  Finish();
  EXPECT_EQ(in_flight, 1U);
}

TEST_F(ProposalGathererTest, ACongestedNodeWaitsForFullerEntriesButNotForEver) {
  RunManyClients(std::chrono::milliseconds(1));

  Burst({1, 2, 1, 2, 1, 2, 1});
  loop.Advance(ProposalGatherer::kWait);
  EXPECT_EQ(in_flight, 0U);
  Burst({2});
  EXPECT_EQ(in_flight, 8U);
  Finish();

  Burst({1});
  loop.Advance(ProposalGatherer::kCongestedWaitMax);
  EXPECT_EQ(in_flight, 1U);
}

TEST_F(ProposalGathererTest, TheWaitOfACongestedNodeIsTenTimesItsApplyDelay) {
  RunManyClients(std::chrono::microseconds(200));

  Burst({1});
  loop.Advance(std::chrono::microseconds(1900));
  EXPECT_EQ(in_flight, 0U);
  loop.Advance(std::chrono::microseconds(100));
  EXPECT_EQ(in_flight, 1U);
}

TEST_F(ProposalGathererTest, ANodeWithIdleProcessorsDoesNotWaitForFullerEntries) {
  RunManyClients(std::chrono::microseconds(150));

  Burst({1, 2});

  EXPECT_EQ(in_flight, 2U);
}

TEST_F(ProposalGathererTest, OneSenderOfBurstsDoesNotWaitOnACongestedNode) {
  RunManyClients(std::chrono::milliseconds(1));
  loop.Advance(std::chrono::seconds(1));

  for (int round = 0; round < 10; ++round) {
    Burst({1, 2, 3, 4, 5});
    Burst({1, 2, 3, 4, 5});
    ASSERT_EQ(in_flight, 10U);
    Finish(std::chrono::milliseconds(1));
  }
}

}  // namespace
}  // namespace seshat
