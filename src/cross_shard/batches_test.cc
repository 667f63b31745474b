// The coordinator's batches: what they share, and what keeps their commands apart.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "shards_fixture.h"
#include "test_shard.h"

namespace seshat {
namespace {

// As while most stages conflict.
struct NoGuards final : GuardedCommands {
  bool IsOpen() const override { return false; }
  void Submit(std::vector<std::string>, std::size_t, bool,
              UniqueFunction<void(UnitOutcome)>) override {
    ADD_FAILURE();
  }
};

class BatchesTest : public ShardsTest {
 protected:
  BatchesTest() {
    static NoGuards closed;
    node_.service().subsystems().routing->guarded = &closed;
  }

  // Sends each request from a client of its own while an earlier batch waits, so that they share
  // the next one.
  std::vector<std::string> Together(const std::vector<std::vector<Words>>& requests) {
    groups_[0]->applies_at_once = false;
    other_.Run({"MSETNX", "{a}earlier", "1", "{c}earlier", "1"});
    std::vector<std::unique_ptr<TestClient>> clients;
    std::vector<std::string> replies;
    for (const std::vector<Words>& request : requests) {
      clients.push_back(std::make_unique<TestClient>(node_));
      replies.push_back(clients.back()->Pipeline(request));
    }
    Resume(1);
    other_.Received();
    for (std::size_t i = 0; i < clients.size(); ++i) replies[i] += clients[i]->Received();
    return replies;
  }
  void Resume(std::uint64_t shard) {
    groups_[shard - 1]->applies_at_once = true;
    groups_[shard - 1]->ApplyAll();
    Pass(1);
  }
  void AddMembers(const std::string& key, int count) {
    Words add = {"ZADD", key};
    for (int i = 0; i < count; ++i) {
      add.insert(add.end(), {std::to_string(i), "member" + std::to_string(i)});
    }
    client_.Run(add);
  }
  std::string Inconsistencies() {
    std::string all;
    for (std::uint64_t shard = 1; shard <= 3; ++shard) {
      all += InconsistencyOf(node_.store.Contents(GroupId(shard)));
    }
    return all;
  }
  Reply StepReply(std::uint64_t shard, const v1::ShardStep& step) {
    Reply reply;
    const auto lane = std::make_shared<IoLane>(node_.loop, node_.loop, ++last_session_);
    ShardCalls(node_.service().subsystems().routing, lane)
        .Step(GroupId(shard), step)
        .Then([&](CallResult<Reply> result) { reply = ToReply(std::move(result)); });
    node_.loop.Run();
    return reply;
  }

  // A batch takes three of these steps.
  void CommitSlowly() {
    Pass(5);
    for (const auto& group : groups_) group->ApplyAll();
    node_.loop.Run();
  }

  const Words increment_ = {
      "EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])", "2", "a", "c"};
  std::uint64_t last_session_ = 1000;
};

TEST_F(BatchesTest, CommandsOnHotKeysShareTheirLogEntries) {
  const std::string source =
      "local n = redis.call('incr', KEYS[1]) redis.call('set', 'job' .. n, n) "
      "return redis.call('rpush', KEYS[2], n)";
  const Words script = {"EVAL", source, "2", "a", "c"};
  const std::size_t before = groups_[2]->batches;

  const std::vector<std::string> replies = Together(std::vector(50, std::vector<Words>(1, script)));

  for (std::size_t i = 0; i < replies.size(); ++i) {
    EXPECT_EQ(replies[i], ":" + std::to_string(i + 1) + "\r\n");
  }
  EXPECT_EQ(groups_[2]->batches - before, 4U);  // a lock and a finish for each of two batches
}

TEST_F(BatchesTest, CallersThatShareConnectionsShareEachSlowBatch) {
  for (const auto& group : groups_) group->applies_at_once = false;
  for (TestClient* client : {&client_, &other_}) {
    for (int caller = 0; caller < 10; ++caller) client->Run(increment_);
  }

  int answered = 0;
  for (int step = 0; step < 3 * 30; ++step) {
    CommitSlowly();
    for (TestClient* client : {&client_, &other_}) {
      for (auto left = std::ranges::count(client->Received(), ':'); left > 0; --left, ++answered)
        client->Run(increment_);
    }
  }

  EXPECT_GE(answered, 25 * 20);
}

TEST_F(BatchesTest, BatchesRarelyWaitForCallersThatDoNotReturn) {
  for (const auto& group : groups_) group->applies_at_once = false;
  int delays = 0;
  for (int i = 0; i < 40; ++i) {
    client_.Run(increment_);
    client_.Run(increment_);
    std::string replies;
    for (int step = 0; step < 12; ++step) {
      CommitSlowly();
      replies += client_.Received();
      if (step == 4 && std::ranges::count(replies, ':') < 2) ++delays;
    }
    ASSERT_EQ(replies,
              ":" + std::to_string(2 * i + 1) + "\r\n:" + std::to_string(2 * i + 2) + "\r\n");
  }

  EXPECT_LE(delays, 6);
}

TEST_F(BatchesTest, AScriptThatFindsKeyAfterKeyRunsOnce) {
  Words chain = {"MSET"};
  for (int i = 0; i < 500; ++i)
    chain.insert(chain.end(), {std::to_string(i), std::to_string(i + 1)});
  client_.Run(chain);
  const std::size_t before = groups_[1]->batches;

  EXPECT_EQ(client_.Run({"EVAL",
                         "local k = '0' while redis.call('exists', k) == 1 do "
                         "k = redis.call('getdel', k) end return k",
                         "0"}),
            "$3\r\n500\r\n");
  EXPECT_EQ(groups_[1]->batches - before, 2U);
}

TEST_F(BatchesTest, AScriptRunsAgainIfAKeyChangesBeforeItIsLocked) {
  groups_[2]->applies_at_once = false;
  client_.Run(
      {"EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])", "2", "c", "a"});
  groups_[2]->ApplyFromElsewhere(EncodedCommand({"SET", "a", "10"}));

  Resume(3);

  EXPECT_EQ(client_.Received(), ":11\r\n");
  EXPECT_EQ(client_.Run({"GET", "c"}), "$1\r\n1\r\n");
}

TEST_F(BatchesTest, AScriptThatLoopsOnHalfATransactionIsRunAgain) {
  client_.Run({"SET", "a", "1"});
  Lock(2, "c", lost_);
  Lock(3, "a", lost_);
  DecideToDeleteA(lost_);

  client_.Run(
      {"EVAL", "if redis.call('get', KEYS[1]) then while true do end end return 1", "2", "a", "b"});
  Pass(1000);

  EXPECT_EQ(client_.Received(), ":1\r\n");
}

TEST_F(BatchesTest, AKeyThatIsWatchedDuringARunGetsAnotherRevision) {
  for (int later = 0; later < 8; ++later) {
    const std::string key = "{a}" + std::to_string(later);
    for (int i = 0; i < 100; ++i) other_.Run({"INCR", "{a}busy"});  // it has the highest revision
    groups_[2]->applies_at_once = false;
    other_.Run({"WATCH", key});
    client_.Run({"EVAL", "for i = 1, ARGV[1] + 1 do redis.call('set', KEYS[1], 1) end", "2", key,
                 "c", std::to_string(later)});
    groups_[2]->ApplyFromElsewhere(EncodedCommand({"INCR", "{a}busy"}));
    groups_[2]->ApplyFromElsewhere(EncodedCommand({"INCR", "{a}busy"}));
    Resume(3);

    EXPECT_THAT(other_.Pipeline({{"MULTI"}, {"INCR", "{a}busy"}, {"EXEC"}}),
                ::testing::EndsWith("*-1\r\n"));
  }
}

TEST_F(BatchesTest, AFailedCommandLeavesTheOthersAlone) {
  const std::vector<std::string> replies = Together({
      {{"MSETNX", "a", "1", "c", "x"}},
      {{"EVAL",
        "redis.call('incr', 'a') for i = 1, 40 do redis.call('set', 'k' .. i, ('x'):rep(1e6)) end",
        "2", "a", "c"}},
      {{"RPOPLPUSH", "c", "a"}},
      {{"RENAME", "a", "b"}},
  });

  EXPECT_EQ(replies[0], ":1\r\n");
  EXPECT_THAT(replies[1], ::testing::HasSubstr("writes too much"));
  EXPECT_THAT(replies[2], ::testing::HasSubstr("WRONGTYPE"));
  EXPECT_EQ(replies[3], "+OK\r\n");
  EXPECT_EQ(client_.Run({"MGET", "b", "k1"}), "*2\r\n$1\r\n1\r\n$-1\r\n");
}

TEST_F(BatchesTest, WatchSeesAnEarlierCommandOfTheBatch) {
  client_.Run({"WATCH", "a"});
  groups_[0]->applies_at_once = false;
  other_.Run({"MSETNX", "{a}earlier", "1", "c", "1"});
  TestClient writer(node_);
  writer.Pipeline({{"MULTI"}, {"MSETNX", "a", "1", "{c}2", "2"}, {"DEL", "a"}, {"EXEC"}});
  client_.Pipeline({{"MULTI"}, {"INCR", "c"}, {"EXEC"}});

  Resume(1);

  EXPECT_EQ(client_.Received(), "*-1\r\n");
}

TEST_F(BatchesTest, TheReplyWaitsForTheDecisionButNotForItsDelivery) {
  groups_[0]->applies_at_once = false;
  EXPECT_EQ(client_.Run({"MSETNX", "a", "1", "c", "1"}), "");
  groups_[2]->applies_at_once = false;

  Resume(1);

  EXPECT_EQ(client_.Received(), ":1\r\n");
  EXPECT_EQ(client_.Run({"GET", "a"}), "");
  Resume(3);
  EXPECT_EQ(client_.Received(), "$1\r\n1\r\n");
}

TEST_F(BatchesTest, AShardWithoutAQuorumFailsOnlyTheCommandsThatNeedIt) {
  groups_[2]->applies_at_once = groups_[2]->has_lease = groups_[2]->grants_at_once = false;
  client_.Pipeline({{"INCR", "b"}, {"INCR", "a"}, {"INCR", "c"}});
  for (int step = 0; step < 2; ++step) Pass(400);  // a bundle, and then a batch

  EXPECT_EQ(other_.Run({"MSET", "{b}x", "1", "c", "5"}), "+OK\r\n");
  EXPECT_TRUE(Applied(2).shard.locks.empty());
  Pass(5000);

  EXPECT_EQ(client_.Received(),
            ":1\r\n-CLUSTERDOWN no leader for shard 3 answers; not applied\r\n:6\r\n");
}

TEST_F(BatchesTest, AShardIsUsedAgainAlthoughAProbeOfItHangs) {
  groups_[2]->applies_at_once = groups_[2]->has_lease = groups_[2]->grants_at_once = false;
  client_.Run({"MSET", "a", "1", "b", "1"});
  Pass(400);

  groups_[2]->has_lease = groups_[2]->grants_at_once = true;
  Resume(3);
  Pass(300);

  EXPECT_EQ(client_.Received(), "+OK\r\n");
}

TEST_F(BatchesTest, ALockThatLastsHoldsUpOnlyItsSlots) {
  Lock(3, "a", lost_);
  groups_[1]->applies_at_once = false;  // the home cannot abort it
  client_.Run({"MSET", "a", "1", "b", "1"});
  Pass(400);

  EXPECT_EQ(other_.Run({"MSET", "d", "1", "b", "2"}), "+OK\r\n");  // "d" is in shard 3, too
  Resume(2);
  Pass(100);

  EXPECT_EQ(client_.Received(), "+OK\r\n");
}

TEST_F(BatchesTest, TheHomeDecidesNoBatchThatItHasAborted) {
  const TransactionId id{NodeId(1), 99, 5, kFirstDataGroup, groups_[0]->term};
  v1::ShardStep step = StepOf(id);
  step.set_abort(true);
  ASSERT_EQ(StepReply(1, step), Reply::Integer(1));

  step.mutable_decide();
  EXPECT_EQ(StepReply(1, step), Reply::Integer(0));
  step.mutable_id()->set_number(6);
  EXPECT_EQ(StepReply(1, step), Reply::Integer(1));
}

TEST_F(BatchesTest, TheHomeDecidesNoCommandTwice) {
  v1::ShardStep step = StepOf({NodeId(1), 99, 5, kFirstDataGroup, groups_[0]->term});
  v1::KeptReply& kept = *step.mutable_decide()->add_replies();
  kept.set_session(77);
  kept.set_number(1);
  ASSERT_EQ(StepReply(1, step), Reply::Integer(1));

  step.mutable_id()->set_number(6);

  EXPECT_EQ(StepReply(1, step), Reply::Integer(0));
}

TEST_F(BatchesTest, ALargeValueTravelsAheadOfTheDecision) {
  AddMembers("a", 3000);
  const std::size_t before = groups_[1]->batches;

  client_.Pipeline({{"MULTI"},
                    {"RENAME", "a", "c"},
                    {"ZADD", "c", "-1", "first"},
                    {"ZREM", "c", "member7"},
                    {"EXEC"}});

  EXPECT_GT(groups_[1]->batches - before, 20U);
  EXPECT_EQ(client_.Run({"ZRANK", "c", "member2999"}), ":2999\r\n");
  EXPECT_EQ(client_.Run({"ZRANGE", "c", "0", "0"}), "*1\r\n$5\r\nfirst\r\n");
  EXPECT_EQ(Inconsistencies(), "");
}

TEST_F(BatchesTest, ALargeValueIsRenamedWithinItsShardWithoutACopy) {
  AddMembers("a", 3000);
  AddMembers("d", 2000);
  const std::size_t before = groups_[2]->batches;

  client_.Pipeline({{"MULTI"},
                    {"RENAME", "a", "{a}t"},
                    {"RENAME", "d", "a"},
                    {"RENAME", "{a}t", "d"},
                    {"INCR", "c"},
                    {"EXEC"}});

  EXPECT_EQ(groups_[2]->batches - before, 2U);
  EXPECT_EQ(client_.Pipeline({{"ZRANK", "d", "member2999"}, {"ZCARD", "a"}}), ":2999\r\n:2000\r\n");
  EXPECT_EQ(Inconsistencies(), "");
}

TEST_F(BatchesTest, StagedPagesSurviveAFlushOfAnotherDatabaseInAShardWithoutKeys) {
  Words push = {"RPUSH", "c"};
  push.resize(2 + 500, std::string(100, 'e'));
  client_.Run(push);
  const std::string elements = client_.Run({"LRANGE", "c", "0", "-1"});

  // Into another shard, and then into the home.
  for (const Words& rename : {Words{"RENAME", "c", "a"}, Words{"RENAME", "a", "b"}}) {
    client_.Pipeline({{"MULTI"}, rename, {"SELECT", "3"}, {"FLUSHDB"}, {"SELECT", "0"}, {"EXEC"}});
    Pass(10);

    EXPECT_EQ(other_.Run({"LRANGE", rename[2], "0", "-1"}), elements);
  }
}

TEST_F(BatchesTest, StagedPagesGoWithAnAbortedTransaction) {
  Lock(3, "a", lost_);
  v1::ShardStep step = StepOf(lost_);
  v1::TreePage& page = *step.mutable_stage()->add_pages();
  page.set_number(1);
  page.set_row("page");
  Step(3, step);
  ASSERT_NE(Inconsistencies(), "");

  Pass(1000);

  EXPECT_EQ(Inconsistencies(), "");
  EXPECT_FALSE(node_.store.Contents(GroupId(3)).contains(std::string(kStagedRowKey)));
}

TEST_F(BatchesTest, AWriteThatMeetsALockJoinsTheNextBatch) {
  groups_[0]->applies_at_once = false;
  other_.Run({"MSETNX", "a", "1", "c", "1"});
  EXPECT_EQ(client_.Run({"GETDEL", "a"}), "");
  const std::size_t before = groups_[2]->batches;
  Pass(100);
  EXPECT_EQ(groups_[2]->batches, before);

  Resume(1);

  EXPECT_EQ(client_.Received(), "$1\r\n1\r\n");
}

TEST_F(BatchesTest, APipelineInTheOrderOfKeysNeedsNoCoordinator) {
  EXPECT_EQ(client_.Run({"CLIENT", "PIPELINE-ORDER", "key"}), "+OK\r\n");
  groups_[0]->applies_at_once = groups_[2]->applies_at_once = false;

  client_.Pipeline(
      {{"INCR", "a"}, {"INCR", "c"}, {"PING"}, {"GET", "a"}, {"GET", "b"}, {"INCR", "c"}});

  EXPECT_EQ(other_.Run({"GET", "c"}), "$1\r\n2\r\n");
  Resume(3);
  EXPECT_EQ(client_.Received(), ":1\r\n:1\r\n+PONG\r\n$1\r\n1\r\n$-1\r\n:2\r\n");
}

TEST_F(BatchesTest, ThePipelineOrderIsASettingOfNodeAndConnection) {
  EXPECT_THAT(client_.Run({"CONFIG", "SET", "pipeline-order", "slot"}),
              ::testing::HasSubstr("connection, key"));
  EXPECT_THAT(client_.Run({"CLIENT", "PIPELINE-ORDER", "slot"}),
              ::testing::HasSubstr("CONNECTION or KEY"));
  client_.Pipeline(
      {{"CONFIG", "SET", "pipeline-order", "key"}, {"CLIENT", "PIPELINE-ORDER", "connection"}});
  groups_[0]->applies_at_once = false;
  const std::vector<Words> pipeline = {{"INCR", "a"}, {"INCR", "c"}, {"INCR", "a"}};

  EXPECT_EQ(other_.Pipeline(pipeline), ":1\r\n:1\r\n:2\r\n");
  EXPECT_EQ(client_.Pipeline(pipeline), "");
}

TEST_F(BatchesTest, ScriptExistsKnowsTheScriptsOfThisNode) {
  client_.Run({"EVAL", "return 1", "0"});
  const std::string loaded = client_.Run({"SCRIPT", "LOAD", "return 2"}).substr(5, 40);

  EXPECT_EQ(
      client_.Run({"SCRIPT", "EXISTS", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "none", loaded}),
      "*3\r\n:1\r\n:0\r\n:1\r\n");
}

TEST_F(ShardsTest, ARefusedWriteLetsNoLaterCommandOvertakeOneThatWaitsForALock) {
  client_.Run({"RPUSH", "e", "1", "2"});  // in the shard of "a"
  Lock(3, "a", lost_);
  node_.write_refusal = "full";

  client_.Pipeline({{"DEL", "a", "e"}, {"SET", "e", "x"}, {"LPOP", "e"}});
  for (int i = 0; i < 200; ++i) Pass(10);

  EXPECT_EQ(client_.Received(), ":1\r\n-MISCONF full; not applied\r\n$-1\r\n");
}

TEST_F(ShardsTest, OnAFullDiskOnlyTheCommandThatCopiesALargeValueFails) {
  const std::string element(5000, 'x');
  client_.Run({"RPUSH", "a", element, element, element, element, element, element});
  client_.Run({"MSET", "{b}1", "1", "{c}1", "1", "{b}2", "1"});
  node_.write_refusal = "full";

  const std::string replies =
      client_.Pipeline({{"DEL", "{b}1", "{c}1"}, {"RENAME", "a", "c"}, {"DEL", "{b}2", "{c}2"}});
  Pass(10);

  EXPECT_EQ(replies + client_.Received(), ":2\r\n-MISCONF full; not applied\r\n:1\r\n");
  EXPECT_EQ(client_.Run({"LLEN", "a"}), ":6\r\n");
}

}  // namespace
}  // namespace seshat
