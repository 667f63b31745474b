// What becomes of writes when this node does not lead, or stops leading: forwarding, parking,
// sending again, "not applied" and "outcome unknown". Source: docs/design.md#retries.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

#include "seshat/apply/data_command.h"
#include "test_node.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::UnorderedElementsAre;

constexpr NodeId kSecond{2};
constexpr NodeId kThird{3};

std::string Replies(std::vector<std::string> replies) {
  return EncodeForwardReply({.status = ForwardReply::Status::kDone,
                             .leader = kNoNode,
                             .replies = std::move(replies),
                             .message = {}});
}

std::string LeaderIs(NodeId leader) {
  return EncodeForwardReply(
      {.status = ForwardReply::Status::kNotLeader, .leader = leader, .replies = {}, .message = {}});
}

// What a forwarded command asks for, without its session.
std::vector<std::string> WordsOf(std::string_view command) {
  DataCommand decoded;
  EXPECT_TRUE(DecodeDataCommand(command, decoded).has_value());
  return {decoded.arguments.begin(), decoded.arguments.end()};
}

TEST(WriteOutcomesTest, WritesGoToTheLeaderInOneCallAndItsBytesComeBackAsTheyAre) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Pipeline({{"SET", "k", "v"}, {"INCR", "n"}});
  TestTransport::PendingCall call = node.transport.TakeCall();
  EXPECT_EQ(call.kind, CallKind::kForward);
  const Result<ForwardRequest> request = DecodeForwardRequest(call.request);
  call.done(Replies({"+OK\r\n", ":41\r\n"}));
  node.loop.Run();

  EXPECT_EQ(call.to, kSecond);
  ASSERT_TRUE(request.has_value());
  EXPECT_EQ(request->group, kFirstDataGroup);
  ASSERT_EQ(request->commands.size(), 2u);
  EXPECT_EQ(WordsOf(request->commands[0]), (std::vector<std::string>{"SET", "k", "v"}));
  EXPECT_EQ(WordsOf(request->commands[1]), (std::vector<std::string>{"INCR", "n"}));
  EXPECT_EQ(request->time_left, std::chrono::seconds(30));
  EXPECT_EQ(client.Received(), "+OK\r\n:41\r\n");
  EXPECT_EQ(node.metrics.values["forward_duration_seconds{node_id=1}"], 1);
}

TEST(WriteOutcomesTest, ANodeThatDoesNotLeadPointsAtAnotherWhichIsAsked) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"SET", "k", "v"});
  node.transport.TakeCall().done(LeaderIs(kThird));
  node.loop.Run();
  TestTransport::PendingCall second = node.transport.TakeCall();
  second.done(Replies({"+OK\r\n"}));
  node.loop.Run();

  EXPECT_EQ(second.to, kThird);
  EXPECT_EQ(client.Received(), "+OK\r\n");
}

TEST(WriteOutcomesTest, EachAttemptAtALeaderIsASpanOfItsOwnAlsoWhenTheAnswerComesTooLate) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;
  const auto forwarded = [&](const TestTransport::PendingCall& call) {
    return DecodeForwardRequest(call.request)->trace;
  };

  client.Run({"SET", "k", "v"});
  TestTransport::PendingCall first = node.transport.TakeCall();
  first.done(LeaderIs(kThird));
  node.loop.Run();
  TestTransport::PendingCall second = node.transport.TakeCall();
  client.Disconnect();
  node.loop.Advance(std::chrono::seconds(31));
  second.done(Replies({"+OK\r\n"}));
  node.loop.Run();

  std::map<std::string, std::vector<TraceContext>> spans;
  for (const auto& span : node.tracer.spans) spans[span.name].push_back(span.context);
  EXPECT_THAT(spans["forward"], ElementsAre(forwarded(first), forwarded(second)));
  EXPECT_NE(forwarded(first), forwarded(second));
  EXPECT_EQ(spans["set"].size(), 1u);
}

TEST(WriteOutcomesTest, ARequestWhoseClientHasGoneIsTracedToo) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"SET", "k", "v"});
  client.Disconnect();
  node.transport.TakeCall().done(Replies({"+OK\r\n"}));
  node.loop.Run();

  std::vector<std::string> names;
  for (const auto& span : node.tracer.spans) names.push_back(span.name);
  EXPECT_THAT(names, UnorderedElementsAre("set", "forward", "reply"));
}

TEST(WriteOutcomesTest, TwoNodesThatPointAtEachOtherAreNotAskedWithoutEnd) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"SET", "k", "v"});
  for (int i = 0; i < 10 && !node.transport.calls.empty(); ++i) {
    node.transport.TakeCall().done(LeaderIs(i % 2 == 0 ? kThird : kSecond));
    node.loop.Run();
  }

  EXPECT_TRUE(node.transport.calls.empty());
  EXPECT_EQ(client.Received(), "");
}

TEST(WriteOutcomesTest, ACallThatWasNotSentIsTriedAgain) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"SET", "k", "v"});
  node.transport.TakeCall().done(MakeError(ErrorCode::kUnavailable, "not connected"));
  node.loop.Advance(std::chrono::milliseconds(20));
  node.transport.TakeCall().done(Replies({"+OK\r\n"}));
  node.loop.Run();

  EXPECT_EQ(client.Received(), "+OK\r\n");
}

TEST(WriteOutcomesTest, ACallThatBrokeAfterSendingIsRepeatedAsItWas) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Pipeline({{"INCR", "k"}, {"INCR", "k"}});
  TestTransport::PendingCall first = node.transport.TakeCall();
  first.done(MakeError(ErrorCode::kOutcomeUnknown, "the stream broke"));
  node.loop.Advance(std::chrono::milliseconds(20));
  TestTransport::PendingCall second = node.transport.TakeCall();
  second.done(Replies({":1\r\n", ":2\r\n"}));
  node.loop.Run();

  // Session and number are in the bytes: by them the leader knows the commands again.
  EXPECT_EQ(DecodeForwardRequest(first.request)->commands,
            DecodeForwardRequest(second.request)->commands);
  EXPECT_EQ(client.Received(), ":1\r\n:2\r\n");
}

TEST(WriteOutcomesTest, WithoutANewLeaderWhatMayHaveBeenAppliedIsUnknown) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"INCR", "k"});
  node.group->leader = kNoNode;
  node.transport.TakeCall().done(MakeError(ErrorCode::kOutcomeUnknown, "the stream broke"));
  node.loop.Advance(std::chrono::seconds(6));

  EXPECT_EQ(client.Received(), "-UNKNOWN outcome: no leader for shard 1 within 5 s\r\n");
}

TEST(WriteOutcomesTest, ARefusalOfWhatMayBeAppliedIsNoProofThatItWasNot) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"INCR", "k"});
  node.transport.TakeCall().done(MakeError(ErrorCode::kOutcomeUnknown, "the stream broke"));
  node.loop.Advance(std::chrono::milliseconds(20));
  node.transport.TakeCall().done(
      EncodeForwardReply({.status = ForwardReply::Status::kRefused,
                          .leader = kNoNode,
                          .replies = {},
                          .message = "MISCONF the disk is full; not applied"}));
  node.loop.Run();
  TestTransport::PendingCall question = node.transport.TakeCall();
  EXPECT_THAT(WordsOf(DecodeForwardRequest(question.request)->commands.at(0)),
              ElementsAre("seshat.refuse", "MISCONF the disk is full; not applied"));
  question.done(Replies({":1\r\n"}));
  node.loop.Run();

  EXPECT_EQ(client.Received(), ":1\r\n");
}

TEST(WriteOutcomesTest, WhatDidNotFitIntoTheLeadersQueueGoesNext) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Pipeline({{"INCR", "k"}, {"INCR", "k"}});
  TestTransport::PendingCall first = node.transport.TakeCall();
  first.done(Replies({":1\r\n", ""}));
  node.loop.Advance(std::chrono::milliseconds(20));
  TestTransport::PendingCall second = node.transport.TakeCall();
  second.done(Replies({":2\r\n"}));
  node.loop.Run();

  EXPECT_EQ(DecodeForwardRequest(second.request)->commands,
            std::vector{DecodeForwardRequest(first.request)->commands[1]});
  EXPECT_EQ(client.Received(), ":1\r\n:2\r\n");
}

TEST(WriteOutcomesTest, AnAnswerThatDoesNotFitLeavesTheOutcomeUnknown) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Pipeline({{"INCR", "k"}, {"INCR", "k"}});
  node.transport.TakeCall().done(Replies({":1\r\n"}));
  node.loop.Run();

  EXPECT_TRUE(client.Received().starts_with("-UNKNOWN outcome: node 2 answered 1 of 2"));
}

TEST(WriteOutcomesTest, AFullWayToTheLeaderIsTriedAgainAndInTheEndNamed) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"SET", "k", "v"});
  int attempts = 0;
  while (!node.transport.calls.empty()) {
    ++attempts;
    node.transport.TakeCall().done(MakeError(ErrorCode::kResourceExhausted, "64 MiB in flight"));
    node.loop.Advance(std::chrono::milliseconds(10));
  }

  EXPECT_GT(attempts, 10);
  EXPECT_EQ(client.Received(), "-TRYAGAIN 64 MiB in flight; not applied\r\n");
}

TEST(WriteOutcomesTest, ALargeWriteBacksOffFromABusyLeader) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;
  client.Run({"SET", "k", std::string(1 << 20, 'v')});

  int attempts = 0;
  for (int ms = 0; ms < 1000; ms += 10) {
    node.loop.Advance(std::chrono::milliseconds(10));
    if (node.transport.calls.empty()) continue;
    ++attempts;
    node.transport.TakeCall().done(EncodeForwardReply({.status = ForwardReply::Status::kBusy}));
  }
  node.loop.Advance(std::chrono::milliseconds(300));

  EXPECT_LE(attempts, 12);
  ASSERT_FALSE(node.transport.calls.empty());
  node.transport.TakeCall().done(Replies({"+OK\r\n"}));
  node.loop.Run();
  EXPECT_EQ(client.Received(), "+OK\r\n");
}

TEST(WriteOutcomesTest, ABusyLeaderIsAskedAgainAndInTheEndNamed) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;
  const std::string busy = EncodeForwardReply({.status = ForwardReply::Status::kBusy,
                                               .leader = kNoNode,
                                               .replies = {},
                                               .message = "64 MiB in flight on node 2"});

  client.Run({"SET", "k", "v"});
  node.transport.TakeCall().done(busy);
  node.loop.Advance(std::chrono::milliseconds(10));
  node.transport.TakeCall().done(Replies({"+OK\r\n"}));
  node.loop.Run();
  EXPECT_EQ(client.Received(), "+OK\r\n");

  client.Run({"SET", "k", "v"});
  int attempts = 0;
  while (!node.transport.calls.empty()) {
    ++attempts;
    node.transport.TakeCall().done(busy);
    node.loop.Advance(std::chrono::milliseconds(10));
  }
  EXPECT_GT(attempts, 10);
  EXPECT_EQ(client.Received(), "-TRYAGAIN 64 MiB in flight on node 2; not applied\r\n");
}

TEST(WriteOutcomesTest, AWriteWhoseLeaderWasLostCountsOnceWhetherItWasInTheLogOrNot) {
  for (const bool was_in_log : {false, true}) {
    TestNode node;
    TestClient client(node);
    node.group->applies_at_once = false;

    client.Run({"INCR", "k"});
    const std::string command = node.group->proposals.front().command;
    node.group->FailAll(/*outcome_known=*/false, kNoNode);
    if (was_in_log) node.group->ApplyFromElsewhere(command);
    node.group->applies_at_once = true;
    node.group->leader = node.group->self;
    node.loop.Advance(std::chrono::milliseconds(20));

    EXPECT_EQ(client.Received(), ":1\r\n") << was_in_log;
    EXPECT_EQ(client.Run({"GET", "k"}), "$1\r\n1\r\n") << was_in_log;
  }
}

TEST(WriteOutcomesTest, LeadershipLostBeforeProposingIsForwardedToTheNewLeader) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Run({"SET", "k", "v"});
  node.group->FailAll(/*outcome_known=*/true, kSecond);
  node.loop.Run();
  TestTransport::PendingCall call = node.transport.TakeCall();
  call.done(Replies({"+OK\r\n"}));
  node.loop.Run();

  EXPECT_EQ(call.to, kSecond);
  EXPECT_EQ(client.Received(), "+OK\r\n");
}

TEST(WriteOutcomesTest, OnlyTheTailThatWasNotAppliedGoesOn) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Pipeline({{"SET", "k", "1"}, {"INCR", "k"}});
  std::deque<Proposal> tail;
  tail.push_back(std::move(node.group->proposals.back()));
  node.group->proposals.pop_back();
  node.group->ApplyAll();
  node.group->proposals = std::move(tail);
  node.group->FailAll(/*outcome_known=*/true, kSecond);
  node.loop.Run();
  TestTransport::PendingCall call = node.transport.TakeCall();
  const Result<ForwardRequest> request = DecodeForwardRequest(call.request);
  call.done(Replies({":2\r\n"}));
  node.loop.Run();

  ASSERT_EQ(request->commands.size(), 1u);
  EXPECT_EQ(WordsOf(request->commands[0]), (std::vector<std::string>{"INCR", "k"}));
  EXPECT_EQ(client.Received(), "+OK\r\n:2\r\n");
}

TEST(WriteOutcomesTest, WhatDidNotFitIntoTheProposalQueueGoesInLaterInOrder) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Pipeline({{"SET", "k", "1"}, {"INCR", "k"}, {"INCR", "k"}});
  for (int i = 0; i < 2; ++i) {
    node.group->proposals.back().waiter->OnNotApplied(
        Error(ErrorCode::kResourceExhausted, "10000 proposals in flight"), kNoNode);
    node.group->proposals.pop_back();
  }
  node.group->applies_at_once = true;
  node.group->ApplyAll();
  node.loop.Advance(std::chrono::milliseconds(20));

  EXPECT_EQ(client.Received(), "+OK\r\n:2\r\n:3\r\n");
}

TEST(WriteOutcomesTest, AQueueThatStaysFullIsNamedAndNothingWasApplied) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Run({"SET", "k", "v"});
  while (!node.group->proposals.empty()) {
    node.group->proposals.front().waiter->OnNotApplied(
        Error(ErrorCode::kResourceExhausted, "10000 proposals in flight"), kNoNode);
    node.group->proposals.clear();
    node.loop.Advance(std::chrono::milliseconds(10));
  }

  EXPECT_EQ(client.Received(), "-TRYAGAIN 10000 proposals in flight; not applied\r\n");
}

TEST(WriteOutcomesTest, OneConnectionTakesOnlySoMuchOfTheQueueAtATime) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Pipeline(std::vector<TestClient::Command>(1000, {"INCR", "k"}));
  EXPECT_EQ(node.group->proposals.size(), 512u);
  node.group->ApplyAll();
  node.loop.Run();

  EXPECT_EQ(node.group->proposals.size(), 488u);
}

TEST(WriteOutcomesTest, AProposalThatNobodyAnswersIsMadeAgain) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Run({"SET", "k", "v"});
  node.group->proposals.clear();
  node.group->applies_at_once = true;
  node.loop.Advance(std::chrono::milliseconds(20));

  EXPECT_EQ(client.Received(), "+OK\r\n");
}

TEST(WriteOutcomesTest, WithoutALeaderWritesWaitUntilThereIsOne) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kNoNode;

  client.Run({"SET", "k", "v"});
  node.loop.Advance(std::chrono::seconds(3));
  EXPECT_EQ(client.Received(), "");
  node.group->leader = NodeId(1);
  node.loop.Advance(std::chrono::milliseconds(20));

  EXPECT_EQ(client.Received(), "+OK\r\n");
}

TEST(WriteOutcomesTest, AWriteThatStillWaitsWhenItsClientGoesIsNotAppliedLater) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);
  node.group->leader = kNoNode;

  client.Run({"SET", "k", "old"});
  node.loop.Advance(std::chrono::seconds(1));
  client.Disconnect();
  node.group->leader = node.group->self;
  EXPECT_EQ(other.Run({"SET", "k", "new"}), "+OK\r\n");
  node.loop.Advance(std::chrono::seconds(10));

  EXPECT_EQ(node.group->batches, 1u);
  EXPECT_EQ(other.Run({"GET", "k"}), "$3\r\nnew\r\n");
}

TEST(WriteOutcomesTest, AWriteIsNotForwardedAgainWhenItsClientHasGone) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;

  client.Run({"SET", "k", "v"});
  client.Disconnect();
  node.transport.TakeCall().done(LeaderIs(kThird));
  node.loop.Advance(std::chrono::seconds(1));

  EXPECT_TRUE(node.transport.calls.empty());
}

TEST(WriteOutcomesTest, ASystemCommandWhoseOutcomeTheLeaderDoesNotKnowIsNotRefused) {
  TestNode node;
  node.group->leader = kSecond;
  std::optional<Result<Reply>> answer;

  node.service().subsystems().routing->ProposeSystemCommand(
      node.group, "command", [&](Result<Reply> reply) { answer = std::move(reply); });
  node.transport.TakeCall().done(
      EncodeForwardReply({.status = ForwardReply::Status::kOutcomeUnknown,
                          .leader = kNoNode,
                          .replies = {},
                          .message = "leadership was lost"}));
  node.loop.Run();

  ASSERT_TRUE(answer.has_value() && !answer->has_value());
  EXPECT_EQ(answer->error().code(), ErrorCode::kOutcomeUnknown);
  EXPECT_EQ(answer->error().message(), "leadership was lost");
}

TEST(WriteOutcomesTest, WithoutALeaderForTooLongNothingIsApplied) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kNoNode;

  client.Run({"SET", "k", "v"});
  node.loop.Advance(std::chrono::milliseconds(5100));

  EXPECT_EQ(client.Received(), "-CLUSTERDOWN no leader for shard 1 within 5 s; not applied\r\n");
  EXPECT_EQ(node.service().subsystems().routing->parked_commands.load(), 0u);
}

TEST(WriteOutcomesTest, OnlySoManyCommandsWaitForALeader) {
  ServiceOptions options;
  options.parked_commands_max = 2;
  TestNode node(options);
  TestClient one(node);
  TestClient two(node);
  TestClient three(node);
  node.group->leader = kNoNode;

  one.Pipeline({{"INCR", "k"}, {"INCR", "k"}, {"GET", "k"}});
  two.Run({"INCR", "other"});

  EXPECT_EQ(three.Run({"INCR", "k"}),
            "-CLUSTERDOWN no leader for shard 1, and 2 commands wait for one already; not "
            "applied\r\n");
  node.group->leader = NodeId(1);
  node.loop.Advance(std::chrono::milliseconds(20));
  EXPECT_EQ(one.Received(), ":1\r\n:2\r\n$1\r\n2\r\n");
  EXPECT_EQ(two.Received(), ":1\r\n");
}

TEST(WriteOutcomesTest, AWriteThatMayBeAppliedWaitsForALeaderBeyondTheLimit) {
  ServiceOptions options;
  options.parked_commands_max = 0;
  TestNode node(options);
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Run({"INCR", "k"});
  node.group->FailAll(/*outcome_known=*/false, kNoNode);
  node.loop.Advance(std::chrono::milliseconds(100));
  node.group->applies_at_once = true;
  node.group->leader = node.group->self;
  node.loop.Advance(std::chrono::milliseconds(20));

  EXPECT_EQ(client.Received(), ":1\r\n");
  EXPECT_EQ(node.service().subsystems().routing->parked_commands.load(), 0U);
}

TEST(WriteOutcomesTest, AWriteInTheLogIsAnsweredAfterTheRequestTimeout) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Run({"INCR", "k"});
  node.loop.Advance(std::chrono::seconds(100));
  EXPECT_EQ(client.Received(), "");
  node.group->ApplyAll();
  node.loop.Run();

  EXPECT_EQ(client.Received(), ":1\r\n");
}

TEST(WriteOutcomesTest, AForwardedWriteThatTimesOutIsRepeatedUntilTheLeaderHasRoom) {
  TestNode node;
  TestClient client(node);
  node.group->leader = kSecond;
  const std::string busy = EncodeForwardReply({.status = ForwardReply::Status::kBusy});

  client.Run({"INCR", "k"});
  TestTransport::PendingCall call = node.transport.TakeCall();
  node.loop.Advance(std::chrono::seconds(31));
  call.done(MakeError(ErrorCode::kOutcomeUnknown, "timed out"));
  for (int second = 0; second < 100; ++second) {
    node.loop.Advance(std::chrono::seconds(1));
    ASSERT_EQ(client.Received(), "");
    node.transport.TakeCall().done(busy);
  }
  node.loop.Advance(std::chrono::seconds(1));
  node.transport.TakeCall().done(Replies({":1\r\n"}));
  node.loop.Run();

  EXPECT_EQ(client.Received(), ":1\r\n");
}

TEST(WriteOutcomesTest, ASlowWriteIsUnknownWhenItsShardLosesItsLeader) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Run({"INCR", "k"});
  node.loop.Advance(std::chrono::seconds(100));
  node.group->FailAll(/*outcome_known=*/false, kNoNode);
  node.loop.Advance(std::chrono::seconds(6));

  EXPECT_EQ(client.Received(), "-UNKNOWN outcome: no leader for shard 1 within 5 s\r\n");
}

TEST(WriteOutcomesTest, ARefusalOfWritesIsAnsweredAndReadsGoOn) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "v"});

  node.write_refusal = "disk almost full: 900 MiB free";

  EXPECT_EQ(client.Run({"SET", "k", "w"}),
            "-MISCONF disk almost full: 900 MiB free; not applied\r\n");
  EXPECT_EQ(client.Run({"GET", "k"}), "$1\r\nv\r\n");
}

TEST(WriteOutcomesTest, AFullLeaderAcceptsTheRemovalsOfAPipeline) {
  TestNode node;
  TestClient client(node);
  client.Run({"MSET", "a", "1", "b", "2"});
  node.write_refusal = "full";

  const std::string replies =
      client.Pipeline({{"INCR", "a"}, {"GETDEL", "a"}, {"INCR", "b"}, {"GET", "b"}, {"INCR", "b"}});

  const std::string refused = "-MISCONF full; not applied\r\n";
  EXPECT_EQ(replies, refused + "$1\r\n1\r\n" + refused + "$1\r\n2\r\n" + refused);
}

TEST(WriteOutcomesTest, ALostWriteIsRefusedForGoodWhenAFullNodeBecomesTheLeader) {
  TestNode node;
  TestClient client(node);
  node.write_refusal = "full";
  node.group->leader = kSecond;
  client.Pipeline({{"INCR", "a"}, {"DEL", "b"}});

  node.group->leader = NodeId(1);
  TestTransport::PendingCall lost = node.transport.TakeCall();
  lost.done(MakeError(ErrorCode::kOutcomeUnknown, "the stream broke"));
  node.loop.Advance(std::chrono::milliseconds(20));
  node.group->ApplyFromElsewhere(DecodeForwardRequest(lost.request)->commands.at(0));

  EXPECT_EQ(client.Received(), "-MISCONF full; not applied\r\n:0\r\n");
  EXPECT_EQ(client.Run({"EXISTS", "a"}), ":0\r\n");
}

TEST(WriteOutcomesTest, AStoppingNodeAppliesNothingMoreOfItsClients) {
  TestNode node;
  TestClient client(node);

  node.service().StopAccepting();

  EXPECT_EQ(client.Run({"SET", "k", "v"}), "-CLUSTERDOWN this node is stopping; not applied\r\n");
  EXPECT_EQ(client.Run({"PING"}), "+PONG\r\n");
  EXPECT_TRUE(node.service().IsIdle());
}

}  // namespace
}  // namespace seshat
