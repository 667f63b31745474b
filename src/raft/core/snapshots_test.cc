// The log's beginning: what may be cut off, and how a follower gets on that needs what was.
#include <gtest/gtest.h>

#include <algorithm>

#include "core_harness.h"

namespace seshat {
namespace {

bool IsOffer(const Message& message) {
  return message.type == MessageType::kSnapshotRequest;
}

bool IsAppendToThree(const Message& message) {
  return message.type == MessageType::kAppendRequest && message.to == NodeId(3);
}

class SnapshotsTest : public testing::Test {
 protected:
  SnapshotsTest() { group.Elect(1); }

  void Write(int count) {
    for (int i = 0; i < count; ++i) {
      group.Propose(1, "w" + std::to_string(++written_));
      group.Settle();
    }
  }
  LogIndex FirstIndex(std::uint64_t id) { return group.core(id).GetStatus().first_index; }
  FollowerStatus::State StateOf(std::uint64_t follower) {
    const CoreStatus status = group.core(1).GetStatus();
    return std::ranges::find(status.followers, NodeId(follower), &FollowerStatus::id)->state;
  }
  Message AppendToThree(std::uint64_t previous, std::vector<Entry> entries) {
    Message append;
    append.type = MessageType::kAppendRequest;
    append.from = NodeId(1);
    append.to = NodeId(3);
    append.term = group.core(1).term();
    append.log_index = LogIndex(previous);
    append.log_term = Term(1);
    append.entries = std::move(entries);
    return append;
  }

  CoreHarness group{3};
  int written_ = 0;
};

TEST_F(SnapshotsTest, ACompactedLogBeginsAfterItsSnapshotAndGoesOn) {
  Write(5);

  group.Compact(1);

  EXPECT_EQ(FirstIndex(1), LogIndex(7));
  EXPECT_TRUE(group.node(1).disk.entries.empty());
  Write(2);
  group.AdvanceMs(200);
  EXPECT_EQ(group.Applied(3).size(), 7u);
}

TEST_F(SnapshotsTest, ALogIsCutNoFurtherThanTheCoreKnowsToBeApplied) {
  Write(5);
  group.LoseIf([](const Message& m) { return m.type == MessageType::kAppendResponse; });
  Write(2);
  ASSERT_EQ(group.node(1).applied, LogIndex(6));

  group.core(1).Compact(LogIndex(8), true);
  group.Pump(1);

  EXPECT_EQ(FirstIndex(1), LogIndex(7));
}

TEST_F(SnapshotsTest, ARestartFindsTheCompactedLogAgain) {
  Write(5);
  group.Compact(1);
  Write(2);

  group.Restart(1);
  group.AdvanceMs(3000);

  EXPECT_EQ(FirstIndex(1), LogIndex(7));
  ASSERT_EQ(group.Leaders().size(), 1u);
  EXPECT_EQ(group.Applied(1).size(), 7u);
}

TEST_F(SnapshotsTest, AFollowerThatNeedsMoreThanTheLogGetsTheSnapshot) {
  group.Isolate(3);
  Write(5);
  group.Compact(1);
  Write(2);
  group.LoseNothing();

  group.AdvanceMs(500);

  EXPECT_EQ(group.Applied(3).size(), 7u);
  EXPECT_EQ(group.node(3).disk.snapshot.index, LogIndex(6));
  EXPECT_EQ(StateOf(3), FollowerStatus::State::kReplicate);
  Write(1);
  group.AdvanceMs(200);
  EXPECT_EQ(group.Applied(3).size(), 8u);
}

TEST_F(SnapshotsTest, WithoutASnapshotTheFollowerWaitsAndTheLeaderSaysSo) {
  group.Isolate(3);
  Write(5);
  group.core(1).Compact(group.node(1).applied, true);
  group.Pump(1);
  group.LoseNothing();
  Write(1);
  EXPECT_EQ(StateOf(3), FollowerStatus::State::kSnapshot);
  EXPECT_TRUE(group.core(1).GetStatus().needs_snapshot);
  group.sent().clear();
  group.Freeze(std::chrono::milliseconds(100));
  group.Tick(1);
  group.Settle();
  EXPECT_TRUE(std::ranges::none_of(group.sent(), IsAppendToThree)) << "heartbeats only";

  group.Compact(1);
  group.AdvanceMs(500);

  EXPECT_FALSE(group.core(1).GetStatus().needs_snapshot);
  EXPECT_EQ(group.Applied(3).size(), 6u);
}

// The leader has its whole log, which counts as long.
class NewMemberTest : public SnapshotsTest {
 protected:
  NewMemberTest() {
    Write(5);
    group.core(1).SetLogSize(1 << 30, 1 << 29);
    group.AddNode(4);
  }

  void Keep(LogIndex index) { group.core(1).OnSnapshotKept(*group.core(1).DescribeAt(index)); }
  void Join() {
    Configuration next = CoreHarness::Voters(3);
    next.learners = {NodeId(4)};
    ASSERT_TRUE(group.ChangeMembers(1, next));
    group.Settle();
  }
  // Unlike AdvanceMs, it takes no snapshot.
  void PassMs(int ms) {
    for (; ms > 0; ms -= 100) {
      group.Freeze(std::chrono::milliseconds(100));
      group.Tick(1);
      group.Settle();
    }
  }
};

TEST_F(NewMemberTest, GetsANewSnapshotInsteadOfALongLog) {
  Keep(LogIndex(3));
  Join();
  PassMs(300);
  EXPECT_TRUE(group.core(1).GetStatus().needs_snapshot);

  Keep(LogIndex(7));
  PassMs(300);

  EXPECT_EQ(group.node(4).disk.snapshot.index, LogIndex(7));
  EXPECT_EQ(StateOf(4), FollowerStatus::State::kReplicate);
}

TEST_F(NewMemberTest, GetsTheKeptSnapshotIfLittleFollowsIt) {
  Keep(LogIndex(3));
  group.core(1).SetLogSize(1 << 30, 100);

  Join();
  PassMs(300);

  EXPECT_EQ(group.node(4).disk.snapshot.index, LogIndex(3));
  EXPECT_EQ(group.Applied(4).size(), 5u);
}

TEST_F(NewMemberTest, GetsAnOldSnapshotIfNoneCanBeTaken) {
  Keep(LogIndex(3));
  group.core(1).Compact(LogIndex(3), true);

  Join();
  PassMs(11'000);

  EXPECT_EQ(group.node(4).disk.snapshot.index, LogIndex(3));
  EXPECT_EQ(group.Applied(4).size(), 5u);
}

TEST_F(NewMemberTest, GetsTheWholeLogIfNoSnapshotCanBeTaken) {
  Join();
  PassMs(11'000);

  EXPECT_EQ(group.node(4).installs, 0u);
  EXPECT_EQ(group.Applied(4).size(), 5u);
  EXPECT_FALSE(group.core(1).GetStatus().needs_snapshot);
}

TEST_F(SnapshotsTest, AnOfferThatIsLostIsRepeated) {
  group.Isolate(3);
  Write(5);
  group.Compact(1);
  group.LoseIf(IsOffer);
  group.AdvanceMs(500);
  EXPECT_TRUE(group.Applied(3).empty());

  group.LoseNothing();
  group.AdvanceMs(300);

  EXPECT_EQ(group.Applied(3).size(), 5u);
}

TEST_F(SnapshotsTest, WhatIsBeingSentIsNotCutOffBehindTheFollowersBack) {
  group.Isolate(3);
  Write(5);
  group.Compact(1);
  group.node(3).ignores_offers = true;
  group.LoseNothing();
  group.AdvanceMs(300);
  ASSERT_EQ(StateOf(3), FollowerStatus::State::kSnapshot);
  Write(5);

  group.core(1).Compact(group.node(1).applied, false);
  group.Pump(1);
  EXPECT_EQ(FirstIndex(1), LogIndex(7)) << "a follower at work on snapshot 6 needs 7 next";
  group.core(1).Compact(group.node(1).applied, true);
  group.Pump(1);

  EXPECT_EQ(FirstIndex(1), LogIndex(12)) << "but no follower fills the leader's disk";
}

TEST_F(SnapshotsTest, WhatComesAfterASnapshotIsNotCutOffBeforeTheFollowerHasIt) {
  group.Isolate(3);
  Write(5);
  group.Compact(1);
  Write(5);
  const auto has_taken = [this] { return group.node(3).disk.snapshot.index == LogIndex(6); };
  group.LoseIf([&](const Message& m) { return has_taken() && IsAppendToThree(m); });
  group.AdvanceMs(500);
  ASSERT_TRUE(has_taken());
  ASSERT_EQ(StateOf(3), FollowerStatus::State::kReplicate);

  group.core(1).Compact(group.node(1).applied, false);
  group.Pump(1);
  EXPECT_EQ(FirstIndex(1), LogIndex(7)) << "else it would need one snapshot after the other";
  group.LoseNothing();
  group.AdvanceMs(500);
  ASSERT_EQ(group.Applied(3).size(), 10u);
  group.core(1).Compact(group.node(1).applied, false);
  group.Pump(1);

  EXPECT_EQ(FirstIndex(1), LogIndex(12)) << "it has caught up";
}

TEST_F(SnapshotsTest, ASnapshotIsAcknowledgedOnlyOnceItIsDurable) {
  group.Isolate(3);
  Write(5);
  group.Compact(1);
  group.LoseNothing();
  group.HoldDisk(3);
  group.AdvanceMs(500);
  EXPECT_EQ(StateOf(3), FollowerStatus::State::kSnapshot);
  EXPECT_LT(group.core(3).GetStatus().durable_index, LogIndex(6));

  group.ReleaseDisk(3);
  group.AdvanceMs(300);

  EXPECT_EQ(StateOf(3), FollowerStatus::State::kReplicate);
  EXPECT_EQ(group.Applied(3).size(), 5u);
}

TEST_F(SnapshotsTest, ACrashBeforeTheInstallationIsDurableLeavesTheOldState) {
  group.Isolate(3);
  Write(5);
  group.Compact(1);
  group.LoseNothing();
  group.HoldDisk(3);
  group.AdvanceMs(300);

  group.Crash(3);
  group.node(3).disk_held = false;
  group.Restart(3);
  EXPECT_EQ(group.node(3).disk.snapshot.index, LogIndex(0));
  group.AdvanceMs(1500);

  EXPECT_EQ(group.Applied(3).size(), 5u);
}

TEST_F(SnapshotsTest, AnOfferOfWhatIsThereAlreadyIsAcknowledged) {
  Write(5);
  const std::optional<SnapshotDescriptor> snapshot = group.core(1).DescribeAt(LogIndex(4));
  Message offer;
  offer.type = MessageType::kSnapshotRequest;
  offer.from = NodeId(1);
  offer.to = NodeId(3);
  offer.term = group.core(1).term();
  offer.snapshot = snapshot;
  group.sent().clear();

  group.Step(offer);

  ASSERT_EQ(group.sent().size(), 1u);
  EXPECT_EQ(group.sent().front().type, MessageType::kAppendResponse);
  EXPECT_EQ(group.sent().front().log_index, LogIndex(6));
  EXPECT_FALSE(group.node(3).offer.has_value());
}

TEST_F(SnapshotsTest, ASnapshotOvertakenByTheLogIsNotInstalled) {
  Write(5);
  const std::optional<SnapshotDescriptor> snapshot = group.core(1).DescribeAt(LogIndex(4));

  EXPECT_FALSE(group.core(3).InstallSnapshot(*snapshot, group.Now(3)));

  EXPECT_FALSE(group.core(3).HasReady());
}

// Trap 1: libraft acknowledged here what it never held.
TEST_F(SnapshotsTest, AnAppendFromBeforeTheSnapshotAcknowledgesNothingThatIsLacking) {
  group.Isolate(3);
  Write(5);
  group.Compact(1);
  group.LoseNothing();
  group.AdvanceMs(500);
  ASSERT_EQ(group.node(3).disk.snapshot.index, LogIndex(6));
  group.Isolate(3);
  group.sent().clear();

  group.Step(AppendToThree(1, {MakeEntry(1, 2), MakeEntry(1, 3)}));

  for (const Message& message : group.sent()) EXPECT_LE(message.log_index, LogIndex(6));
}

TEST_F(SnapshotsTest, OffersThatMakeNoSenseAreDropped) {
  Message offer;
  offer.type = MessageType::kSnapshotRequest;
  offer.from = NodeId(1);
  offer.to = NodeId(3);
  offer.term = group.core(1).term();
  const auto step = [&](std::optional<SnapshotDescriptor> snapshot) {
    offer.snapshot = std::move(snapshot);
    group.Step(offer);
    return group.node(3).offer.has_value();
  };
  group.node(3).ignores_offers = true;
  const SnapshotDescriptor sound{
      .index = LogIndex(9), .term = Term(1), .configuration = CoreHarness::Voters(3)};
  SnapshotDescriptor of_later_term = sound;
  of_later_term.term = Term(7);
  SnapshotDescriptor without_voters = sound;
  without_voters.configuration = Configuration{};

  EXPECT_FALSE(step(std::nullopt));
  EXPECT_FALSE(step(SnapshotDescriptor{}));
  EXPECT_FALSE(step(of_later_term));
  EXPECT_FALSE(step(without_voters));
  EXPECT_TRUE(step(sound));
}

TEST_F(SnapshotsTest, ASnapshotBringsTheMembersOfItsOwnIndex) {
  group.AddNode(4);
  Configuration with_learner = CoreHarness::Voters(3);
  with_learner.learners = {NodeId(4)};
  Write(2);
  const LogIndex before = group.node(1).applied;
  ASSERT_TRUE(group.ChangeMembers(1, with_learner));
  group.Settle();
  Write(2);

  EXPECT_EQ(group.core(1).DescribeAt(before)->configuration, CoreHarness::Voters(3));
  EXPECT_EQ(group.core(1).DescribeAt(before.Next())->configuration, with_learner);
  group.Compact(1);
  group.Restart(1);
  EXPECT_EQ(group.core(1).GetStatus().configuration, with_learner);
}

}  // namespace
}  // namespace seshat
