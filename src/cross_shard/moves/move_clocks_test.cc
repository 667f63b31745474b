// Moves of slots between shards whose clocks differ.
#include <gtest/gtest.h>

#include "shards_fixture.h"

namespace seshat {
namespace {

// The key "d" moves from shard 3 to shard 1.
class MoveClocksTest : public ShardsTest {
 protected:
  MoveClocksTest() { client_.Run({"SET", "d", "v"}); }

  TestGroup& source() { return *groups_[2]; }
  TestGroup& target() { return *groups_[0]; }

  // The fixture finishes a move before its source is purged.
  void LeaveForeignKeyWithTtl() {
    client_.Run({"SET", "a", "v", "PX", "1000"});
    MoveKey("a", 3, 2);
    ASSERT_TRUE(Applied(3).HasForeignKeys());
  }

  void ExpectMoveToFinish() {
    MoveKey("d", 3, 1);
    EXPECT_EQ(Applied(1).KeyCount(), 1U);
    EXPECT_EQ(client_.Run({"GET", "d"}), "$1\r\nv\r\n");
  }
};

TEST_F(MoveClocksTest, AMoveWaitsWhileItWouldShortenATtl) {
  client_.Run({"EXPIRE", "d", "100"});
  target().clock_offset_ms = 501;

  Change({.kind = ShardChange::Kind::kMoveSlots,
          .shard = GroupId(3),
          .to = GroupId(1),
          .slots = {SlotRange{SlotOf("d"), SlotOf("d")}}});
  Pass(2000);
  EXPECT_TRUE(IsMoving());

  source().clock_offset_ms = 1;
  FinishMove();
}

TEST_F(MoveClocksTest, AForeignKeyDoesNotDelayAMoveToAShardThatIsAhead) {
  LeaveForeignKeyWithTtl();
  target().clock_offset_ms = 2000;

  ExpectMoveToFinish();
}

TEST_F(MoveClocksTest, ADueForeignKeyDoesNotDelayAMoveToAShardThatIsBehind) {
  LeaveForeignKeyWithTtl();
  source().clock_offset_ms = 2000;

  ExpectMoveToFinish();
}

TEST_F(MoveClocksTest, AnAbandonedImportIntoTheSourceDoesNotBlockAMove) {
  LeaveForeignKeyWithTtl();
  const TransactionId abandoned{NodeId(1), 99, 1, GroupId(3)};
  v1::ShardStep step = StepOf(abandoned);
  step.set_begin_import(Applied(3).shard.last_move + 1);
  Step(3, step);
  ASSERT_EQ(Applied(3).shard.importing, abandoned);
  target().clock_offset_ms = 2000;

  ExpectMoveToFinish();
}

}  // namespace
}  // namespace seshat
