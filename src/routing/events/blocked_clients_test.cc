// No element goes to a blocked client that is gone, however it went.
#include "seshat/routing/blocked_clients.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <utility>

#include "seshat/apply/data_command.h"
#include "test_node.h"

namespace seshat {
namespace {

using namespace std::chrono_literals;

class BlockedClientsTest : public ::testing::Test {
 protected:
  std::uint64_t Queued() { return node_.group->machine->info()->waiting_clients; }

  void BlockAClientOf(std::uint64_t node, std::uint64_t session) {
    std::string command = EncodedCommand({"BLPOP", "q", "0"});
    AppendOrigin(command, {.session = session, .number = 1, .node = node});
    node_.group->ApplyFromElsewhere(std::move(command));
    ASSERT_EQ(Queued(), 1U);
  }
  // No other node answers.
  void Pass(Duration time) {
    for (; time > 0ms; time -= 100ms) {
      node_.loop.Advance(100ms);
      for (auto& call : std::exchange(node_.transport.calls, {})) {
        call.done(MakeError(ErrorCode::kUnavailable, "not connected"));
      }
    }
  }
  void ExpectThatAnElementStays() {
    EXPECT_EQ(Queued(), 0U);
    TestClient producer(node_);
    producer.Run({"RPUSH", "q", "job"});
    EXPECT_EQ(producer.Run({"LLEN", "q"}), ":1\r\n");
  }
  void AddActiveFollower(NodeId node) {
    FollowerStatus& follower = node_.group->followers.emplace_back();
    follower.id = node;
    follower.recently_active = true;
  }
  void BeginToRemove(NodeId node) {
    ClusterState state = *node_.cluster.Get();
    for (ClusterMember& member : state.members) member.is_leaving = member.id == node;
    for (ShardPlacement& shard : state.shards) std::erase(shard.replicas, node);
    node_.cluster.Publish(std::move(state));
  }

  TestNode node_;
  TestClient client_{node_};
};

TEST_F(BlockedClientsTest, OnlyACommitThatServesAnotherNodeIsAnnounced) {
  client_.Run({"RPUSH", "other", "job"});
  BlockAClientOf(2, 90'000'000);
  EXPECT_EQ(node_.group->commits_announced, 0U);

  client_.Run({"RPUSH", "q", "job"});

  EXPECT_EQ(node_.group->commits_announced, 1U);
}

TEST_F(BlockedClientsTest, ThoseOfANodeThatRaftDoesNotKnowAreDropped) {
  BlockAClientOf(9, 90'000);

  Pass(2s);

  ExpectThatAnElementStays();
}

TEST_F(BlockedClientsTest, ThoseOfANodeThatIsNotHeardAreSkippedUntilItIs) {
  BlockAClientOf(2, 20'000);
  node_.transport.unheard = {NodeId(2)};
  node_.loop.Advance(10ms);

  client_.Run({"RPUSH", "q", "job"});
  EXPECT_EQ(Queued(), 1U);

  node_.transport.unheard.clear();
  Pass(500ms);
  EXPECT_EQ(Queued(), 0U);
  EXPECT_EQ(client_.Run({"LLEN", "q"}), ":0\r\n");
}

TEST_F(BlockedClientsTest, ThoseOfAnEarlierStartOfTheLeaderAreDropped) {
  client_.Run({"SET", "k", "v"});  // so the term is not new any more
  BlockAClientOf(1, 90'000'000);

  Pass(1s);

  ExpectThatAnElementStays();
}

TEST_F(BlockedClientsTest, ThoseOfAFollowerStayWhileItAnswersHeartbeats) {
  AddActiveFollower(NodeId(2));
  BlockAClientOf(2, 90'000);
  Pass(5s);
  EXPECT_EQ(Queued(), 1U);

  node_.group->followers.back().recently_active = false;
  Pass(1s);

  ExpectThatAnElementStays();
}

TEST_F(BlockedClientsTest, TheTimeWithoutBlockedClientsDoesNotCountAsSilence) {
  AddActiveFollower(NodeId(2));
  BlockAClientOf(2, 90'000);
  Pass(500ms);
  client_.Run({"RPUSH", "q", "job"});
  Pass(10s);

  node_.group->followers.back().recently_active = false;
  BlockAClientOf(2, 90'001);
  Pass(600ms);

  EXPECT_EQ(Queued(), 1U);
}

TEST_F(BlockedClientsTest, ThoseOfADepartingFollowerAreDroppedAlthoughItIsAlive) {
  AddActiveFollower(NodeId(2));
  BlockAClientOf(2, 90'000);

  BeginToRemove(NodeId(2));
  Pass(500ms);

  ExpectThatAnElementStays();
}

TEST_F(BlockedClientsTest, ADepartingNodeDisconnectsItsOwnAndTakesNoMore) {
  client_.Run({"BLPOP", "q", "0"});

  BeginToRemove(NodeId(1));
  Pass(500ms);

  EXPECT_TRUE(client_.closed);
  EXPECT_EQ(client_.Received(), "");
  TestClient late(node_);
  EXPECT_EQ(late.Run({"BLPOP", "q", "0"}), "");
  Pass(500ms);
  EXPECT_TRUE(late.closed);
  ExpectThatAnElementStays();
}

TEST_F(BlockedClientsTest, ANodeThatStopsDepartingStillDisconnectsThoseThatItHasReleased) {
  const ClusterState before = *node_.cluster.Get();
  client_.Run({"BLPOP", "q", "0"});
  node_.group->applies_at_once = false;
  BeginToRemove(NodeId(1));
  Pass(500ms);
  node_.cluster.Publish(before);
  Pass(500ms);
  ASSERT_FALSE(client_.closed);

  node_.group->applies_at_once = true;
  node_.group->ApplyAll();
  node_.loop.Run();

  EXPECT_TRUE(client_.closed);
  EXPECT_EQ(client_.Received(), "");
}

TEST_F(BlockedClientsTest, AShutdownDeliversWhatWasPoppedAndThenCloses) {
  TestClient second(node_);
  client_.Run({"BLPOP", "q", "0"});
  second.Run({"BLPOP", "q", "0"});
  node_.group->applies_at_once = false;
  TestClient producer(node_);
  producer.Run({"RPUSH", "q", "x"});

  node_.service().ReleaseBlockedClients();
  node_.loop.Run();
  EXPECT_EQ(client_.handler->InFlight(), 1U) << "or the server would close it now";
  node_.group->applies_at_once = true;
  node_.group->ApplyAll();
  node_.loop.Run();

  EXPECT_EQ(client_.Received(), "*2\r\n$1\r\nq\r\n$1\r\nx\r\n");
  EXPECT_EQ(second.Received(), "");
  EXPECT_TRUE(second.closed);
  ExpectThatAnElementStays();
}

TEST_F(BlockedClientsTest, AShutdownDoesNotWaitLongForAShardWithoutAMajority) {
  client_.Run({"BLPOP", "q", "0"});
  node_.group->applies_at_once = false;

  node_.service().ReleaseBlockedClients();
  Pass(2100ms);

  EXPECT_TRUE(client_.closed);
}

TEST_F(BlockedClientsTest, ACommandThatCommitsAfterItsOutcomeWasUnknownDoesNotStayInTheQueue) {
  TestClient other(node_);
  other.Run({"BLPOP", "other", "0"});
  node_.group->applies_at_once = false;
  client_.Run({"BLPOP", "q", "0"});
  std::string command = node_.group->proposals.back().command;
  node_.group->FailAll(/*outcome_known=*/false, kNoNode);
  Pass(6s);
  ASSERT_THAT(client_.Received(), ::testing::StartsWith("-UNKNOWN outcome"));

  node_.group->ApplyFromElsewhere(std::move(command));
  node_.group->leader = node_.group->self;
  node_.group->applies_at_once = true;
  Pass(1s);

  client_.Run({"RPUSH", "other", "x"});
  EXPECT_THAT(other.Received(), ::testing::EndsWith("x\r\n"));
  ExpectThatAnElementStays();
}

}  // namespace
}  // namespace seshat
