// MULTI, EXEC and WATCH: what a client gets, here and on a node that does not lead, and what is
// forgotten when.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "seshat/apply/data_command.h"
#include "test_node.h"

namespace seshat {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

constexpr char kNil[] = "*-1\r\n";
constexpr char kExecAbort[] = "-EXECABORT Transaction discarded because of previous errors.\r\n";

// Brings what `origin` has forwarded to the node that leads, and the answers back.
void AnswerCalls(TestNode& origin, TestNode& leader) {
  while (!origin.transport.calls.empty()) {
    TestTransport::PendingCall call = origin.transport.TakeCall();
    leader.service().OnCall(NodeId(1), std::move(call.request),
                            [&](std::string answer) { call.done(std::move(answer)); });
    leader.loop.Run();
    origin.loop.Run();
  }
}

TEST(TransactionsTest, CommandsOfTheNodeAndOfTheKeysAreAnsweredAtTheirPlaces) {
  TestNode node;
  TestClient client(node);

  const std::string replies = client.Pipeline({{"MULTI"},
                                               {"PING"},
                                               {"SET", "k", "0"},
                                               {"SELECT", "2"},
                                               {"SET", "k", "2"},
                                               {"ECHO", "hi"},
                                               {"GET", "k"},
                                               {"SELECT", "99"},
                                               {"INCRBY", "k", "x"},
                                               {"EXEC"}});

  std::string expected = "+OK\r\n";
  for (int i = 0; i < 8; ++i) expected += "+QUEUED\r\n";
  expected +=
      "*8\r\n+PONG\r\n+OK\r\n+OK\r\n+OK\r\n$2\r\nhi\r\n$1\r\n2\r\n-ERR DB index is out of range\r\n"
      "-ERR value is not an integer or out of range\r\n";
  EXPECT_EQ(replies, expected);
  EXPECT_EQ(client.Run({"GET", "k"}), "$1\r\n2\r\n") << "SELECT lasts";
  EXPECT_EQ(client.Pipeline({{"SELECT", "0"}, {"GET", "k"}}), "+OK\r\n$1\r\n0\r\n");
}

TEST(TransactionsTest, TheNodesOwnCommandsRunOnceTheOthersHave) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"INCR", "k"}, {"INFO", "keyspace"}, {"EXEC"}, {"PING"}}),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
  node.group->ApplyAll();
  node.loop.Run();

  const std::string replies = client.Received();
  EXPECT_THAT(replies, HasSubstr("*2\r\n:1\r\n"));
  EXPECT_THAT(replies, HasSubstr("db0:keys=1,"));
  EXPECT_TRUE(replies.ends_with("+PONG\r\n"));
}

TEST(TransactionsTest, SwappedDatabasesAreSoForEverybodyAtOnce) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);
  client.Pipeline({{"SET", "k", "0"}, {"SELECT", "1"}, {"SET", "k", "1"}, {"SET", "l", "1"}});
  EXPECT_EQ(other.Run({"GET", "k"}), "$1\r\n0\r\n");

  EXPECT_EQ(client.Pipeline({{"SWAPDB", "0", "1"}, {"GET", "k"}}), "+OK\r\n$1\r\n0\r\n");
  for (const bool has_lease : {true, false}) {
    node.group->has_lease = has_lease;
    EXPECT_EQ(other.Run({"GET", "k"}), "$1\r\n1\r\n");
  }
  EXPECT_THAT(other.Run({"INFO", "keyspace"}), HasSubstr("db0:keys=2,"));

  EXPECT_EQ(other.Pipeline({{"MULTI"}, {"SWAPDB", "1", "0"}, {"GET", "k"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$1\r\n0\r\n");
  EXPECT_EQ(other.Run({"EVAL",
                       "redis.call('swapdb', 0, 1) redis.call('set', 'm', 1) "
                       "return {redis.call('get', 'k'), redis.call('dbsize')}",
                       "0"}),
            "*2\r\n$1\r\n1\r\n:3\r\n");
  EXPECT_EQ(other.Pipeline({{"DBSIZE"}, {"SWAPDB", "0", "16"}}),
            ":3\r\n-ERR DB index is out of range\r\n");
}

TEST(TransactionsTest, AnEmptyOneHasAnEmptyAnswer) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"EXEC"}}), "+OK\r\n*0\r\n");
}

TEST(TransactionsTest, WhatCannotBeQueuedMakesExecRefuse) {
  TestNode node;
  TestClient client(node);

  for (const TestClient::Command& wrong :
       {TestClient::Command{"NOPE"}, {"SET", "k"}, {"CLUSTER", "FAILOVER"}}) {
    client.Pipeline({{"MULTI"}, {"SET", "k", "v"}});
    EXPECT_THAT(client.Run(wrong), StartsWith("-ERR "));
    EXPECT_EQ(client.Run({"SET", "k", "v"}), "+QUEUED\r\n");
    EXPECT_EQ(client.Run({"EXEC"}), kExecAbort);
  }

  EXPECT_EQ(client.Run({"GET", "k"}), "$-1\r\n");
}

TEST(TransactionsTest, WatchAndMultiInsideOfMultiAreRefusedAndChangeNothing) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"SET", "k", "v"}, {"WATCH", "k"}, {"MULTI"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n-ERR WATCH inside MULTI is not allowed\r\n"
            "-ERR MULTI calls can not be nested\r\n*1\r\n+OK\r\n");
}

TEST(TransactionsTest, WithoutMultiThereIsNothingToEnd) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);
  client.Run({"WATCH", "k"});

  EXPECT_EQ(client.Run({"EXEC"}), "-ERR EXEC without MULTI\r\n");
  EXPECT_EQ(client.Run({"DISCARD"}), "-ERR DISCARD without MULTI\r\n");

  other.Run({"SET", "k", "v"});
  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"EXEC"}}), std::string("+OK\r\n") + kNil)
      << "still watched";
}

TEST(TransactionsTest, AChangeOfAWatchedKeyMakesExecAnswerNil) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);
  const TestClient::Command changes[] = {
      {"SET", "k", "w"},      {"PEXPIRE", "k", "100000"},        {"DEL", "k"},
      {"SET", "absent", "v"}, {"MSET", "x", "1", "absent", "v"}, {"FLUSHALL"}};

  for (const TestClient::Command& change : changes) {
    other.Pipeline({{"DEL", "absent"}, {"SET", "k", "v"}});
    EXPECT_EQ(client.Run({"WATCH", "k", "absent"}), "+OK\r\n");
    EXPECT_EQ(client.Pipeline({{"MULTI"}, {"SET", "k", "mine"}, {"SELECT", "1"}}),
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    other.Run(change);
    EXPECT_EQ(client.Run({"EXEC"}), kNil) << change[0];
    EXPECT_NE(client.Run({"GET", "k"}), "$4\r\nmine\r\n");
    EXPECT_THAT(client.Run({"CLIENT", "INFO"}), HasSubstr(" db=0 ")) << "SELECT has not run";
  }
}

TEST(TransactionsTest, AWatchedKeyThatExpiresHasChanged) {
  TestNode node;
  TestClient client(node);
  const std::vector<TestClient::Command> transaction{{"MULTI"}, {"INCR", "runs"}, {"EXEC"}};

  client.Pipeline({{"SET", "k", "v", "PX", "100"}, {"WATCH", "k"}});
  node.loop.Advance(std::chrono::milliseconds(150));
  EXPECT_EQ(client.Pipeline(transaction), std::string("+OK\r\n+QUEUED\r\n") + kNil);

  // Due before WATCH, and removed while it waits: absent then and now.
  client.Run({"SET", "k", "v", "PX", "100"});
  node.group->applies_at_once = false;
  node.loop.Advance(std::chrono::milliseconds(150));
  EXPECT_EQ(client.Run({"WATCH", "k"}), "");
  node.group->applies_at_once = true;
  node.group->ApplyAll();
  node.loop.Run();
  EXPECT_EQ(client.Received(), "+OK\r\n");
  EXPECT_EQ(client.Pipeline(transaction), "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
}

TEST(TransactionsTest, AWatchedAbsentKeyThatCameAndWentHasChanged) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);

  client.Run({"WATCH", "absent"});
  other.Pipeline({{"SET", "absent", "v"}, {"DEL", "absent"}});

  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"SET", "k", "v"}, {"EXEC"}}),
            std::string("+OK\r\n+QUEUED\r\n") + kNil);
}

TEST(TransactionsTest, WithoutAChangeExecRunsAndForgetsWhatWasWatched) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);
  other.Run({"SET", "k", "v"});

  EXPECT_EQ(client.Run({"WATCH", "k", "absent", "k"}), "+OK\r\n");
  other.Pipeline({{"SET", "another", "v"}, {"SELECT", "1"}, {"SET", "k", "v"}});
  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"SET", "k", "1"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");

  other.Pipeline({{"SELECT", "0"}, {"SET", "k", "w"}});
  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"GET", "k"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n*1\r\n$1\r\nw\r\n");
}

TEST(TransactionsTest, ReadsAloneNeedNoLog) {
  TestNode node;
  node.group->leader = NodeId(2);
  TestClient client(node);
  node.group->ApplyFromElsewhere(EncodedCommand({"SET", "k", "v", "PX", "100"}));
  node.group->ApplyFromElsewhere(EncodedCommand({"RPUSH", "list", "a"}));

  EXPECT_EQ(client.Pipeline({{"WATCH", "list"},
                             {"MULTI"},
                             {"GET", "k"},
                             {"GET", "list"},
                             {"LRANGE", "list", "0", "-1"},
                             {"EXEC"},
                             {"MULTI"},
                             {"EXEC"}}),
            "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n$1\r\nv\r\n"
            "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
            "*1\r\n$1\r\na\r\n+OK\r\n*0\r\n");

  client.Run({"WATCH", "list"});
  node.group->ApplyFromElsewhere(EncodedCommand({"RPUSH", "list", "b"}));
  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"LLEN", "list"}, {"EXEC"}}),
            std::string("+OK\r\n+QUEUED\r\n") + kNil);
  EXPECT_TRUE(node.transport.calls.empty());
}

TEST(TransactionsTest, AFollowerReadsWhatItWatchesAndLeavesTheLogToTheLeader) {
  TestNode leader;
  TestNode node;
  node.group->leader = NodeId(2);
  TestClient client(node);
  for (TestNode* each : {&leader, &node}) {
    each->group->ApplyFromElsewhere(EncodedCommand({"SET", "k", "v"}));
  }

  EXPECT_EQ(client.Run({"WATCH", "k"}), "+OK\r\n");
  EXPECT_TRUE(node.transport.calls.empty()) << "a read is enough";

  // That a key is absent has to be written down.
  EXPECT_EQ(client.Pipeline({{"WATCH", "absent"}, {"PING"}}), "");
  AnswerCalls(node, leader);
  EXPECT_EQ(client.Received(), "+OK\r\n+PONG\r\n");

  client.Pipeline({{"MULTI"}, {"SET", "absent", "1"}, {"PING"}, {"GET", "k"}, {"EXEC"}});
  AnswerCalls(node, leader);
  EXPECT_EQ(client.Received(), "*3\r\n+OK\r\n+PONG\r\n$1\r\nv\r\n");
}

TEST(TransactionsTest, AWatchThatIsRefusedHoldsNothingUp) {
  TestNode node;
  TestClient client(node);
  node.group->has_lease = false;
  node.group->grants_at_once = false;

  client.Pipeline({{"WATCH", "absent"}, {"PING"}});
  node.service().StopAccepting();
  node.group->GrantReads();
  node.loop.Run();

  EXPECT_EQ(client.Received(), "-CLUSTERDOWN this node is stopping; not applied\r\n+PONG\r\n");
}

TEST(TransactionsTest, DiscardUnwatchAndResetForget) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);
  client.Run({"SET", "k", "v"});

  for (const std::vector<TestClient::Command>& forgetting :
       {std::vector<TestClient::Command>{{"MULTI"}, {"SET", "k", "mine"}, {"DISCARD"}},
        {{"UNWATCH"}},
        {{"MULTI"}, {"SET", "k", "mine"}, {"RESET"}}}) {
    client.Run({"WATCH", "k"});
    client.Pipeline(forgetting);
    other.Run({"SET", "k", "v"});
    EXPECT_EQ(client.Pipeline({{"MULTI"}, {"GET", "k"}, {"EXEC"}}),
              "+OK\r\n+QUEUED\r\n*1\r\n$1\r\nv\r\n");
  }
}

TEST(TransactionsTest, AClientThatLeavesBeforeExecHasChangedNothing) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);

  client.Pipeline({{"MULTI"}, {"SET", "k", "v"}});
  client.Disconnect();

  EXPECT_EQ(other.Run({"GET", "k"}), "$-1\r\n");
}

TEST(TransactionsTest, OneThatTakesTooMuchMemoryIsRefused) {
  ServiceOptions options;
  options.request_bytes_max = 1000;
  TestNode node(options);
  TestClient client(node);

  client.Pipeline({{"MULTI"}, {"SET", "k", std::string(400, 'x')}});
  EXPECT_EQ(client.Run({"SET", "k", std::string(600, 'x')}),
            "-ERR a transaction has at most 1000 bytes\r\n");
  EXPECT_EQ(client.Run({"EXEC"}), kExecAbort);

  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"SET", "k", "v"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

TEST(TransactionsTest, WhereNobodyKnowsWhetherItRanTheNodesOwnCommandsDoNot) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Pipeline({{"MULTI"}, {"SET", "k", "v"}, {"PING"}, {"SELECT", "1"}, {"EXEC"}});
  node.group->FailAll(/*outcome_known=*/false, kNoNode);
  node.loop.Advance(std::chrono::seconds(6));

  EXPECT_EQ(client.Received(), "-UNKNOWN outcome: no leader for shard 1 within 5 s\r\n");
  EXPECT_THAT(client.Run({"CLIENT", "INFO"}), HasSubstr(" db=0 "));
}

TEST(TransactionsTest, OneWhoseLeaderWasLostRunsOnceAndIsAnsweredWhole) {
  TestNode node;
  TestClient client(node);
  node.group->applies_at_once = false;

  client.Run({"WATCH", "k"});
  node.group->ApplyAll();
  node.loop.Run();
  client.Pipeline({{"MULTI"}, {"INCR", "k"}, {"PING"}, {"EXEC"}});
  client.Received();
  const std::string command = node.group->proposals.front().command;
  node.group->FailAll(/*outcome_known=*/false, kNoNode);
  node.group->ApplyFromElsewhere(command);
  node.group->applies_at_once = true;
  node.group->leader = node.group->self;
  node.loop.Advance(std::chrono::milliseconds(20));

  EXPECT_EQ(client.Received(), "*2\r\n:1\r\n+PONG\r\n");
  EXPECT_EQ(client.Run({"GET", "k"}), "$1\r\n1\r\n");
}

TEST(TransactionsTest, AWholeOptimisticUpdateFitsIntoOnePacket) {
  TestNode node;
  TestClient client(node);
  const std::vector<TestClient::Command> update{{"WATCH", "k"}, {"GET", "k"}, {"MULTI"},
                                                {"INCR", "k"},  {"EXEC"},     {"GET", "k"}};

  for (const bool has_lease : {true, false}) {
    client.Run({"DEL", "k"});
    node.group->has_lease = has_lease;
    EXPECT_EQ(client.Pipeline(update), "+OK\r\n$-1\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n$1\r\n1\r\n");
    EXPECT_EQ(client.Pipeline(update),
              "+OK\r\n$1\r\n1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n$1\r\n2\r\n");
  }
}

TEST(TransactionsTest, TransactionsOfOnePipelineAreProposedTogether) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(
      client.Pipeline({{"MULTI"}, {"INCR", "k"}, {"EXEC"}, {"MULTI"}, {"INCR", "k"}, {"EXEC"}}),
      "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n");

  EXPECT_EQ(node.group->batches, 1u);
}

TEST(OldDataTest, ClientsGetLoadingWhileItsLevelIsRaised) {
  ServiceOptions options;
  options.leaderless_wait = Duration::zero();
  options.protected_mode = true;
  TestNode node(options, /*has_replica=*/false);
  ClusterState old = *node.cluster.Get();
  old.feature_level = kFeatureLevelBounded;
  // A TestNode starts with a state, and Publish replaces it only by one at a live level.
  ClusterState none;
  none.feature_level = kFeatureLevelLiveMin;
  node.cluster.Publish(none);
  TestClient client(node);
  EXPECT_THAT(client.Run({"GET", "k"}), StartsWith("-CLUSTERDOWN "));

  node.cluster.Publish(old);

  EXPECT_THAT(client.Run({"GET", "k"}), StartsWith("-LOADING "));
  EXPECT_THAT(client.Run({"SET", "k", "v"}), StartsWith("-LOADING "));
  const TestClient remote(node, {"10.0.0.9:50000", "10.0.0.1:6379", false});
  EXPECT_THAT(remote.refusal, StartsWith("LOADING "));
}

TEST(OldDataTest, NewerCommandsAreNotUnknownWhileTheNodeHasNoState) {
  ServiceOptions options;
  options.default_user_recovery = true;
  TestNode node(options, /*has_replica=*/false);
  ClusterState none;
  none.feature_level = kFeatureLevelLiveMin;
  node.cluster.Publish(none);

  EXPECT_THAT(TestClient(node).Run({"SESHAT.RAISEREVISIONS"}), StartsWith("-CLUSTERDOWN "));
}

}  // namespace
}  // namespace seshat
