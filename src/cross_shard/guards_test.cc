// Guards: stages that run on their client's node, and what may happen between the run and its
// order.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <initializer_list>

#include "seshat/keyspace/value.h"
#include "shards_fixture.h"
#include "test_shard.h"

namespace seshat {
namespace {

using testing::EndsWith;
using testing::HasSubstr;

constexpr const char* kCopy =
    "local value = redis.call('get', KEYS[1]) redis.call('set', KEYS[2], value or 'none') "
    "return value";

class GuardsTest : public ShardsTest {
 protected:
  std::uint64_t Orders() { return Applied(1).shard.order_count; }
  void Settle() {
    for (int i = 0; i < 4; ++i) Pass(50);
  }
  std::string Await(TestClient& client, const Words& command) {
    std::string reply = client.Run(command);
    for (int i = 0; i < 300 && reply.empty(); ++i, reply = client.Received()) {
      node_.FailCalls();
      Pass(10);
    }
    return reply;
  }
  // What is sent to the shard waits in its log from now on.
  void Stall(std::uint64_t shard) { groups_[shard - 1]->applies_at_once = false; }
  void Resume(std::uint64_t shard) {
    groups_[shard - 1]->applies_at_once = true;
    groups_[shard - 1]->ApplyAll();
    Settle();
  }
  // It gets into the log before what waits there.
  void Interpose(std::uint64_t shard, const Words& command) {
    groups_[shard - 1]->ApplyFromElsewhere(EncodedCommand(command));
  }
};

TEST_F(GuardsTest, APipelineOfScriptsAndPopsTakesOneOrder) {
  client_.Run({"SET", "a", "1"});
  client_.Run({"RPUSH", "b", "x", "y"});

  EXPECT_EQ(client_.Pipeline({{"EVAL", kCopy, "2", "a", "c"},
                              {"LPOP", "b"},
                              {"INCR", "c"},
                              {"EVAL", kCopy, "2", "c", "a"},
                              {"RENAME", "b", "{c}list"}}),
            "$1\r\n1\r\n$1\r\nx\r\n:2\r\n$1\r\n2\r\n+OK\r\n");

  EXPECT_EQ(Orders(), 1U);
  Settle();
  EXPECT_EQ(client_.Run({"GET", "a"}), "$1\r\n2\r\n");
  EXPECT_EQ(client_.Run({"LRANGE", "{c}list", "0", "-1"}), "*1\r\n$1\r\ny\r\n");
  EXPECT_EQ(client_.Run({"DBSIZE"}), ":3\r\n");
}

TEST_F(GuardsTest, AClientThatRepeatsItsKeysDoesNotConflictWithItself) {
  for (std::uint64_t i = 1; i <= 100; ++i) {
    client_.Run({"EVAL", "redis.call('incr', KEYS[1]) redis.call('incr', KEYS[2])", "2", "a", "c"});
    ASSERT_EQ(Orders(), i);
  }
  EXPECT_EQ(client_.Run({"GET", "a"}), "$3\r\n100\r\n");
}

TEST_F(GuardsTest, ARunIsRepeatedIfAKeyThatItHasReadChangesBeforeItIsParked) {
  client_.Run({"SET", "a", "old"});
  Stall(3);
  client_.Run({"EVAL", kCopy, "2", "a", "c"});

  Interpose(3, {"SET", "a", "new"});
  Resume(3);

  EXPECT_EQ(client_.Received(), "$3\r\nnew\r\n");
  EXPECT_EQ(Orders(), 1U);
}

TEST_F(GuardsTest, APageIsGuardedEvenIfItsRootStaysTheSame) {
  for (int i = 1; i <= 300; ++i) client_.Run({"XADD", "a", std::to_string(i), "field", "value"});
  client_.Run({"XGROUP", "CREATE", "a", "group", "0"});
  client_.Run({"XREADGROUP", "GROUP", "group", "first", "STREAMS", "a", ">"});
  client_.Run({"XCLAIM", "a", "group", "other", "0", "9-0", "JUSTID"});
  Stall(3);
  const std::string first_owner =
      "redis.call('set', KEYS[2], 1) "
      "return redis.call('xpending', KEYS[1], 'group', '-', '+', 1)[1][2]";
  client_.Run({"EVAL", first_owner, "2", "a", "c"});

  Interpose(3, {"XCLAIM", "a", "group", "other", "0", "1-0", "JUSTID"});
  Resume(3);

  EXPECT_EQ(client_.Received(), "$5\r\nother\r\n");
  EXPECT_EQ(Orders(), 1U);
}

TEST_F(GuardsTest, AKeyThatHasExpiredSinceTheRunDoesNotComeBack) {
  client_.Run({"SET", "a", "1", "PX", "100"});
  Stall(3);
  client_.Run({"EVAL", "redis.call('set', KEYS[2], 1) return redis.call('persist', KEYS[1])", "2",
               "a", "c"});

  groups_[2]->clock_offset_ms += 200;
  Resume(3);

  EXPECT_EQ(client_.Received(), ":0\r\n");
}

TEST_F(GuardsTest, ABatchThatWritesUnderAGuardStrikesItsBundle) {
  client_.Run({"SET", "a", "old"});
  Stall(2);
  client_.Run({"EVAL", kCopy, "2", "a", "c"});
  ASSERT_EQ(Applied(3).shard.parts.size(), 1U);

  // A script that publishes needs the coordinator.
  ASSERT_EQ(
      Await(other_,
            {"EVAL", "redis.call('publish', 'news', 1) return redis.call('set', KEYS[1], 'new')",
             "1", "a"}),
      "+OK\r\n");
  Resume(2);

  EXPECT_EQ(client_.Received(), "$3\r\nnew\r\n");
}

TEST_F(GuardsTest, AWatchedKeyIsGuardedUntilTheOrder) {
  client_.Run({"WATCH", "a"});
  EXPECT_THAT(client_.Pipeline({{"MULTI"}, {"INCR", "c"}, {"EXEC"}}), EndsWith("*1\r\n:1\r\n"));
  EXPECT_EQ(Orders(), 1U);
  Settle();

  client_.Run({"WATCH", "a"});
  Stall(3);
  client_.Pipeline({{"MULTI"}, {"INCR", "c"}, {"EXEC"}});
  Interpose(3, {"SET", "a", "1"});
  Interpose(3, {"DEL", "a"});
  Resume(3);

  EXPECT_THAT(client_.Received(), EndsWith("*-1\r\n"));
  EXPECT_EQ(client_.Run({"GET", "c"}), "$1\r\n1\r\n");
}

// WATCH may have given out any revision that the shard had. Few writes reach exactly the run's own.
TEST_F(GuardsTest, AKeyGetsAHigherRevisionThanItsShardHadSinceTheRun) {
  for (const int writes : {0, 1, 2, 3, 100}) {
    Stall(3);
    client_.Run({"EVAL", kCopy, "2", "c", "a"});
    for (int i = 0; i < writes; ++i) Interpose(3, {"SET", "{a}other", "1"});
    const Revision last = Applied(3).revision;
    Resume(3);

    const auto row =
        node_.store.Get(GroupId(3), ValueRowKey(RowKind::kValue, 0, "a"), ReadTier::kAnywhere);
    EXPECT_GT(ReadHead(row->value).revision, last) << writes;
  }
  EXPECT_EQ(Orders(), 5U);
}

TEST_F(GuardsTest, ARoundThatWasGivenUpDoesNotRunItsScriptsLater) {
  auto& script_thread = node_.service().subsystems().env.scripts;
  script_thread.Hold();
  client_.Run({"EVAL", "redis.log(redis.LOG_WARNING, 'runs') return #KEYS", "2", "a", "c"});
  for (int i = 0; i < 20; ++i) Pass(50);

  script_thread.Release([] {});
  Settle();

  EXPECT_EQ(client_.Received(), ":2\r\n");
  EXPECT_THAT(node_.log_of_clients, testing::ElementsAre("runs"));
}

TEST_F(GuardsTest, AFunctionThatIsReplacedBeforeItsOrderRunsAgain) {
  const auto library = [](const std::string& version) {
    return "#!lua name=library\nredis.register_function('f', function(keys) "
           "redis.call('mset', keys[1], 1, keys[2], 1) return " +
           version + " end)";
  };
  Await(client_, {"FUNCTION", "LOAD", library("1")});
  Stall(3);
  client_.Run({"FCALL", "f", "2", "a", "c"});

  ASSERT_THAT(Await(other_, {"FUNCTION", "LOAD", "REPLACE", library("2")}), HasSubstr("library"));
  Resume(3);

  EXPECT_EQ(client_.Received(), ":2\r\n");
}

TEST_F(GuardsTest, WhatGuardsCannotCoverGoesToTheCoordinator) {
  const auto run = [&](const std::string& code) {
    return Await(client_, {"EVAL", "redis.call('set', KEYS[2], 1) " + code, "2", "a", "c"});
  };
  EXPECT_EQ(run("return #redis.call('keys', '*')"), ":1\r\n");
  EXPECT_EQ(run("return redis.call('dbsize')"), ":1\r\n");
  EXPECT_EQ(run("return redis.call('publish', 'news', 1)"), ":0\r\n");
  EXPECT_EQ(run("local n = 0 for i = 1, 1e7 do n = n + 1 end return n"), ":10000000\r\n");
  EXPECT_EQ(run("return #redis.call('seshat.getv', KEYS[2])"), ":2\r\n");
  EXPECT_EQ(run("for i = 1, 2000 do redis.call('get', 'key' .. i) end return 1"), ":1\r\n");
  EXPECT_EQ(run("return string.rep('v', 40000)"), "$40000\r\n" + std::string(40'000, 'v') + "\r\n");
  other_.Run({"BLPOP", "a", "0"});
  Pass(500);
  EXPECT_EQ(run("return redis.call('rpush', KEYS[1], 'job')"), ":1\r\n");
  EXPECT_THAT(other_.Received(), HasSubstr("job"));

  EXPECT_LE(Orders(), 1U);  // the long reply, once its client had room for it
}

TEST_F(GuardsTest, ManyRefusalsLeaveAllStagesToTheCoordinatorForAWhile) {
  const Words plain = {"EVAL", kCopy, "2", "a", "c"};
  for (int i = 0; i < 40; ++i) client_.Run({"EVAL", "redis.call('keys', '*')", "2", "a", "c"});

  client_.Run(plain);
  EXPECT_EQ(Orders(), 0U);

  Pass(2000);
  client_.Run(plain);
  EXPECT_EQ(Orders(), 1U);
}

}  // namespace
}  // namespace seshat
