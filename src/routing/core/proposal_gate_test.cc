// Scripts beside other work: expiry, deadlines, large rounds, kills, and a leader that is busy.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <string>

#include "events/event_pages.h"
#include "test_node.h"

namespace seshat {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::EndsWith;
using testing::HasSubstr;
using testing::StartsWith;

class ProposalGateTest : public testing::Test {
 protected:
  void Commit() {
    node_.group->ApplyAll();
    node_.loop.Run();
  }

  void CommitSlowly() {
    node_.loop.Advance(milliseconds(3));
    Commit();
  }
  // Afterwards `client_` has its reply, and the script of `other_` is next.
  void CommitFirstOfTwoScripts() {
    node_.group->applies_at_once = false;
    client_.Run(increment_);
    other_.Run(increment_);
    CommitSlowly();
  }

  const TestClient::Command increment_ = {"EVAL", "return redis.call('incr', 'n')", "0"};
  const TestClient::Command draining_ = {
      "EVAL", "redis.call('dbsize') return redis.call('incr', 'n')", "0"};
  TestNode node_;
  TestClient client_{node_};
  TestClient other_{node_};
};

TEST_F(ProposalGateTest, ExpiryDoesNotMakeAScriptRunAgain) {
  for (const char* ttl : {"10", "20", "30"}) other_.Run({"SET", ttl, "v", "PX", ttl});
  node_.group->applies_at_once = false;
  node_.loop.Advance(milliseconds(10));
  client_.Run(increment_);

  for (int i = 0; i < 2; ++i) {
    node_.group->ApplyAll();
    node_.loop.Advance(milliseconds(10));
  }

  EXPECT_EQ(client_.Received(), ":1\r\n");
  EXPECT_EQ(node_.group->batches, 3u + 3u + 1u) << "writes, expiries and one round";
}

TEST_F(ProposalGateTest, CommandsThatAreHeldUntilTheirDeadlineAreNeverApplied) {
  node_.group->applies_at_once = false;
  TestClient stuck(node_);
  stuck.Run({"SET", "k", "v"});
  client_.Run(draining_);
  other_.Run({"INCR", "n"});

  node_.loop.Advance(seconds(31));

  EXPECT_THAT(client_.Received(), EndsWith("; not applied\r\n"));
  EXPECT_THAT(other_.Received(), EndsWith("; not applied\r\n"));
  node_.group->applies_at_once = true;
  Commit();
  EXPECT_EQ(stuck.Received(), "+OK\r\n");
  EXPECT_EQ(client_.Run(increment_), ":1\r\n");
}

TEST_F(ProposalGateTest, AHeldRetryOfAnUnknownOutcomeIsNotRefused) {
  node_.group->applies_at_once = false;
  client_.Run(draining_);
  node_.group->FailAll(/*outcome_known=*/false, NodeId(1));
  other_.Run({"SET", "k", "v"});

  node_.loop.Advance(seconds(31));

  EXPECT_EQ(client_.Received(), "");
  node_.group->applies_at_once = true;
  Commit();
  node_.loop.Advance(seconds(1));
  node_.FailCalls();
  EXPECT_THAT(client_.Received(), StartsWith(":"));
}

TEST_F(ProposalGateTest, ClientsThatSendScriptsInALoopShareEachSlowCommit) {
  CommitFirstOfTwoScripts();

  for (int i = 0; i < 10; ++i) {
    for (TestClient* client : {&client_, &other_}) {
      if (!client->Received().empty()) client->Run(increment_);
    }
    CommitSlowly();
  }

  EXPECT_EQ(TestClient(node_).Run({"GET", "n"}), "$2\r\n21\r\n");
}

TEST_F(ProposalGateTest, RoundsRarelyWaitForClientsThatDoNotReturn) {
  int delays = 0;
  for (int i = 0; i < 100; ++i) {
    CommitFirstOfTwoScripts();
    if (node_.group->proposals.empty()) ++delays;
    node_.loop.Advance(milliseconds(2));
    Commit();
    ASSERT_THAT(other_.Received(), StartsWith(":"));
  }

  EXPECT_LE(delays, 6);
}

TEST_F(ProposalGateTest, APlainWriteDoesNotWaitForTheDelayOfARound) {
  CommitFirstOfTwoScripts();

  client_.Run({"SET", "k", "v"});

  Commit();
  EXPECT_THAT(client_.Received(), EndsWith("+OK\r\n"));
}

TEST_F(ProposalGateTest, AScriptSharesItsCommitWithWritesOfOtherKeys) {
  other_.Run({"SET", "k", "v"});
  node_.group->applies_at_once = false;
  TestClient later(node_);
  other_.Run({"SET", "k", "v"});
  client_.Run(increment_);
  later.Run({"INCR", "n"});

  Commit();

  EXPECT_EQ(client_.Received(), ":1\r\n");
  EXPECT_EQ(later.Received(), ":2\r\n");
}

TEST_F(ProposalGateTest, AScriptSeesTheWritesInFlightAndIsRarelyLoggedTwice) {
  node_.group->applies_at_once = false;
  for (int i = 1; i <= 100; ++i) {
    other_.Run({"INCR", "n"});
    client_.Run(increment_);
    Commit();
    Commit();
    ASSERT_EQ(client_.Received(), ":" + std::to_string(2 * i) + "\r\n");
  }

  EXPECT_LE(node_.group->batches, 200u + 7u);
}

TEST_F(ProposalGateTest, ALongScriptWaitsForTheWritesInFlight) {
  node_.group->applies_at_once = false;
  other_.Run({"SET", "k", "v"});

  client_.Run({"EVAL", "for i = 1, 1e6 do end return redis.call('incr', 'n')", "0"});

  EXPECT_EQ(node_.group->proposals.size(), 1u);
  Commit();
  Commit();
  EXPECT_EQ(client_.Received(), ":1\r\n");
}

TEST_F(ProposalGateTest, ALargeRoundIsSplitAndKeepsItsOrder) {
  const TestClient::Command large = {
      "EVAL", "redis.call('set', 'k', ('x'):rep(1024):rep(5120)) return redis.call('incr', 'n')",
      "0"};

  EXPECT_EQ(client_.Pipeline({large, {"INCR", "n"}, large, increment_}),
            ":1\r\n:2\r\n:3\r\n:4\r\n");
  EXPECT_EQ(node_.group->batches, 3u);
}

TEST_F(ProposalGateTest, AScriptThatWritesTooMuchIsAnErrorEvenIfItCatchesThat) {
  const std::string begin = "redis.call('incr', 'n') local v = ('x'):rep(1024):rep(15360) ";
  for (const char* rest : {"redis.pcall('rpush', 'k', v, v, v, v) return 1",
                           "for i = 1, 4 do redis.pcall('publish', 'c', v) end return 1"}) {
    EXPECT_THAT(client_.Run({"EVAL", begin + rest, "0"}),
                StartsWith("-ERR this script writes too"));
    EXPECT_EQ(client_.Run({"EXISTS", "n"}), ":0\r\n");
  }
}

TEST_F(ProposalGateTest, AScriptThatShutdownStopsIsNotAcknowledged) {
  node_.group->applies_at_once = false;
  other_.Run({"SET", "k", "v"});
  client_.Run(draining_);

  node_.service().StopAccepting();
  Commit();
  Commit();

  EXPECT_EQ(client_.Received(), "-CLUSTERDOWN this node is stopping; not applied\r\n");
}

TEST_F(ProposalGateTest, BusyGoesOnlyToTheCommandsThatWaitForTheScript) {
  RunningScript& script = node_.service().subsystems().clients.running_script;
  script.Begin(ScriptKind::kScript, "of another shard", {}, {}, node_.loop.Now());
  node_.loop.Advance(seconds(6));

  EXPECT_THAT(client_.Run(increment_), StartsWith("-BUSY "));
  EXPECT_EQ(client_.Run({"PING"}), "+PONG\r\n");
  EXPECT_EQ(client_.Run({"INCR", "n"}), ":1\r\n");
  EXPECT_EQ(client_.Run({"GET", "n"}), "$1\r\n1\r\n");
  script.End();
}

TEST_F(ProposalGateTest, KillInATransactionHasItsUsualReply) {
  EXPECT_THAT(client_.Pipeline({{"MULTI"}, {"SCRIPT", "KILL"}, {"EXEC"}}),
              HasSubstr("*1\r\n-NOTBUSY"));
}

}  // namespace
}  // namespace seshat
