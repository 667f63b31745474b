// Scripts of other shards under a lease from shard 1, and changes that wait for such leases.
#include "seshat/apply/script_leases.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "shards_fixture.h"

namespace seshat {
namespace {

class ScriptLeasesTest : public ShardsTest {
 protected:
  ScriptLeasesTest() { client_.Run(Load(1)); }

  static Words Load(int result) {
    return {"FUNCTION", "LOAD", "REPLACE",
            "#!lua name=l\nredis.register_function('f', function() return " +
                std::to_string(result) + " end)"};
  }
  std::string CallOnShard3() { return client_.Run({"FCALL", "f", "1", "a"}); }
  void ApplyForOtherNode(std::string_view name) {
    node_.group->ApplyFromElsewhere(EncodedCommand({std::string(name)}));
  }
  ScriptLeases Leases() {
    return *ScriptLeases::Decode(
        node_.store.Contents(kFirstDataGroup)[std::string(kScriptLeasesRowKey)]);
  }
  void PassInSteps(int ms) {
    for (; ms > 0; ms -= 10) Pass(10);
  }
  // Only a follower of shard 1 asks. This node then answers its own request as the leader.
  void AcquireLease() {
    node_.group->leader = NodeId(2);
    CallOnShard3();
    node_.group->leader = node_.group->self;
    while (!node_.transport.calls.empty()) {
      TestTransport::PendingCall call = node_.transport.TakeCall();
      node_.service().OnCall(NodeId(2), call.request, std::move(call.done));
    }
    node_.loop.Run();
  }
  void LoseShard1() {
    node_.group->leader = NodeId(2);
    node_.group->grants_at_once = false;
  }
};

TEST_F(ScriptLeasesTest, ScriptsRunWithoutShard1UntilTheLeaseExpires) {
  AcquireLease();
  LoseShard1();

  PassInSteps(590);
  EXPECT_EQ(CallOnShard3(), ":1\r\n");
  PassInSteps(10);
  EXPECT_EQ(CallOnShard3(), "");
}

TEST_F(ScriptLeasesTest, ARenewalCountsFromItsRequest) {
  AcquireLease();
  LoseShard1();
  PassInSteps(700);

  node_.group->GrantReads();
  node_.loop.Run();

  EXPECT_EQ(CallOnShard3(), "");
}

TEST_F(ScriptLeasesTest, EvalNeedsShard1OnlyForTheRulesOfItsUser) {
  other_.Run({"ACL", "SETUSER", "bob", "on", "nopass", "+eval", "~*"});
  other_.Run({"AUTH", "bob", "any"});
  LoseShard1();

  EXPECT_EQ(client_.Run({"EVAL", "return 1", "1", "a"}), ":1\r\n");
  EXPECT_EQ(other_.Run({"EVAL", "return 1", "1", "a"}), "");
}

TEST_F(ScriptLeasesTest, ALiveHolderReleasesItsLeaseForAChange) {
  AcquireLease();

  EXPECT_EQ(other_.Run(Load(2)), "");
  PassInSteps(150);

  EXPECT_EQ(other_.Received(), "$1\r\nl\r\n");
  LoseShard1();
  EXPECT_EQ(CallOnShard3(), "");
}

TEST_F(ScriptLeasesTest, EveryChangeOutwaitsADeadHolder) {
  for (const Words& change :
       {Load(2), Words{"FUNCTION", "DELETE", "l"}, Words{"SCRIPT", "LOAD", "return 1"},
        Words{"SCRIPT", "FLUSH"}, Words{"ACL", "SETUSER", "bob"}, Words{"ACL", "DELUSER", "bob"}}) {
    ApplyForOtherNode(kAcquireLease);

    EXPECT_EQ(client_.Run(change), "");
    PassInSteps(740);
    EXPECT_EQ(client_.Received(), "") << change[1];
    PassInSteps(60);
    EXPECT_THAT(client_.Received(), testing::ContainsRegex("^[+:$]")) << change[1];

    ApplyForOtherNode(kAcquireLease);
    EXPECT_TRUE(Leases().ids.empty()) << "further changes need not wait";
    Pass(1000);
  }
}

TEST_F(ScriptLeasesTest, ATransactionThatWaitsIsInvisibleAndRunsOnce) {
  int version = 1;
  for (const char* const key : {"b", "a"}) {  // in shard 1, and across shards
    ApplyForOtherNode(kAcquireLease);

    other_.Pipeline({{"MULTI"}, {"INCR", key}, Load(version + 1), {"EXEC"}});
    PassInSteps(700);
    EXPECT_EQ(CallOnShard3(), ":" + std::to_string(version) + "\r\n");
    PassInSteps(1200);

    EXPECT_THAT(other_.Received(), testing::EndsWith("*2\r\n:1\r\n$1\r\nl\r\n"));
    EXPECT_EQ(CallOnShard3(), ":" + std::to_string(++version) + "\r\n");
  }
}

TEST_F(ScriptLeasesTest, NoneIsGrantedWhileABatchHasLockedTheTexts) {
  v1::ShardStep step = StepOf(lost_);
  *step.mutable_lock() = ToProto(SlotLock{.holder = lost_, .scope = {.texts = true}});
  Step(1, step);

  ApplyForOtherNode(kAcquireLease);

  EXPECT_TRUE(Leases().ids.empty());
}

TEST_F(ScriptLeasesTest, AnAbandonedRevocationIsFinishedByTheNextRequest) {
  ApplyForOtherNode(kAcquireLease);
  ApplyForOtherNode(kRevokeLeases);

  AcquireLease();
  PassInSteps(800);

  EXPECT_FALSE(Leases().are_revoked);
}

TEST_F(ScriptLeasesTest, AnUnusedLeaseIsReleased) {
  AcquireLease();
  ASSERT_EQ(Leases().ids.size(), 1U);

  PassInSteps(2200);

  EXPECT_TRUE(Leases().ids.empty());
}

}  // namespace
}  // namespace seshat
