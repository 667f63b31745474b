// Commands across shards, recovery of transactions, and moves of slots.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <deque>

#include "random_commands.h"
#include "seshat/apply/data_command_table.h"
#include "shards_fixture.h"
#include "test_shard.h"

namespace seshat {
namespace {

using ::testing::HasSubstr;

// Whether one shard and several must give the same reply.
bool IsComparable(const Words& command) {
  const std::string& name = command[0];
  return !name.starts_with("seshat") && !name.contains("rand") && name != "spop" &&
         name != "scan" && name != "keys";
}

std::vector<Words> NextRequests(RandomCommands& commands) {
  Random& random = commands.random();
  std::vector<Words> requests;
  bool may_block = false;
  for (const std::size_t count = 1 + random.Below(4); requests.size() < count;) {
    Words command = random.Chance(2, 3) ? commands.NextWrite() : commands.NextRead();
    const CommandSpec* const spec = DataCommandTable().Find(command[0]);
    if (spec == nullptr || !IsComparable(command)) continue;
    may_block = may_block || Has(spec->flags, CommandFlag::kBlocking);
    if (random.Chance(1, 5))
      command.insert(command.begin(), {"EVAL", "return redis.pcall(unpack(ARGV))", "0"});
    requests.push_back(std::move(command));
  }
  if (may_block || random.Chance(1, 2)) {
    requests.insert(requests.begin(), {"MULTI"});
    requests.push_back({"EXEC"});
  }
  return requests;
}

TEST_F(ShardsTest, RandomCommandsAnswerAsOnOneShardWhileSlotsMove) {
  const char* const wanted = std::getenv("SESHAT_RANDOM_COMMANDS");
  TestNode single;
  TestClient model(single);
  RandomCommands commands(1, RandomExpiries::kFarOrPast);

  for (int i = 0; i < (wanted == nullptr ? 1500 : std::atoi(wanted)); ++i) {
    MoveSomething(commands.random());
    Pass(3);
    single.loop.Advance(node_.loop.Now() - single.loop.Now());
    const std::vector<Words> requests = NextRequests(commands);
    ASSERT_EQ(client_.Pipeline(requests), model.Pipeline(requests))
        << i << ::testing::PrintToString(requests).substr(0, 2000);
  }

  FinishMove();
  Pass(1000);
  EXPECT_GT(node_.cluster.Get()->shard_map_version, 20U);
  for (std::uint64_t shard = 1; shard <= 3; ++shard) {
    EXPECT_EQ(InconsistencyOf(node_.store.Contents(GroupId(shard))), "");
    EXPECT_FALSE(groups_[shard - 1]->machine->info()->needs_upkeep);
  }
}

// The node has not heard yet that shard 3, which had the key "a", was merged into shard 2.
class OldShardMapTest : public ShardsTest {
 protected:
  void SetUp() override {
    client_.Run({"SET", "a", "1"});
    const ClusterState old_map = *node_.cluster.Get();
    Change({.kind = ShardChange::Kind::kMoveSlots,
            .shard = GroupId(3),
            .to = GroupId(2),
            .slots = old_map.shards[2].slots});
    FinishMove();
    Change({.kind = ShardChange::Kind::kRemove, .shard = GroupId(3)});
    new_map_ = *node_.cluster.Get();
    node_.cluster.Publish(old_map);
  }
  void LearnOfRemoval() {
    node_.cluster.Publish(new_map_);
    Pass(100);
  }

  ClusterState new_map_;
};

TEST_F(OldShardMapTest, WritesThatWaitForARemovedShardGoToItsSuccessor) {
  groups_[2]->leader = kNoNode;
  ASSERT_EQ(client_.Pipeline({{"INCR", "a"}, {"INCRBY", "a", "10"}}), "");

  LearnOfRemoval();

  EXPECT_EQ(client_.Received(), ":2\r\n:12\r\n");
}

TEST_F(OldShardMapTest, ReadsThatWaitForARemovedShardGoToItsSuccessor) {
  groups_[2]->leader = kNoNode;
  groups_[2]->has_lease = groups_[2]->grants_at_once = false;
  ASSERT_EQ(client_.Pipeline({{"GET", "a"}, {"STRLEN", "a"}}), "");
  groups_[2]->RefuseReads(Error(ErrorCode::kUnavailable, "no leader"));

  LearnOfRemoval();

  EXPECT_EQ(client_.Received(), "$1\r\n1\r\n:1\r\n");
}

TEST_F(OldShardMapTest, AWriteThatARemovedShardMayHaveAppliedIsNotRepeated) {
  groups_[2]->applies_at_once = false;
  ASSERT_EQ(client_.Run({"INCR", "a"}), "");
  groups_[2]->leader = kNoNode;
  groups_[2]->FailAll(/*outcome_known=*/false, kNoNode);

  LearnOfRemoval();

  EXPECT_EQ(client_.Received(), "-UNKNOWN outcome: shard 3 was removed\r\n");
  EXPECT_EQ(client_.Run({"GET", "a"}), "$1\r\n1\r\n");
}

TEST_F(ShardsTest, ALargeValueIsRenamedAndMovedWithItsPages) {
  Words add = {"ZADD", "a"};
  for (int i = 0; i < 3000; ++i)
    add.insert(add.end(), {std::to_string(i), "member" + std::to_string(i)});
  client_.Run(add);
  const std::string members = client_.Run({"ZRANGE", "a", "0", "-1"});

  EXPECT_EQ(client_.Run({"RENAME", "a", "b"}), "+OK\r\n");
  MoveKey("b", 1, 2);

  EXPECT_EQ(client_.Run({"ZRANGE", "b", "0", "-1"}), members);
  EXPECT_EQ(client_.Run({"ZSCORE", "b", "member2999"}), "$4\r\n2999\r\n");
  EXPECT_EQ(client_.Run({"ZUNIONSTORE", "a", "1", "b"}), ":3000\r\n");
}

TEST_F(ShardsTest, JsonDocumentsInPagesAreChangedTogetherOrNotAtAll) {
  const std::string large = "[\"" + std::string(100'000, 'x') + "\",1]";
  client_.Run({"JSON.MSET", "a", "$", large, "b", "$", large});

  EXPECT_EQ(client_.Run({"JSON.MSET", "a", "[0]", "0", "b", "[1]", "2"}), "+OK\r\n");
  EXPECT_THAT(client_.Run({"JSON.MSET", "a", "[1]", "3", "b", "[9]", "3"}), HasSubstr("range"));
  MoveKey("b", 1, 2);

  EXPECT_EQ(client_.Run({"JSON.MGET", "a", "b", "[1]"}), "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
  EXPECT_EQ(client_.Run({"JSON.NUMINCRBY", "a", "$[1]", "1"}), "$3\r\n[2]\r\n");
  client_.Run({"HELLO", "3"});
  EXPECT_EQ(client_.Run({"JSON.NUMINCRBY", "a", "$[1]", "1"}), "*1\r\n:3\r\n");
}

TEST_F(ShardsTest, ReadsOfAllKeysSeeEachKeyOnceBeforeItsOldCopyIsRemoved) {
  client_.Run({"MSET", "a", "1", "b", "2"});
  MoveKey("a", 3, 2);
  ASSERT_TRUE(Applied(3).HasForeignKeys());

  EXPECT_EQ(client_.Run({"DBSIZE"}), ":2\r\n");
  EXPECT_EQ(client_.Run({"KEYS", "a*"}), "*1\r\n$1\r\na\r\n");
  EXPECT_THAT(client_.Run({"RANDOMKEY"}), HasSubstr("$1\r\n"));
  EXPECT_THAT(client_.Run({"SESHAT.RANGE", "", "LIMIT", "1"}), HasSubstr("*1\r\n*3\r\n$1\r\na"));
  EXPECT_EQ(client_.Run({"SCAN", "0"}), "*2\r\n$1\r\n0\r\n*2\r\n$1\r\nb\r\n$1\r\na\r\n");
  EXPECT_EQ(client_.Run({"EVAL", "return #redis.call('keys', '*')", "0"}), ":2\r\n");
}

TEST_F(ShardsTest, AMoveRemovesForeignKeysOfOtherSlotsFromItsTarget) {
  client_.Run({"MSET", "a", "1", "b", "2"});
  MoveKey("a", 3, 2);
  ASSERT_TRUE(Applied(3).HasForeignKeys());

  MoveKey("b", 1, 3);

  EXPECT_EQ(Applied(3).KeyCount(), 1U);
  EXPECT_EQ(client_.Run({"DBSIZE"}), ":2\r\n");
}

TEST_F(ShardsTest, AtLevel4AMoveFromALargeShardPurgesItsTargetInSeveralSteps) {
  ClusterState state = *node_.cluster.Get();
  state.feature_level = kFeatureLevelResilient;
  node_.cluster.Publish(state);
  const auto count_steps_of_move = [&](std::uint64_t from, std::uint64_t to) {
    const std::size_t before = groups_[to - 1]->batches;
    Change({.kind = ShardChange::Kind::kMoveSlots,
            .shard = GroupId(from),
            .to = GroupId(to),
            .slots = {SlotRange{Slot(10000), Slot(15000)}}});
    FinishMove();
    Pass(1000);
    return groups_[to - 1]->batches - before;
  };
  client_.Run({"EVAL", "for i = 1, 30000 do redis.call('set', '{a}' .. i, '') end", "1", "a"});

  const std::size_t from_large = count_steps_of_move(3, 2);
  const std::size_t from_empty = count_steps_of_move(2, 1);

  EXPECT_EQ(from_large, from_empty + 2);
}

TEST_F(ShardsTest, ALongPipelineAcrossShardsTakesAFewRounds) {
  std::vector<Words> pipeline;
  std::string replies;
  for (int i = 1; i <= 100; ++i) {
    pipeline.insert(pipeline.end(), {{"INCR", "a"}, {"INCR", "c"}, {"EXISTS", "a"}});
    replies += ":" + std::to_string(i) + "\r\n:" + std::to_string(i) + "\r\n:1\r\n";
  }
  const std::size_t before = groups_[1]->batches;

  EXPECT_EQ(client_.Pipeline(pipeline), replies);
  EXPECT_LT(groups_[1]->batches - before, 5U);
}

TEST_F(ShardsTest, PipelinesWithLargeRepliesTakeAFewRounds) {
  const std::string value(4000, 'v');
  client_.Run({"MSET", "a", value + "a", "c", value + "c"});
  std::vector<Words> pipeline = {{"MSET", "b", "1", "d", "1"}};
  for (int i = 0; i < 500; ++i) pipeline.push_back({"GET", i % 2 == 0 ? "a" : "c"});
  const std::size_t before = groups_[1]->batches;

  node_.group->applies_at_once = false;  // so that their replies are kept at the same time
  std::deque<TestClient> clients;
  while (clients.size() < 4) clients.emplace_back(node_).Pipeline(pipeline);
  node_.group->applies_at_once = true;
  node_.group->ApplyAll();
  Pass(100);

  for (TestClient& client : clients) EXPECT_GT(client.Received().size(), 2'000'000U);
  EXPECT_LT(groups_[1]->batches - before, 20U);
}

TEST_F(ShardsTest, AScriptMayMakeUpKeysFromRandomNumbers) {
  EXPECT_EQ(
      client_.Run(
          {"EVAL", "for i = 1, 50 do redis.call('set', 'k' .. math.random(1e9), i) end", "0"}),
      "$-1\r\n");
  EXPECT_EQ(client_.Run({"DBSIZE"}), ":50\r\n");
}

TEST_F(ShardsTest, AScriptCannotPretendThatItWasTurnedAway) {
  const Words call = {"EVAL", "redis.call('incr', 'b') return {err = ARGV[1]}", "0",
                      ReplyOf(TurnedAway::kElsewhere).text};

  EXPECT_THAT(client_.Run(call), HasSubstr("-ERR TRYAGAIN"));
  EXPECT_EQ(client_.Run({"GET", "b"}), "$1\r\n1\r\n");
}

// Another node would decode the error as it is encoded, which drops or replaces line breaks.
TEST_F(ShardsTest, AScriptCannotPretendSoWithLineBreaks) {
  for (const char* const error :
       {"TRYAGAIN a slot is locked; not applied\r\n", "TRYAGAIN a slot\nis locked; not applied"}) {
    EXPECT_EQ(client_.Run({"EVAL", "return {err = ARGV[1]}", "0", error}),
              "-ERR TRYAGAIN a slot is locked; not applied\r\n");
  }
}

TEST_F(ShardsTest, ATransactionThatIsTurnedAwayChangesNoLibrary) {
  client_.Run(
      {"FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)"});
  TestClient first(node_);
  node_.group->applies_at_once = false;
  first.Run({"EVAL", "redis.call('set', KEYS[1], 1)", "1", "b"});  // the others share a round

  other_.Pipeline(
      {{"MULTI"}, {"EVAL", "redis.call('get', 'a')", "0"}, {"FUNCTION", "DELETE", "l"}, {"EXEC"}});
  client_.Run({"FCALL", "f", "0"});
  node_.group->applies_at_once = true;
  node_.group->ApplyAll();
  Pass(100);

  EXPECT_EQ(client_.Received(), ":7\r\n");
}

TEST_F(ShardsTest, WatchSeesAKeyThatCameAndWentInATransactionAcrossShards) {
  EXPECT_EQ(client_.Run({"WATCH", "a", "c"}), "+OK\r\n");
  other_.Pipeline({{"MULTI"}, {"MSET", "a", "1", "b", "1"}, {"DEL", "a"}, {"EXEC"}});

  EXPECT_THAT(client_.Pipeline({{"MULTI"}, {"INCR", "b"}, {"EXEC"}}), HasSubstr("*-1\r\n"));
  EXPECT_THAT(client_.Pipeline({{"WATCH", "a", "c"}, {"MULTI"}, {"INCR", "b"}, {"EXEC"}}),
              HasSubstr("*1\r\n:2\r\n"));
}

TEST_F(ShardsTest, AClientsOwnNumberCountsOnceAfterItsKeyHasMoved) {
  const std::string reply = client_.Run({"CLIENT", "IDEMPOTENCY", "BEGIN"});
  const std::vector<Words> increment = {
      {"CLIENT", "IDEMPOTENCY", reply.substr(1, reply.size() - 3), "1"}, {"INCR", "b"}};
  client_.Pipeline(increment);

  MoveKey("b", 1, 2);

  EXPECT_EQ(other_.Pipeline(increment), "+OK\r\n:1\r\n");
  EXPECT_EQ(client_.Run({"GET", "b"}), "$1\r\n1\r\n");
}

TEST_F(ShardsTest, AKeyExpiresInTheShardThatItHasMovedTo) {
  client_.Run({"SET", "a", "1", "PX", "2000"});
  MoveKey("a", 3, 2);
  ASSERT_EQ(Applied(2).KeyCount(), 1U);

  Pass(2000);

  EXPECT_EQ(Applied(2).KeyCount() + Applied(3).KeyCount(), 0U);
}

TEST_F(ShardsTest, AClientWaitsForKeysOfSeveralShards) {
  EXPECT_EQ(client_.Run({"BLPOP", "a", "c", "0"}), "");
  Pass(40'000);
  other_.Run({"RPUSH", "c", "x"});
  EXPECT_EQ(client_.Received(), "*2\r\n$1\r\nc\r\n$1\r\nx\r\n");

  EXPECT_EQ(client_.Run({"BLMOVE", "a", "c", "LEFT", "LEFT", "1"}), "");
  Pass(1001);
  EXPECT_EQ(client_.Received(), "*-1\r\n");
}

TEST_F(ShardsTest, APushWakesOneOfTheClientsThatWaitAcrossShards) {
  std::vector<std::unique_ptr<TestClient>> workers;
  for (int i = 0; i < 30; ++i) {
    workers.push_back(std::make_unique<TestClient>(node_));
    workers.back()->Run({"BLMOVE", "a", "{c}" + std::to_string(i), "LEFT", "LEFT", "0"});
  }
  workers.front()->Disconnect();

  for (const auto& worker : std::span(workers).subspan(1)) {
    const std::size_t before = groups_[2]->batches;
    other_.Run({"RPUSH", "a", "x"});
    Pass(10);
    EXPECT_EQ(worker->Received(), "$1\r\nx\r\n");
    EXPECT_LE(groups_[2]->batches - before, 5U);
  }
}

TEST_F(ShardsTest, ALargePushServesClientsAcrossShardsInAFewBatches) {
  std::vector<std::unique_ptr<TestClient>> workers;
  for (int i = 0; i < 300; ++i) {
    workers.push_back(std::make_unique<TestClient>(node_));
    workers.back()->Run({"BLPOP", "a", "c", "0"});
  }
  Words push = {"RPUSH", "a"};
  for (int i = 0; i < 200; ++i) push.push_back(std::to_string(100 + i));
  const std::size_t before = groups_[2]->batches;

  other_.Run(push);
  Pass(10);

  EXPECT_LE(groups_[2]->batches - before, 50U);
  for (std::size_t i = 0; i < 200; ++i) {
    EXPECT_EQ(workers[i]->Received(), "*2\r\n$1\r\na\r\n$3\r\n" + push[2 + i] + "\r\n");
  }
  other_.Run({"RPUSH", "c", "x"});
  Pass(10);
  EXPECT_EQ(workers[200]->Received(), "*2\r\n$1\r\nc\r\n$1\r\nx\r\n");
}

TEST_F(ShardsTest, AWaitingClientFollowsItsKey) {
  client_.Run({"BLPOP", "a", "0"});
  MoveKey("a", 3, 2);
  Pass(100);

  other_.Run({"RPUSH", "a", "x"});

  EXPECT_EQ(client_.Received(), "*2\r\n$1\r\na\r\n$1\r\nx\r\n");
}

TEST_F(ShardsTest, APipelineKeepsItsOrderBehindALockUntilTheLeaderEndsIt) {
  Lock(2, "c", lost_);
  Lock(3, "a", lost_);

  EXPECT_EQ(client_.Pipeline({{"INCR", "a"}, {"INCR", "d"}}), "");  // "d" is in shard 3, too
  EXPECT_EQ(other_.Run({"GET", "d"}), "$-1\r\n");
  Pass(500);
  DecideToDeleteA(lost_);  // too late
  Pass(500);

  EXPECT_EQ(client_.Received(), ":1\r\n:1\r\n");
  EXPECT_EQ(other_.Run({"GET", "a"}), "$1\r\n1\r\n");
}

TEST_F(ShardsTest, TheHomesLeaderDeliversWhatALostCoordinatorHasDecided) {
  client_.Run({"SET", "a", "1"});
  Lock(2, "c", lost_);
  Lock(3, "a", lost_);
  DecideToDeleteA(lost_);

  EXPECT_EQ(client_.Run({"GET", "a"}), "");
  Pass(500);

  EXPECT_EQ(client_.Received(), "$-1\r\n");
  EXPECT_TRUE(Applied(2).shard.decisions.empty());
}

// The coordinator acknowledges a decided transaction also when it cannot reach a shard.
TEST_F(ShardsTest, ReadsOfAllKeysWaitForADecidedTransaction) {
  const std::string cursor = std::to_string(std::uint64_t{SlotOf("a").value()} << 32);
  TransactionId id = lost_;
  for (const Words& read :
       {Words{"DBSIZE"}, Words{"KEYS", "*"}, Words{"RANDOMKEY"}, Words{"SCAN", cursor},
        Words{"EVAL", "return redis.call('scan', ARGV[1])", "0", cursor}}) {
    const std::string without_a = client_.Run(read);
    client_.Run({"SET", "a", "1"});
    ++id.number;
    Lock(2, "c", id);
    Lock(3, "a", id);
    DecideToDeleteA(id);

    EXPECT_EQ(client_.Run(read), "") << read[0];
    Pass(500);

    EXPECT_EQ(client_.Received(), without_a) << read[0];
  }
}

TEST_F(ShardsTest, ScanWaitsAtALockedSlotBehindItsCursor) {
  client_.Run({"SET", "a", "1"});
  Lock(2, "c", lost_);
  Lock(3, "a", lost_);
  DecideToDeleteA(lost_);

  EXPECT_EQ(client_.Run({"SCAN", std::to_string(10000ULL << 32)}), "");
  Pass(500);

  EXPECT_EQ(client_.Received(), "*2\r\n$1\r\n0\r\n*0\r\n");
}

TEST_F(ShardsTest, RandomkeyAndWatchDoNotWaitForTheLocksThatFollow) {
  client_.Run({"SET", "a", "1"});
  Lock(3, "a", lost_);
  Lock(3, "a", {NodeId(1), 99, 2, GroupId(2)});
  EXPECT_EQ(client_.Run({"RANDOMKEY"}), "");
  EXPECT_EQ(other_.Run({"WATCH", "a"}), "");

  v1::ShardStep unlock = StepOf(lost_);
  unlock.mutable_finish();
  Step(3, unlock);
  Pass(1);

  EXPECT_EQ(client_.Received(), "$1\r\na\r\n");
  EXPECT_EQ(other_.Received(), "+OK\r\n");
}

TEST_F(ShardsTest, AReadWaitsOnWhenALockLastsForLong) {
  client_.Run({"SET", "a", "1"});
  Lock(3, "a", lost_);
  groups_[1]->applies_at_once = false;  // the home cannot abort it
  client_.Run({"WATCH", "a"});
  Pass(1500);
  EXPECT_EQ(client_.Received(), "");

  groups_[1]->ApplyAll();
  Pass(100);

  EXPECT_EQ(client_.Received(), "+OK\r\n");
}

// Another transaction may then get the texts of shard 1, and the two could wait for each other.
TEST_F(ShardsTest, AWaitingTransactionUnlocksAllShardsAfterAnAbortAtItsHome) {
  node_.service().subsystems().routing->transactions.Add(lost_);  // so its lock lasts
  Lock(3, "a", lost_);
  EXPECT_EQ(client_.Run({"DBSIZE"}), "");
  const TransactionId waiting = Applied(2).shard.locks.at(0).holder;

  v1::ShardStep abort = StepOf(waiting);
  abort.set_abort(true);
  Step(1, abort);
  for (int i = 0; i < 30; ++i) Pass(100);

  EXPECT_FALSE(std::ranges::contains(Applied(2).shard.locks, waiting, &SlotLock::holder));
}

TEST_F(ShardsTest, WaitingForNewEntriesOfAStreamBeginsWithoutAReadIndex) {
  Pass(1000);  // until the node follows the events of its new shards
  groups_[2]->has_lease = false;
  groups_[2]->grants_at_once = false;

  EXPECT_EQ(client_.Run({"XREAD", "BLOCK", "0", "STREAMS", "a", "$"}), "");
  EXPECT_THAT(other_.Run({"XADD", "a", "7", "field", "value"}), HasSubstr("7-0"));

  EXPECT_THAT(client_.Received(), HasSubstr("7-0"));
}

TEST_F(ShardsTest, ALockedKeyDoesNotExpireEvenByWatch) {
  client_.Run({"SET", "a", "1", "PX", "10"});
  Lock(3, "a", lost_);
  Pass(20);

  groups_[2]->ApplyFromElsewhere(EncodedCommand({"WATCH", "a"}));

  EXPECT_EQ(Applied(3).KeyCount(), 1U);
}

class SmallNodeMoveTest : public ShardsTest {
 protected:
  static constexpr const char* kRetries = "slot_move_retries_total{node_id=1}";

  // Returns when the first keys in the slot of "a" have reached shard 2.
  void BeginCopy() {
    node_.memory->SetLimits(/*node_bytes=*/800'000, /*client_bytes=*/100'000);
    Change({.kind = ShardChange::Kind::kMoveSlots,
            .shard = GroupId(3),
            .to = GroupId(2),
            .slots = {SlotRange{SlotOf("a"), SlotOf("a")}}});
    for (int i = 0; i < 1000 && Applied(2).KeyCount() == 0; ++i) Pass(1);
    node_.metrics.values[kRetries] = 0;
  }
  // After the move. Its last attempt counts too, because there is no system group to report to.
  double Restarts() { return node_.metrics.values[kRetries] - 1; }
};

TEST_F(SmallNodeMoveTest, AMoveContinuesWhenItsChangedKeysExceedTheirShareOfMemory) {
  const auto set_keys = [&](const std::string& prefix) {
    for (int i = 0; i < 200; ++i) client_.Run({"SET", prefix + std::to_string(i), "v"});
  };
  set_keys("{a}");
  BeginCopy();

  set_keys("{a}" + std::string(1000, 'k'));
  FinishMove();

  EXPECT_EQ(Restarts(), 0);
  EXPECT_EQ(Applied(2).KeyCount(), 400U);
}

TEST_F(SmallNodeMoveTest, AMoveKeepsWhatAnInterruptedAttemptHasCopied) {
  for (int i = 0; i < 1000; ++i) client_.Run({"SET", "{a}" + std::to_string(i), "v"});
  BeginCopy();
  while (Applied(2).KeyCount() < 800) Pass(1);
  const LogIndex interrupted_at = Applied(2).index;

  v1::ShardStep abort = StepOf(Applied(2).shard.importing);
  abort.set_abort(true);
  Step(2, abort);
  client_.Run({"DEL", "{a}1", "{a}2", "{a}3"});
  FinishMove();

  EXPECT_EQ(Restarts(), 1);
  EXPECT_EQ(Applied(2).KeyCount(), 997U);
  EXPECT_LT(Applied(2).index.value() - interrupted_at.value(), 30U);  // all keys take 60 chunks
}

TEST_F(SmallNodeMoveTest, AMoveComparesTreesWhenTooManyPagesHaveChanged) {
  Words push(500, std::string(100, 'e'));
  push[0] = "RPUSH";
  push[1] = "{a}0";
  client_.Run(push);
  for (int i = 1; i < 200; ++i) client_.Run({"SET", "{a}" + std::to_string(i), "v"});
  BeginCopy();

  client_.Run({"LSET", "{a}0", "1", "before"});
  for (int i = 0; i < 10; ++i) {  // another slot of the source, and 245 pages each time
    client_.Pipeline({{"SETBIT", "d", "32000000", "1"}, {"DEL", "d"}});
  }
  client_.Run({"LSET", "{a}0", "400", "after"});
  const std::string elements = client_.Run({"LRANGE", "{a}0", "0", "-1"});
  ASSERT_TRUE(IsMoving());
  FinishMove();

  EXPECT_EQ(Restarts(), 0);
  EXPECT_EQ(client_.Run({"LRANGE", "{a}0", "0", "-1"}), elements);
  EXPECT_EQ(InconsistencyOf(node_.store.Contents(GroupId(2))), "");
}

TEST_F(ShardsTest, OneLargeWriteDoesNotFillTheLogWithGarbageSteps) {
  client_.Run({"EVAL",
               "for i = 1, 200 do redis.call('setrange', KEYS[1], 5000000, 'v') "
               "redis.call('del', KEYS[1]) end",
               "1", "b"});
  node_.group->applies_at_once = false;
  Pass(200);
  ASSERT_EQ(node_.group->proposals.size(), 1U);

  node_.group->machine->info()->written_weight += 64 << 20;  // 128 steps
  node_.group->ApplyAll();
  node_.loop.Run();

  EXPECT_EQ(node_.group->proposals.size(), 5U);
}

TEST_F(ShardsTest, ACopyOfSlotsEndsWhenDatabasesWereSwappedBeforeItsFirstPass) {
  SlotCopy copy(node_.store, GroupId(3), SlotSet::All(), SIZE_MAX);
  const DatabasePlaces before = Applied(3).places;

  client_.Run({"SWAPDB", "0", "1"});

  EXPECT_FALSE(copy.BeginPass(before));
}

TEST_F(ShardsTest, AMalformedStepChangesNothing) {
  Lock(2, "c", lost_);
  v1::ShardStep step = StepOf(lost_);
  step.mutable_finish()->add_roots()->set_row_key(std::string(kAppliedRowKey));

  Step(2, step);

  EXPECT_TRUE(Applied(2).shard.Holds(lost_));
}

TEST_F(ShardsTest, NoShardIsLockedForADbSizeWhileAnotherTakesNoWrites) {
  Lock(2, "c", lost_);  // so that the views are pinned again under locks
  groups_[2]->applies_at_once = false;
  EXPECT_EQ(client_.Run({"DBSIZE"}), "");

  EXPECT_EQ(other_.Run({"SET", "b", "1"}), "+OK\r\n");
  EXPECT_TRUE(Applied(1).shard.locks.empty());

  groups_[2]->applies_at_once = true;
  groups_[2]->ApplyAll();
  std::string reply;
  for (int i = 0; i < 1000 && reply.empty(); ++i) {
    Pass(10);
    reply = client_.Received();
  }
  EXPECT_EQ(reply, ":1\r\n");
}

}  // namespace
}  // namespace seshat
