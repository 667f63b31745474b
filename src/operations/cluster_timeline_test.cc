#include "seshat/operations/cluster_timeline.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "seshat/runtime/real_ports.h"

namespace seshat {
namespace {

class ClusterTimelineTest : public testing::Test {
 protected:
  using Texts = std::vector<std::string>;

  ClusterTimelineTest() {
    state_.shards.push_back({.slots = SlotSet::All(), .replicas = {NodeId(1)}});
    changes_.OnLeadership(kSystemGroup, true, Term(3));
    Publish();
  }

  // The events that `state_` causes.
  Texts Publish(bool is_starting = false) {
    const std::size_t before = timeline_.Recent().size();
    changes_.OnState(std::make_shared<ClusterState>(state_), is_starting);
    Texts texts;
    for (const TimelineEvent& event : timeline_.Recent()) {
      if (event.number > before) texts.push_back(event.text);
    }
    return texts;
  }

  SystemClock clock_;
  Timeline timeline_{clock_};
  ClusterTimeline changes_{NodeId(1), timeline_};
  ClusterState state_;
};

TEST_F(ClusterTimelineTest, OnlyALeaderThatHasStartedRecordsChanges) {
  state_.members.emplace_back().id = NodeId(2);
  Publish(/*is_starting=*/true);
  changes_.OnLeadership(kSystemGroup, false, Term(4));
  state_.members.clear();
  Publish();

  ASSERT_EQ(timeline_.Recent().size(), 1u);
  EXPECT_EQ(timeline_.Recent()[0].text, "node 1 became leader of the system group in term 3");
}

TEST_F(ClusterTimelineTest, RecordsMembersButNotTheirReports) {
  state_.members.emplace_back().id = NodeId(2);
  EXPECT_EQ(Publish(), Texts{"node 2 was added"});
  state_.members[0].client_address = "host:6379";
  EXPECT_THAT(Publish(), testing::IsEmpty());
  state_.members[0].is_leaving = true;
  EXPECT_EQ(Publish(), Texts{"node 2 is leaving"});
  state_.members.clear();
  EXPECT_EQ(Publish(), Texts{"node 2 was removed"});
}

TEST_F(ClusterTimelineTest, RecordsTheStartAndTheEndOfAReplicaMove) {
  state_.shards[0].wanted = {NodeId(2), NodeId(3)};
  EXPECT_EQ(Publish(), Texts{"shard 1 is moving to nodes 2, 3"});
  state_.shards[0].replicas = {NodeId(1), NodeId(2)};
  EXPECT_THAT(Publish(), testing::IsEmpty());
  state_.shards[0].replicas = state_.shards[0].wanted;
  EXPECT_EQ(Publish(), Texts{"shard 1 is now on nodes 2, 3"});
}

TEST_F(ClusterTimelineTest, TellsAFinishedSlotMoveFromACanceledOne) {
  const SlotSet slots = SlotSet::All().Highest(4);
  for (const std::string end : {"was canceled", "finished"}) {
    state_.moves.push_back({.id = 1, .from = GroupId(1), .to = GroupId(2), .slots = slots});
    EXPECT_EQ(Publish(), Texts{"move from shard 1 to shard 2 started: slots 16380-16383"});
    state_.moves.clear();
    if (end == "finished") state_.shards[0].slots = slots.Complement();
    EXPECT_EQ(Publish(), Texts{"move from shard 1 to shard 2 " + end + ": slots 16380-16383"});
  }
}

}  // namespace
}  // namespace seshat
