// Bundles: what they take, and how parked keys meet all other commands.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <initializer_list>

#include "seshat/base/wire_format.h"
#include "shards_fixture.h"
#include "test_shard.h"

namespace seshat {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

class BundlesTest : public ShardsTest {
 protected:
  // A bundle of an earlier start of this node. It has one unit.
  TransactionId Park(const std::vector<Words>& commands) {
    const TransactionId id{NodeId(1), 99, next_number_ += 2, kFirstDataGroup};
    parked_at_ = groups_[0]->CurrentStamp();
    const auto table = node_.service().subsystems().routing->router.Table();
    Unit unit;
    for (const Words& command : commands) {
      EXPECT_TRUE(
          unit.Add(EncodedCommand(command), [&](Slot slot) { return table->ShardOf(slot); }, {}));
    }
    for (const Unit::Share& share : unit.shares()) {
      v1::ShardStep step = StepOf(id);
      AppendVarint(*step.mutable_park(), 0);
      AppendWithLength(*step.mutable_park(), share.pieces);
      Step(share.shard.value(), step);
    }
    return id;
  }
  void Order(const TransactionId& id) {
    v1::ShardStep step = StepOf(id);
    for (const std::uint64_t shard : {1U, 2U, 3U}) {
      if (Applied(shard).shard.PartOf(id) != nullptr) step.mutable_order()->add_shards(shard);
    }
    step.mutable_order()->set_time_ms(parked_at_.value);
    Step(1, step);
  }
  void RunIn(std::uint64_t shard, const TransactionId& id) {
    v1::ShardStep step = StepOf(id);
    step.set_run(true);
    const AppliedState home = Applied(1);
    AddOrders(step, home.shard.orders, GroupId(shard));
    Step(shard, step);
    node_.loop.Run();
  }
  void CorrectClock(std::uint64_t shard, std::int64_t offset_ms) {
    v1::ShardStep step;
    step.mutable_correct_clock()->set_number(1);
    step.mutable_correct_clock()->set_offset_ms(offset_ms);
    Step(shard, step);
  }
  // Parts and open orders.
  std::size_t Leftovers() {
    return Applied(1).shard.orders.size() + Applied(1).shard.parts.size() +
           Applied(2).shard.parts.size() + Applied(3).shard.parts.size();
  }
  void AwaitUpkeep() {
    for (int i = 0; i < 100 && Leftovers() > 0; ++i) Pass(50);
    ASSERT_EQ(Leftovers(), 0U);
  }
  std::uint64_t Orders() { return Applied(1).shard.order_count; }

  // Shard 1 forgets the session of Park. Its clock counts only short gaps in full.
  void OutlastSession() {
    for (int i = 0; i < 1300; ++i) {
      groups_[0]->clock_offset_ms += 1000;
      other_.Run({"SET", "b", "1"});
    }
  }

  std::uint64_t next_number_ = 0;
  UnixMillis parked_at_;
};

TEST_F(BundlesTest, APipelineAcrossShardsTakesOneOrderAndKeepsItsSequence) {
  EXPECT_EQ(client_.Pipeline({{"SET", "a", "1"},
                              {"INCR", "c"},
                              {"GET", "a"},
                              {"INCR", "a"},
                              {"LPUSH", "a", "x"},
                              {"MGET", "c", "b", "a"},
                              {"DEL", "a", "b", "c", "a"}}),
            "+OK\r\n:1\r\n$1\r\n1\r\n:2\r\n"
            "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
            "*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n2\r\n:2\r\n");

  EXPECT_EQ(Orders(), 1U);
  Pass(100);
  EXPECT_EQ(Leftovers(), 0U);
}

TEST_F(BundlesTest, BlindWritesAreAnsweredWhenOrderedAndRunWithTheNextBundle) {
  groups_[0]->applies_at_once = false;
  client_.Run({"MSET", "a", "1", "c", "1"});
  other_.Pipeline({{"SET", "a", "2", "EX", "9"}, {"SETEX", "c", "9", "2"}, {"SET", "a", "3"}});
  groups_[2]->applies_at_once = false;

  groups_[0]->ApplyAll();
  Pass(1);

  EXPECT_EQ(client_.Received(), "+OK\r\n");
  EXPECT_EQ(groups_[2]->proposals.size(), 1U);
  EXPECT_EQ(client_.Run({"SCAN", "0"}), "");
  for (const auto& group : groups_) group->applies_at_once = true;
  groups_[2]->ApplyAll();
  AwaitUpkeep();
  EXPECT_THAT(client_.Received(), HasSubstr("\r\na\r\n"));
  EXPECT_EQ(client_.Run({"MGET", "a", "c"}), "*2\r\n$1\r\n3\r\n$1\r\n2\r\n");
}

TEST_F(BundlesTest, AWriteOfSeveralSlotsInOneShardJoinsOnlyLargeBundles) {
  const Words in_one_shard = {"MSET", "a", "1", "d", "1"};
  const auto joins = [&](std::size_t other_clients, const Words& command) {
    groups_[1]->applies_at_once = false;
    std::deque<TestClient> clients;
    other_.Run({"MSET", "b", "1", "c", "1"});  // the others gather behind it
    for (std::size_t i = 0; i < other_clients; ++i) {
      clients.emplace_back(node_).Run({"MSET", "b", "1", "c", "1"});
    }
    groups_[1]->ApplyAll();
    Pass(1);
    const bool has_waited = client_.Run(command).empty();
    groups_[1]->applies_at_once = true;
    groups_[1]->ApplyAll();
    AwaitUpkeep();
    EXPECT_EQ(client_.Received(), has_waited ? "+OK\r\n" : "");
    other_.Received();
    return has_waited;
  };

  EXPECT_TRUE(joins(20, in_one_shard));
  EXPECT_FALSE(joins(2, in_one_shard));
  EXPECT_FALSE(joins(20, {"MSET", "a", "1", "{a}2", "1"}));
  EXPECT_EQ(client_.Run({"GET", "d"}), "$1\r\n1\r\n");
}

TEST_F(BundlesTest, AWriteThatMayFailIsNotBlind) {
  EXPECT_EQ(client_.Pipeline({{"SET", "a", "1"}, {"SET", "c", "1", "EX", "0"}, {"SET", "b", "1"}}),
            "+OK\r\n-ERR invalid expire time in 'set' command\r\n+OK\r\n");
}

TEST_F(BundlesTest, ATransactionIsSplitByKey) {
  EXPECT_THAT(client_.Pipeline({{"MULTI"},
                                {"MSET", "a", "1", "c", "2"},
                                {"INCR", "c"},
                                {"EXISTS", "a", "b", "c"},
                                {"EXEC"}}),
              testing::EndsWith("*3\r\n+OK\r\n:3\r\n:2\r\n"));

  EXPECT_EQ(Orders(), 1U);
}

TEST_F(BundlesTest, WhatCouldFailInOneShardAloneFailsInAll) {
  const std::string long_key = "{c}" + std::string(kDefaultKeyBytesMax, 'k');

  EXPECT_THAT(client_.Run({"MSET", "a", "1", long_key, "2"}), StartsWith("-ERR key of"));
  EXPECT_THAT(client_.Run({"MSET", "a", "1", "c", "2", "b"}), StartsWith("-ERR wrong number"));

  EXPECT_EQ(client_.Run({"EXISTS", "a"}), ":0\r\n");
}

TEST_F(BundlesTest, AReadThatDoesNotFitItsRoomLeavesTheBundleAndIsAnsweredWhole) {
  const std::string value(40'000, 'v');
  client_.Run({"SET", "a", value});

  EXPECT_EQ(client_.Pipeline({{"INCR", "c"}, {"INCR", "b"}, {"GET", "a"}, {"INCR", "c"}}),
            ":1\r\n:1\r\n$40000\r\n" + value + "\r\n:2\r\n");
  AwaitUpkeep();
}

TEST_F(BundlesTest, AReadNeedsRoomForWhatItsOwnUnitWrites) {
  std::vector<Words> commands = {{"MULTI"}, {"INCR", "b"}};
  commands.resize(66, {"APPEND", "a", std::string(16'000, 'v')});
  commands.resize(136, {"GET", "a"});
  commands.push_back({"EXEC"});

  EXPECT_THAT(client_.Pipeline(commands), testing::EndsWith("; not applied\r\n"));
  EXPECT_EQ(client_.Run({"EXISTS", "a", "b"}), ":0\r\n");

  const TransactionId id = Park({{"SETRANGE", "a", "9999999", "v"}, {"GET", "a"}});
  EXPECT_TRUE(Applied(3).shard.PartOf(id)->keys.empty());
}

TEST_F(BundlesTest, AUnitMayUseTheKeyOfItsLargeWriteAgain) {
  EXPECT_EQ(client_.Pipeline({{"INCR", "b"},
                              {"SET", "a", std::string(20'000, 'v')},
                              {"EXPIRE", "a", "100"},
                              {"STRLEN", "a"}}),
            ":1\r\n+OK\r\n:1\r\n:20000\r\n");
  EXPECT_EQ(Orders(), 1U);
}

TEST_F(BundlesTest, AShardMeasuresOnlySoManyReadsOfAPart) {
  client_.Run({"SET", "a", std::string(20'000, 'v')});
  const auto is_accepted = [&](std::size_t reads) {
    const TransactionId id = Park(std::vector<Words>(reads, {"GET", "a"}));
    return !Applied(3).shard.PartOf(id)->keys.empty();
  };

  EXPECT_TRUE(is_accepted(100));
  EXPECT_FALSE(is_accepted(1000));
}

TEST_F(BundlesTest, AHugeCommandGoesDirectlyToTheCoordinator) {
  const std::string value(3 << 20, 'v');

  EXPECT_EQ(client_.Run({"MSET", "a", value, "b", value}), "+OK\r\n");
  EXPECT_EQ(Orders(), 0U);
}

TEST_F(BundlesTest, AWriteOfAParkedKeyFollowsTheOrderedPart) {
  const TransactionId id = Park({{"SET", "a", "10"}, {"SET", "c", "10"}});
  Order(id);
  RunIn(2, id);

  EXPECT_EQ(client_.Run({"GET", "c"}), "$2\r\n10\r\n");
  EXPECT_EQ(client_.Run({"INCR", "a"}), ":11\r\n");
}

TEST_F(BundlesTest, AScriptRunsOrderedPartsFirstAndOvertakesTheOthers) {
  Order(Park({{"SET", "a", "10"}, {"SET", "c", "10"}}));
  const TransactionId later = Park({{"APPEND", "a", "x"}});

  EXPECT_EQ(client_.Run({"EVAL", "return redis.call('incr', KEYS[1])", "1", "a"}), ":11\r\n");

  Order(later);
  RunIn(3, later);
  EXPECT_EQ(client_.Run({"GET", "a"}), "$3\r\n11x\r\n");
}

TEST_F(BundlesTest, ABatchIsRepeatedIfABundleWasOrderedBeforeItsDecision) {
  const TransactionId id = Park({{"SET", "a", "10"}, {"SET", "b", "10"}});
  groups_[2]->applies_at_once = false;
  client_.Run({"RENAME", "a", "c"});
  Order(id);

  groups_[2]->applies_at_once = true;
  groups_[2]->ApplyAll();
  AwaitUpkeep();

  EXPECT_EQ(client_.Received(), "+OK\r\n");
  EXPECT_EQ(client_.Run({"MGET", "a", "c"}), "*2\r\n$-1\r\n$2\r\n10\r\n");
}

TEST_F(BundlesTest, AReadOfOneKeyWaitsOnlyForThePartsThatItMetFirst) {
  const TransactionId first = Park({{"SET", "a", "1"}});
  EXPECT_EQ(client_.Run({"GET", "a"}), "");
  EXPECT_EQ(other_.Run({"GET", "{a}other"}), "$-1\r\n");
  Park({{"SET", "a", "2"}});

  Order(first);
  RunIn(3, first);

  EXPECT_EQ(client_.Received(), "$1\r\n1\r\n");
}

TEST_F(BundlesTest, ReadsOfSeveralKeysSeeAnOrderedPartThatHasNotRun) {
  const TransactionId id = Park({{"MSET", "a", "1", "c", "1"}});
  Order(id);
  RunIn(2, id);

  EXPECT_EQ(client_.Run({"MGET", "a", "{a}other"}), "*2\r\n$1\r\n1\r\n$-1\r\n");

  Order(Park({{"MSET", "{a}new", "1", "{c}new", "1"}}));
  std::string size = client_.Run({"DBSIZE"});
  AwaitUpkeep();
  EXPECT_EQ(size + client_.Received(), ":4\r\n");
}

TEST_F(BundlesTest, UpkeepRunsWhatIsOrderedAndAbortsTheRestForGood) {
  Order(Park({{"MSET", "a", "1", "c", "1"}}));
  const TransactionId unordered = Park({{"MSET", "a", "2", "c", "2"}});

  AwaitUpkeep();
  Order(unordered);

  EXPECT_EQ(Orders(), 1U);
  EXPECT_EQ(client_.Run({"MGET", "a", "c"}), "*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
}

TEST_F(BundlesTest, DecisionsOutlastTheSessionOfTheirNode) {
  const TransactionId ordered = Park({{"MSET", "a", "1", "c", "1"}});
  Order(ordered);
  RunIn(2, ordered);
  const TransactionId aborted = Park({{"MSET", "{a}2", "2", "{c}2", "2"}});
  v1::ShardStep resolve = StepOf(aborted);
  resolve.set_resolve(true);
  Step(1, resolve);

  OutlastSession();
  Order(aborted);
  AwaitUpkeep();

  EXPECT_EQ(client_.Run({"MGET", "a", "{a}2"}), "*2\r\n$1\r\n1\r\n$-1\r\n");
}

TEST_F(BundlesTest, AParkedKeyDoesNotExpireBeforeItsPartHasRun) {
  client_.Run({"SET", "a", "1", "PX", "100"});
  const TransactionId id = Park({{"PERSIST", "a"}});
  Order(id);

  Pass(300);
  RunIn(3, id);

  EXPECT_EQ(client_.Run({"GET", "a"}), "$1\r\n1\r\n");
}

TEST_F(BundlesTest, AnOrderedPartRunsBeforeItsShardChangesItsOffset) {
  const TransactionId id = Park({{"SET", "c", "1", "PX", "60000"}, {"SET", "a", "1"}});
  Order(id);

  CorrectClock(3, -5);
  EXPECT_EQ(Applied(3).clock_offset_ms, 0);
  AwaitUpkeep();
  for (int i = 0; i < 100 && Applied(3).clock_shift; ++i) Pass(50);

  EXPECT_EQ(Applied(3).clock_offset_ms, -5);
  EXPECT_EQ(client_.Run({"GET", "a"}), "$1\r\n1\r\n");
}

TEST_F(BundlesTest, NoneIsOrderedWhileShardsHaveHadDifferentClockCorrections) {
  for (const std::uint64_t shard : {1U, 2U}) {
    CorrectClock(shard, -5);
    EXPECT_EQ(client_.Run({"MSET", "c", "1", "a", "1"}), "+OK\r\n");
    EXPECT_EQ(Orders(), 0U);
  }

  CorrectClock(3, -5);
  EXPECT_EQ(client_.Run({"MSET", "c", "2", "a", "2"}), "+OK\r\n");

  EXPECT_EQ(Orders(), 1U);
}

TEST_F(BundlesTest, AClientBlockedOnOneKeyIsServedAlthoughFurtherPartsAreParked) {
  client_.Run({"BLPOP", "a", "0"});
  Pass(500);
  const TransactionId id = Park({{"RPUSH", "a", "job"}});
  Park({{"DEL", "a"}});

  Order(id);
  RunIn(3, id);

  EXPECT_THAT(client_.Received(), HasSubstr("job"));
}

TEST_F(BundlesTest, AClientBlockedOnSeveralKeysGetsTheElementBeforeALaterCommandDoes) {
  other_.Run({"BLMOVE", "a", "{a}busy", "LEFT", "LEFT", "0"});
  Pass(500);

  client_.Pipeline({{"RPUSH", "a", "job"}, {"SET", "c", "1"}, {"SET", "b", "1"}});

  EXPECT_EQ(other_.Received(), "$3\r\njob\r\n");
  EXPECT_EQ(Orders(), 0U);
}

TEST_F(BundlesTest, ALargeRunPausesAndHidesItsKeysMeanwhile) {
  std::vector<Words> writes;
  for (int i = 0; i < 6; ++i) {
    writes.push_back({"SET", "{a}" + std::to_string(i), std::string(4 << 20, 'v')});
  }
  const TransactionId id = Park(writes);
  Order(id);

  RunIn(3, id);
  const AppliedState paused = Applied(3);
  ASSERT_NE(paused.shard.PartOf(id), nullptr);
  EXPECT_GT(paused.shard.PartOf(id)->pieces_run, 0U);
  EXPECT_EQ(client_.Run({"STRLEN", "{a}0"}), "");

  AwaitUpkeep();
  EXPECT_EQ(client_.Received(), ":4194304\r\n");
  EXPECT_EQ(client_.Run({"DBSIZE"}), ":6\r\n");
}

TEST_F(BundlesTest, SlotsMoveOnlyWhenTheirPartsHaveRun) {
  Order(Park({{"MSET", "a", "1", "c", "1"}}));

  MoveKey("a", 3, 2);

  EXPECT_EQ(client_.Run({"GET", "a"}), "$1\r\n1\r\n");
}

TEST_F(BundlesTest, ASilentShardDelaysOnlyTheUnitsThatNeedIt) {
  groups_[2]->applies_at_once = false;
  groups_[2]->has_lease = groups_[2]->grants_at_once = false;
  client_.Run({"MSET", "a", "1", "c", "1"});
  other_.Run({"MSET", "b", "2", "c", "2"});

  for (int step = 0; step < 2; ++step) Pass(350);  // a bundle, and then a batch

  EXPECT_EQ(other_.Received(), "+OK\r\n");
  EXPECT_EQ(client_.Received(), "");
}

}  // namespace
}  // namespace seshat
