#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <variant>

#include "seshat/ports/turn.h"
#include "test_node.h"

namespace seshat {
namespace {

class BroadcastTest : public testing::Test {
 protected:
  void SetLevel(FeatureLevel level) {
    ClusterState state = *node_.cluster.Get();
    state.feature_level = level;
    node_.cluster.Publish(std::move(state));
  }
  void PublishInOneTurn(const std::string& second_message = "two") {
    const Turn turn;
    first_.Run({"PUBLISH", "channel", "one"});
    second_.Run({"PUBLISH", "channel", second_message});
  }
  // Answers the oldest call, and returns its commands.
  std::vector<std::string> Answer(std::vector<std::string> replies) {
    TestTransport::PendingCall call = node_.transport.TakeCall();
    call.done(
        EncodeForwardReply({.status = ForwardReply::Status::kDone, .replies = std::move(replies)}));
    node_.loop.Run();
    return DecodeForwardRequest(call.request).value().commands;
  }

  TestNode node_;
  TestClient first_{node_};
  TestClient second_{node_};
};

TEST_F(BroadcastTest, TheMessagesOfATurnShareARequestAndEachGetsItsOwnCount) {
  SetLevel(kFeatureLevelLiveMin);

  PublishInOneTurn();

  ASSERT_EQ(node_.transport.calls.size(), 2U);
  EXPECT_THAT(Answer({":1\r\n", ":10\r\n"}),
              testing::ElementsAre(EncodedCommand({"PUBLISH", "channel", "one"}),
                                   EncodedCommand({"PUBLISH", "channel", "two"})));
  EXPECT_EQ(first_.Received(), "");
  Answer({":2\r\n", ":20\r\n"});
  EXPECT_EQ(first_.Received(), ":3\r\n");
  EXPECT_EQ(second_.Received(), ":30\r\n");
}

TEST_F(BroadcastTest, ANodeThatFailsCountsForNoMessage) {
  SetLevel(kFeatureLevelLiveMin);
  PublishInOneTurn();

  node_.transport.TakeCall().done(MakeError(ErrorCode::kUnavailable, "down"));
  Answer({":2\r\n", ":20\r\n"});

  EXPECT_EQ(first_.Received(), ":2\r\n");
  EXPECT_EQ(second_.Received(), ":20\r\n");
}

TEST_F(BroadcastTest, ALargeMessageFollowsInARequestOfItsOwn) {
  SetLevel(kFeatureLevelLiveMin);

  PublishInOneTurn(std::string(1 << 20, 'x'));

  ASSERT_EQ(node_.transport.calls.size(), 4U);
  EXPECT_THAT(Answer({":0\r\n"}),
              testing::ElementsAre(EncodedCommand({"PUBLISH", "channel", "one"})));
}

TEST_F(BroadcastTest, ANodeDeliversTheMessagesOfARequestInOrder) {
  first_.Run({"SUBSCRIBE", "a"});
  ForwardReply answer;

  node_.service().OnCall(
      NodeId(2),
      EncodePeerRequest(ForwardRequest{
          .group = kFirstDataGroup,
          .commands = {EncodedCommand({"PUBLISH", "a", "1"}), EncodedCommand({"PUBLISH", "b", "2"}),
                       EncodedCommand({"SET", "k", "v"}), EncodedCommand({"PUBLISH", "a", "3"})},
          .version = RespVersion::kResp3}),
      [&](const std::string& bytes) { answer = DecodeForwardReply(bytes).value(); });
  node_.loop.Run();

  EXPECT_THAT(answer.replies,
              testing::ElementsAre(":1\r\n", ":0\r\n", testing::StartsWith("-"), ":1\r\n"));
  const std::string message = "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n";
  EXPECT_EQ(first_.Received(), message + "1\r\n" + message + "3\r\n");
  EXPECT_EQ(node_.group->batches, 0U);
}

// Clients such as redis-py go on without waiting for the reply to SUBSCRIBE.
TEST_F(BroadcastTest, MessagesFromOtherNodesDoNotDelayAFirstSubscription) {
  SetLevel(kFeatureLevelLiveMin);
  const ForwardRequest request{.group = kFirstDataGroup,
                               .commands = {EncodedCommand({"PUBLISH", "other", "1"})}};
  node_.service().OnCall(NodeId(2), EncodePeerRequest(request), [](const std::string&) {});

  first_.Run({"SUBSCRIBE", "a"});
  second_.Run({"PUBLISH", "a", "heard"});

  EXPECT_THAT(first_.Received(), testing::HasSubstr("heard"));
}

// A RESP3 client may send any command while it is subscribed.
class LostMessageTest : public BroadcastTest {
 protected:
  LostMessageTest() {
    first_.Run({"HELLO", "3"});
    first_.Run({"SUBSCRIBE", "a"});
  }
  // Node 2 publishes a message, and says that it has sent one before. Gives this node's answer.
  ForwardReply PublishAfterALostMessage() {
    const ForwardRequest request{.group = kFirstDataGroup,
                                 .commands = {EncodedCommand({"PUBLISH", "a", "later"})},
                                 .broadcasts = BroadcastCount{7, 1, {}}};
    ForwardReply answer;
    node_.service().OnCall(NodeId(2), EncodePeerRequest(request), [&](const std::string& bytes) {
      answer = DecodeForwardReply(bytes).value();
    });
    node_.loop.Run();
    return answer;
  }
  void ApplyUntilIdle() {
    while (!node_.group->proposals.empty()) {
      node_.group->ApplyAll();
      node_.loop.Run();
    }
  }

  const std::string job_ = "*2\r\n$1\r\nq\r\n$3\r\njob\r\n";
};

TEST_F(LostMessageTest, AnIdleSubscriberIsClosedAndNotCountedForALaterMessage) {
  EXPECT_THAT(PublishAfterALostMessage().replies, testing::ElementsAre(":0\r\n"));

  EXPECT_TRUE(first_.closed);
  EXPECT_EQ(first_.Received(), "");
}

TEST_F(LostMessageTest, AWriteInFlightIsAnsweredButNoLaterMessageArrives) {
  second_.Run({"RPUSH", "q", "job"});
  node_.group->applies_at_once = false;
  first_.Run({"LPOP", "q"});

  PublishAfterALostMessage();
  EXPECT_FALSE(first_.closed);
  ApplyUntilIdle();

  EXPECT_EQ(first_.Received(), "$3\r\njob\r\n");
  EXPECT_TRUE(first_.closed);
}

TEST_F(LostMessageTest, ABlockedSubscriberGetsAnElementThatWasPoppedForIt) {
  first_.Run({"BLPOP", "q", "0"});
  node_.group->applies_at_once = false;
  second_.Run({"RPUSH", "q", "job"});

  PublishAfterALostMessage();
  EXPECT_FALSE(first_.closed);
  ApplyUntilIdle();

  EXPECT_EQ(first_.Received(), job_);
  EXPECT_TRUE(first_.closed);
}

TEST_F(LostMessageTest, ASubscriberThatBlocksAfterTheLossLosesNoElement) {
  node_.group->applies_at_once = false;
  first_.Run({"BLPOP", "q", "0"});
  PublishAfterALostMessage();
  node_.group->ApplyAll();
  second_.Run({"RPUSH", "q", "job"});
  EXPECT_FALSE(first_.closed);

  ApplyUntilIdle();

  EXPECT_EQ(first_.Received(), job_);
  EXPECT_TRUE(first_.closed);
}

TEST_F(LostMessageTest, ABlockedSubscriberLeavesItsQueueAndIsClosed) {
  first_.Run({"BLPOP", "q", "0"});

  PublishAfterALostMessage();

  EXPECT_TRUE(first_.closed);
  EXPECT_EQ(first_.Received(), "");
  EXPECT_EQ(node_.group->machine->info()->waiting_clients, 0U);
}

TEST_F(LostMessageTest, ABlockedSubscriberIsClosedEvenIfItsShardDoesNotAnswer) {
  first_.Run({"BLPOP", "q", "0"});
  node_.group->applies_at_once = false;

  PublishAfterALostMessage();
  node_.loop.Advance(ServiceOptions().leaderless_wait);

  EXPECT_TRUE(first_.closed);
}

// Nodes 2 and 3 have said that they have no subscribers, and answer only when a test says so.
class SlowNodesTest : public BroadcastTest {
 protected:
  SlowNodesTest() {
    for (const NodeId from : {NodeId(2), NodeId(3)}) Tell({from, 7, 5, false});
    node_.transport.answers_at_once = nullptr;
  }
  void Tell(const SubscriberNotice& notice) {
    node_.service().OnCall(notice.node, EncodePeerRequest(NodeQuestion{.subscribers = notice}),
                           [](const std::string&) {});
  }
  // The reply that comes long before the timeout.
  std::string PublishAndWait(const std::string& message = "m") {
    const std::string reply = first_.Run({"PUBLISH", "a", message});
    node_.loop.Advance(std::chrono::milliseconds(50));
    return reply + first_.Received();
  }
  // Times out all notices, and returns what the last one said.
  std::optional<bool> FailNotices() {
    std::optional<bool> said;
    while (!node_.transport.calls.empty()) {
      TestTransport::PendingCall call = node_.transport.TakeCall();
      said = std::get<NodeQuestion>(*DecodePeerRequest(call.request)).subscribers->has_subscribers;
      call.done(MakeError(ErrorCode::kOutcomeUnknown, "timeout"));
    }
    node_.loop.Run();
    return said;
  }
};

TEST_F(SlowNodesTest, TheyGetEachMessageButDelayOnlyTheFirst) {
  EXPECT_EQ(PublishAndWait(), ":0\r\n");

  EXPECT_EQ(first_.Run({"PUBLISH", "a", "m"}), ":0\r\n");
  EXPECT_EQ(node_.transport.calls.size(), 4U);
}

TEST_F(SlowNodesTest, APromptAnswerCountsASubscriberThatWasNotAnnounced) {
  first_.Run({"PUBLISH", "a", "m"});

  Answer({":0\r\n"});
  Answer({":1\r\n"});

  EXPECT_EQ(first_.Received(), ":1\r\n");
}

TEST_F(SlowNodesTest, OneWithSubscribersIsAwaitedDespiteAnOvertakenNotice) {
  Tell({NodeId(2), 7, 9, true});
  Tell({NodeId(2), 7, 8, false});

  EXPECT_EQ(PublishAndWait(), "");
  Answer({":1\r\n"});
  EXPECT_EQ(first_.Received(), ":1\r\n");
}

TEST_F(SlowNodesTest, OneWithSubscribersIsNotAwaitedFromATimeoutUntilItIsHeard) {
  Tell({NodeId(2), 7, 9, true});
  second_.Run({"SUBSCRIBE", "b"});
  node_.loop.Advance(std::chrono::seconds(1));
  node_.transport.TakeCall().done(MakeError(ErrorCode::kOutcomeUnknown, "timeout"));

  EXPECT_EQ(PublishAndWait(), ":0\r\n");

  Tell({NodeId(2), 7, 10, true});
  EXPECT_EQ(PublishAndWait(), "");
}

TEST_F(SlowNodesTest, TheFirstNoticeAfterARestartCounts) {
  Tell({NodeId(2), 8, 1, true});

  EXPECT_EQ(PublishAndWait(), "");
}

TEST_F(SlowNodesTest, ALargeBacklogGrowsOnlyForASubscriber) {
  for (int i = 0; i < 8; ++i) PublishAndWait(std::string(1 << 20, 'x'));
  const std::size_t sent = node_.transport.calls.size();
  Tell({NodeId(2), 7, 6, true});

  first_.Run({"PUBLISH", "a", "m"});

  EXPECT_EQ(node_.transport.calls.size(), sent + 1);
  EXPECT_EQ(node_.transport.calls.back().to, NodeId(2));
}

TEST_F(SlowNodesTest, FirstSubscriptionsWorkAtOnceAndAreConfirmedAfterTheAnnouncement) {
  EXPECT_EQ(first_.Run({"SUBSCRIBE", "a"}), "");
  EXPECT_EQ(first_.Run({"SUBSCRIBE", "b"}), "");
  EXPECT_EQ(second_.Run({"PSUBSCRIBE", "c*"}), "");
  const ForwardRequest request{.group = kFirstDataGroup,
                               .commands = {EncodedCommand({"PUBLISH", "b", "heard"})}};
  node_.service().OnCall(NodeId(2), EncodePeerRequest(request), [](const std::string&) {});
  node_.loop.Run();

  EXPECT_EQ(FailNotices(), true);

  EXPECT_THAT(first_.Received(), testing::ContainsRegex("subscribe.*subscribe.*heard"));
  EXPECT_NE(second_.Received(), "");
  EXPECT_NE(second_.Run({"SUBSCRIBE", "d"}), "");
}

TEST_F(SlowNodesTest, TheCountOfASenderThatHasStoppedIsPassedOnWithinATickOfItsQuietTime) {
  using std::chrono::milliseconds;
  for (const std::uint64_t start : {11, 12, 13}) {  // each meets another phase of the notices
    Tell({NodeId(2), start, 1, false});
    const ForwardRequest broadcast{.group = kFirstDataGroup,
                                   .commands = {EncodedCommand({"PUBLISH", "a", "last"})},
                                   .broadcasts = BroadcastCount{start, 0, {}}};
    node_.service().OnCall(NodeId(2), EncodePeerRequest(broadcast), [](const std::string&) {});

    node_.loop.Advance(milliseconds(2399));

    ASSERT_FALSE(node_.transport.calls.empty());
    const PeerRequest last = *DecodePeerRequest(node_.transport.calls.back().request);
    EXPECT_TRUE(std::ranges::contains(std::get<NodeQuestion>(last).subscribers->broadcasts, start,
                                      &BroadcastCount::first_session));
    FailNotices();
    node_.loop.Advance(milliseconds(401));
  }
}

TEST_F(SlowNodesTest, QuitLosesNoHeldReply) {
  EXPECT_THAT(first_.Pipeline({{"SUBSCRIBE", "a"}, {"QUIT"}}),
              testing::ContainsRegex("subscribe.*OK"));
}

TEST_F(SlowNodesTest, ALostMessageLosesNoHeldReply) {
  EXPECT_EQ(first_.Run({"SUBSCRIBE", "a"}), "");

  Tell({NodeId(2), 7, 6, false, {BroadcastCount{7, 1, {}}}});
  node_.loop.Run();

  EXPECT_THAT(first_.Received(), testing::HasSubstr("subscribe"));
  EXPECT_TRUE(first_.closed);
}

TEST_F(SlowNodesTest, ANodeSaysWhenItsLastSubscriberIsGoneAndAnnouncesTheNext) {
  first_.Run({"SUBSCRIBE", "a"});
  FailNotices();
  node_.loop.Advance(std::chrono::seconds(5));
  EXPECT_EQ(FailNotices(), true);

  first_.Disconnect();
  node_.loop.Advance(std::chrono::seconds(5));

  EXPECT_EQ(FailNotices(), false);
  EXPECT_EQ(second_.Run({"SUBSCRIBE", "a"}), "");
}

}  // namespace
}  // namespace seshat
