#include <gmock/gmock.h>
#include <gtest/gtest.h>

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

// Clients such as redis-py go on without waiting for the reply to SUBSCRIBE.
TEST_F(BroadcastTest, MessagesFromOtherNodesDoNotDelayAFirstSubscription) {
  SetLevel(kFeatureLevelBounded);
  const ForwardRequest request{.group = kFirstDataGroup,
                               .commands = {EncodedCommand({"PUBLISH", "other", "1"})}};
  node_.service().OnCall(NodeId(2), EncodePeerRequest(request), [](const std::string&) {});

  first_.Run({"SUBSCRIBE", "a"});
  second_.Run({"PUBLISH", "a", "heard"});

  EXPECT_THAT(first_.Received(), testing::HasSubstr("heard"));
}

}  // namespace
}  // namespace seshat
