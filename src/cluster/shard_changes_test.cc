// What the cluster decides about its shards, and all that is refused.
#include "seshat/cluster/shard_changes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "seshat/cluster/cluster_records.h"
#include "seshat/cluster/system_state_machine.h"

namespace seshat {
namespace {

// Nodes 1 and 2, of which 2 is leaving. Slots 0 to 99 are on their way to the new shard 2.
struct ShardChangesTest : testing::Test {
  using enum ShardChange::Kind;
  static constexpr GroupId kOld{1};
  static constexpr GroupId kNew{2};

  ShardChangesTest() {
    std::vector<ClusterMember> members(2);
    members[0].id = NodeId(1);
    members[1].id = NodeId(2);
    members[1].is_leaving = true;
    state = InitialClusterState("cluster", members, {});
    state.feature_level = kFeatureLevelMin;
    slots.Add(SlotRange{Slot(0), Slot(99)});
    EXPECT_EQ(ChangeShards(Split(), state).integer, 2);
  }

  ShardChange Split() const {
    return {
        .kind = kSplit, .shard = kOld, .slots = slots, .replicas = {NodeId(1)}, .reason = "big"};
  }
  void Finish() { ChangeShards({.kind = kFinishMove, .move = state.moves.at(0).id}, state); }
  void ExpectRefusal(const ShardChange& change, std::string_view why) {
    const ClusterState before = state;
    EXPECT_THAT(ChangeShards(change, state).text, testing::HasSubstr(std::string(why)));
    EXPECT_EQ(state, before);
  }

  ClusterState state;
  SlotSet slots;
};

TEST_F(ShardChangesTest, TheFirstSplitOfOldDataSetsLevel2) {
  EXPECT_EQ(state.feature_level, kFeatureLevelShards);
}

TEST_F(ShardChangesTest, ACanceledMoveEndsWhenItsSourceConfirms) {
  const std::uint64_t move = state.moves.at(0).id;
  ExpectRefusal({.kind = kCancelMove, .move = move}, "feature level 4");
  state.feature_level = kFeatureLevelResilient;

  ChangeShards({.kind = kCancelMove, .move = move}, state);
  EXPECT_FALSE(state.Wants(state.moves.at(0)));
  ChangeShards({.kind = kDropMove, .move = move}, state);

  EXPECT_TRUE(state.moves.empty());
  EXPECT_EQ(state.FindShard(kOld)->canceled_move, move);
  EXPECT_EQ(state.FindShard(kOld)->slots, SlotSet::All());
}

TEST_F(ShardChangesTest, AHandOverThatCameFirstIsNotCanceled) {
  state.feature_level = kFeatureLevelResilient;

  for (const auto kind : {kCancelMove, kHandOver, kCancelMove, kDropMove}) {
    ChangeShards({.kind = kind, .move = state.moves.at(0).id}, state);
  }

  EXPECT_TRUE(state.Wants(state.moves.at(0)));
  EXPECT_EQ(state.FindShard(kOld)->canceled_move, 0);
}

TEST_F(ShardChangesTest, AClockCorrectionTakesTheLowestOffsetAndIgnoresUntimelyReports) {
  state.feature_level = kFeatureLevelResilient;
  ChangeShards({.kind = kCorrectClocks}, state);
  const std::uint64_t number = state.correction.number;
  const auto measure = [&](GroupId shard, std::uint64_t correction, std::int64_t ms) {
    ChangeShards(
        {.kind = kClockMeasured, .shard = shard, .correction = correction, .offset_ms = ms}, state);
  };

  measure(kNew, number - 1, -9);
  measure(kOld, number, -9);
  measure(kNew, number, -8);
  measure(kNew, number, -9);
  measure(kOld, number, 3);
  ChangeShards({.kind = kClockCorrected, .shard = kOld, .correction = number}, state);

  ClusterState stored;
  ASSERT_TRUE(DecodeShardMapRow(EncodeShardMapRow(state), stored));
  EXPECT_EQ(stored.correction, (ClockCorrection{number, -5, true, {kNew}}));
}

TEST_F(ShardChangesTest, SlotsChangeTheirShardAtTheHandOver) {
  EXPECT_TRUE(state.FindShard(kNew)->slots.empty());

  ChangeShards({.kind = kHandOver, .move = state.moves.at(0).id}, state);

  EXPECT_EQ(state.FindShard(kNew)->slots, slots);
  EXPECT_EQ(state.FindShard(kOld)->slots, SlotSet::All().Without(slots));
  EXPECT_TRUE(state.moves.at(0).is_handed_over);
}

TEST_F(ShardChangesTest, AtLevel3AShardStartsWithItsLastPreload) {
  constexpr GroupId kThird{3};
  Finish();
  state.feature_level = kFeatureLevelBounded;
  ASSERT_EQ(
      ChangeShards({.kind = kSplit, .shard = kNew, .slots = slots, .replicas = {NodeId(1)}}, state)
          .integer,
      3);
  const std::uint64_t move = state.moves.at(0).id;
  EXPECT_EQ(ChangeShards({.kind = kBeginPreload, .move = move}, state).integer, 1);
  EXPECT_EQ(ChangeShards({.kind = kBeginPreload, .move = move}, state).integer, 2);

  EXPECT_EQ(ChangeShards({.kind = kFound, .move = move, .preload = 1}, state).integer, 0);
  EXPECT_EQ(state.FindShard(kThird), nullptr);
  EXPECT_FALSE(state.HasEnded(kThird));
  ExpectRefusal({.kind = kHandOver, .move = move}, "no shard 3");
  ClusterState stored = state;
  ASSERT_TRUE(DecodeShardMapRow(EncodeShardMapRow(state), stored));
  EXPECT_EQ(stored, state);

  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(ChangeShards({.kind = kFound, .move = move, .preload = 2}, state).integer, 1);
  }
  EXPECT_EQ(state.shards.size(), 3U);
  EXPECT_EQ(state.FindShard(kThird)->replicas, std::vector{NodeId(1)});
  ExpectRefusal({.kind = kBeginPreload, .move = move}, "has started");
}

TEST_F(ShardChangesTest, ALateReportDoesNotAdvanceTheNextMove) {
  const std::uint64_t first = state.moves.at(0).id;
  Finish();
  ChangeShards({.kind = kMoveSlots, .shard = kNew, .to = kOld, .slots = slots}, state);
  const ClusterState before = state;

  EXPECT_EQ(ChangeShards({.kind = kFinishMove, .move = first}, state).text, "OK");

  EXPECT_EQ(state, before);
}

TEST_F(ShardChangesTest, AMergedShardEndsAndItsIdIsNotUsedAgain) {
  Finish();
  ChangeShards({.kind = kMoveSlots, .shard = kNew, .to = kOld, .slots = slots}, state);
  Finish();

  ChangeShards({.kind = kRemove, .shard = kNew}, state);

  EXPECT_TRUE(state.HasEnded(kNew));
  EXPECT_EQ(ChangeShards(Split(), state).integer, 3);
}

TEST_F(ShardChangesTest, ARefusalSaysWhyAndChangesNothing) {
  ExpectRefusal(Split(), "TRYAGAIN ");
  ExpectRefusal({.kind = kRemove, .shard = kNew}, "TRYAGAIN ");
  Finish();
  ExpectRefusal(Split(), "one or more of shard 1");
  ExpectRefusal({.kind = kRemove, .shard = kNew}, "without slots");
  ExpectRefusal({.kind = kMoveSlots, .shard = kNew, .to = kNew, .slots = slots}, "another shard");
  ExpectRefusal({.kind = kMoveSlots, .shard = kNew, .to = GroupId(9), .slots = slots},
                "no shard 9");
  ExpectRefusal({.kind = kMoveReplicas, .shard = kOld, .replicas = {NodeId(1)}}, "on every node");
  ExpectRefusal({.kind = kMoveReplicas, .shard = kNew}, "1 to 7");
  ExpectRefusal({.kind = kMoveReplicas, .shard = kNew, .replicas = {NodeId(1), NodeId(1)}},
                "different");
  ExpectRefusal({.kind = kMoveReplicas, .shard = kNew, .replicas = {NodeId(2)}}, "leaving");
  ExpectRefusal({.kind = kMoveReplicas, .shard = kNew, .replicas = {NodeId(3)}}, "not a member");
}

TEST_F(ShardChangesTest, TheRowKeepsShardsAndMoves) {
  state.shards[1].learners = {NodeId(2)};
  ClusterState read;

  ASSERT_TRUE(DecodeShardMapRow(EncodeShardMapRow(state), read));

  EXPECT_EQ(read.shards, state.shards);
  EXPECT_EQ(read.moves, state.moves);
  EXPECT_EQ(read.last_group, kNew);
}

}  // namespace
}  // namespace seshat
