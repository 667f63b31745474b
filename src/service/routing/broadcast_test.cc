#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "routing/publish_leases.h"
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
  std::vector<std::string> Answer(std::vector<std::string> replies, Duration lease = {}) {
    TestTransport::PendingCall call = node_.transport.TakeCall();
    call.done(EncodeForwardReply({.status = ForwardReply::Status::kDone,
                                  .replies = std::move(replies),
                                  .publish_lease = lease}));
    node_.loop.Run();
    return DecodeForwardRequest(call.request).value().commands;
  }
  // Receives a command from another node, and returns the lease that it gets.
  Duration LeaseFor(const std::vector<std::string>& command = {"PUBLISH", "a", "1"}) {
    ForwardReply answer;
    node_.service().OnCall(
        NodeId(2),
        EncodePeerRequest(
            ForwardRequest{.group = kFirstDataGroup, .commands = {EncodedCommand(command)}}),
        [&](const std::string& bytes) { answer = DecodeForwardReply(bytes).value(); });
    node_.loop.Run();
    EXPECT_EQ(answer.status, ForwardReply::Status::kDone);
    return answer.publish_lease;
  }

  static constexpr Duration kLease = PublishLeases::kLease;
  TestNode node_;
  TestClient first_{node_};
  TestClient second_{node_};
};

TEST_F(BroadcastTest, TheMessagesOfATurnShareARequestAndEachGetsItsOwnCount) {
  SetLevel(kFeatureLevelBounded);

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
  SetLevel(kFeatureLevelBounded);
  PublishInOneTurn();

  node_.transport.TakeCall().done(MakeError(ErrorCode::kUnavailable, "down"));
  Answer({":2\r\n", ":20\r\n"});

  EXPECT_EQ(first_.Received(), ":2\r\n");
  EXPECT_EQ(second_.Received(), ":20\r\n");
}

TEST_F(BroadcastTest, ALargeMessageFollowsInARequestOfItsOwn) {
  SetLevel(kFeatureLevelBounded);

  PublishInOneTurn(std::string(1 << 20, 'x'));

  ASSERT_EQ(node_.transport.calls.size(), 4U);
  EXPECT_THAT(Answer({":0\r\n"}),
              testing::ElementsAre(EncodedCommand({"PUBLISH", "channel", "one"})));
}

TEST_F(BroadcastTest, NodesOfAnEarlierReleaseGetOneMessageAtATime) {
  SetLevel(FeatureLevel(2));

  PublishInOneTurn();

  EXPECT_EQ(node_.transport.calls.size(), 4U);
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

TEST_F(BroadcastTest, OnlyMessagesSkipANodeThatHasGrantedALease) {
  SetLevel(kFeatureLevelBounded);
  first_.Run({"PUBLISH", "a", "1"});
  Answer({":0\r\n"}, kLease);
  const NodeId with_subscriber = node_.transport.calls.front().to;
  Answer({":1\r\n"});

  first_.Run({"PUBLISH", "a", "2"});
  ASSERT_EQ(node_.transport.calls.size(), 1U);
  EXPECT_EQ(node_.transport.calls.front().to, with_subscriber);
  Answer({":1\r\n"});
  EXPECT_EQ(first_.Received(), ":1\r\n");

  first_.Run({"PUBSUB", "NUMPAT"});
  EXPECT_EQ(node_.transport.calls.size(), 2U);
}

TEST_F(BroadcastTest, ALeaseCountsFromTheRequestAndAllowsForClockDrift) {
  SetLevel(kFeatureLevelBounded);
  second_.Run({"PUBLISH", "a", "1"});
  node_.loop.Advance(kLease * 3 / 5);
  Answer({":0\r\n"}, kLease);
  Answer({":0\r\n"}, kLease);
  EXPECT_EQ(first_.Run({"PUBLISH", "a", "2"}), ":0\r\n");

  node_.loop.Advance(kLease / 5);

  EXPECT_EQ(first_.Run({"PUBLISH", "a", "3"}), "");
  EXPECT_EQ(node_.transport.calls.size(), 2U);
}

TEST_F(BroadcastTest, EachKindOfSubscriptionWaitsForTheLastLease) {
  SetLevel(kFeatureLevelBounded);
  const std::vector<std::vector<TestClient::Command>> pipelines = {
      {{"SUBSCRIBE", "b"}},
      {{"PSUBSCRIBE", "b*"}},
      {{"SSUBSCRIBE", "b"}},
      {{"SET", "k", "v"}, {"SUBSCRIBE", "b"}},
      {{"MULTI"}, {"SUBSCRIBE", "b"}, {"EXEC"}}};
  for (const auto& pipeline : pipelines) {
    SCOPED_TRACE(pipeline.front().front());
    TestClient client(node_);
    ASSERT_EQ(LeaseFor(), kLease);

    EXPECT_THAT(client.Pipeline(pipeline), testing::Not(testing::HasSubstr("subscribe")));
    node_.loop.Advance(kLease - Duration(1));
    EXPECT_EQ(client.Received(), "");
    EXPECT_EQ(LeaseFor(), Duration(0));
    node_.loop.Advance(Duration(1));
    EXPECT_THAT(client.Received(), testing::HasSubstr("subscribe"));

    node_.loop.Advance(PublishLeases::kPauseAfterSubscription);
    EXPECT_EQ(LeaseFor(), Duration(0));
  }
}

TEST_F(BroadcastTest, ShortLivedSubscribersDoNotWait) {
  SetLevel(kFeatureLevelBounded);
  first_.Run({"SUBSCRIBE", "b"});
  first_.Disconnect();

  EXPECT_EQ(LeaseFor(), Duration(0));
  EXPECT_THAT(second_.Run({"SUBSCRIBE", "b"}), testing::HasSubstr("subscribe"));
}

TEST_F(BroadcastTest, NoLeaseIsGrantedForOtherCommandsOrToAnEarlierRelease) {
  SetLevel(FeatureLevel(2));
  EXPECT_EQ(LeaseFor(), Duration(0));

  SetLevel(kFeatureLevelBounded);
  EXPECT_EQ(LeaseFor({"PUBSUB", "NUMPAT"}), Duration(0));
}

}  // namespace
}  // namespace seshat
