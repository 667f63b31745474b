// What the groups of a node share: two nodes with real drivers, on one thread and simulated time.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>

#include "seshat/ports/turn.h"
#include "seshat/raft/control_batcher.h"
#include "seshat/raft/group_registry.h"
#include "test_ports.h"

namespace seshat {
namespace {

using std::chrono::milliseconds;

class BatchCountingMachine final : public StateMachine {
 public:
  BatchCountingMachine(int& batches, LogIndex& read_ahead)
      : batches_(batches), read_ahead_(read_ahead) {}

  LogIndex AppliedIndex() const override { return {}; }
  UnixMillis GroupClock() const override { return {}; }
  Status Apply(std::vector<CommittedEntry>) override {
    ++batches_;
    return {};
  }
  bool WantsReadAhead() const override { return true; }
  void ReadAhead(const CommittedEntry& entry) override { read_ahead_ = entry.index; }
  Status Reopen() override { return {}; }
  Result<StateFacts> Describe(const StateView&) const override { return StateFacts(); }
  std::unique_ptr<StateAudit> NewAudit() const override { return nullptr; }

 private:
  int& batches_;
  LogIndex& read_ahead_;
};

// Runs a dispatched task within the call, as an idle ThreadExecutor does.
struct IdleExecutor final : Executor {
  explicit IdleExecutor(TestLoop& its_loop) : loop(its_loop) {}
  void Post(UniqueFunction<void()> task) override { PostAt(loop.Now(), std::move(task)); }
  void Dispatch(UniqueFunction<void()> task) override { task(); }
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override {
    loop.PostAt(when, [task = std::move(task)]() mutable {
      const Turn turn;
      task();
    });
  }

  TestLoop& loop;
};

struct HangingExecutor final : Executor {
  explicit HangingExecutor(TestLoop& its_loop) : loop(its_loop) {}
  void Post(UniqueFunction<void()> task) override { PostAt(loop.Now(), std::move(task)); }
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override {
    if (!hangs) return loop.PostAt(when, std::move(task));
    ++waiting;
  }

  TestLoop& loop;
  bool hangs = false;
  int waiting = 0;
};

struct UnrefusedWaiter final : ProposalWaiter {
  void OnNotApplied(Error why, NodeId) override { ADD_FAILURE() << why.message(); }
  void OnOutcomeUnknown(Error why) override { ADD_FAILURE() << why.message(); }
};

struct BatchingNode final : Transport {
  static constexpr std::uint64_t kGroups = 10;

  BatchingNode(NodeId node, TestLoop& its_loop, BatchingNode* other)
      : id(node), loop(its_loop), peer(other) {
    Configuration configuration;
    configuration.voters = {NodeId(1), NodeId(2)};
    GroupDriverOptions options;
    options.core.id = id;
    const GroupPorts ports{.raft = &raft,
                           .apply = &apply,
                           .clock = &loop,
                           .log = &log,
                           .transport = this,
                           .control = &control,
                           .may_delay_apply = [this] { return may_delay_apply; }};
    for (GroupId group(1); group.value() <= kGroups; group = GroupId(group.value() + 1)) {
      EXPECT_TRUE(log.CreateGroup(group, InitialSnapshotRow(configuration, loop.WallNow())));
      auto machine = std::make_unique<BatchCountingMachine>(batches, read_ahead);
      groups.Add(group, GroupDriver::Open(group, options, ports, std::move(machine)).value());
      groups.Find(group)->Start();
    }
  }

  void Send(NodeId, Channel, std::string payload) override {
    ++payloads;
    loop.Post([this, payload] {
      const Turn turn;
      EXPECT_TRUE(peer->groups.Dispatch(id, payload));
    });
  }
  void Call(NodeId, CallKind, std::string, MonotonicTime,
            UniqueFunction<void(Result<std::string>)>) override {}

  GroupDriver& first() const { return *groups.Find(GroupId(1)); }
  std::uint64_t unapplied() const { return first().view().commit - first().view().applied; }

  const NodeId id;
  TestLoop& loop;
  BatchingNode* const peer;
  bool may_delay_apply = true;
  int payloads = 0;
  int batches = 0;
  LogIndex read_ahead;
  IdleExecutor raft{loop};
  HangingExecutor apply{loop};
  MemoryLogStore log{loop};
  ControlBatcher control{*this};
  GroupRegistry groups;
};

struct GroupBatchingTest : testing::Test {
  GroupBatchingTest() {
    for (const auto& [id, driver] : leader.groups.All()) driver->Campaign();
    loop.Advance(milliseconds(2050));
    EXPECT_TRUE(leader.first().view().is_leader);
    leader.batches = follower.batches = leader.payloads = follower.payloads = 0;
  }

  // Each entry tells the follower that the previous one is committed.
  void Write(int entries, std::size_t bytes = 10) {
    for (int i = 0; i < entries; ++i) {
      std::vector<Proposal> proposals;
      proposals.push_back({std::string(bytes, 'x'), std::make_unique<UnrefusedWaiter>()});
      leader.first().Propose(std::move(proposals));
      loop.Advance(Duration(0));
    }
  }

  TestLoop loop;
  BatchingNode leader{NodeId(1), loop, &follower};
  BatchingNode follower{NodeId(2), loop, &leader};
};

TEST_F(GroupBatchingTest, AFollowerReadsAheadBeforeItKnowsOfTheCommit) {
  Write(1);
  EXPECT_EQ(follower.read_ahead, leader.read_ahead);
  EXPECT_GT(follower.read_ahead.value(), follower.first().view().commit);
}

TEST_F(GroupBatchingTest, ReadingAheadDoesNotPileUpOnAFollowerWhoseDiskHangs) {
  follower.apply.hangs = true;
  Write(100, 64 << 10);
  EXPECT_LT(follower.apply.waiting, 10);
}

TEST_F(GroupBatchingTest, AFollowerAppliesManyEntriesTogetherAndTheLeaderEachAtOnce) {
  Write(10);
  EXPECT_EQ(leader.batches, 10);
  EXPECT_EQ(follower.batches, 1);

  loop.Advance(milliseconds(100));

  EXPECT_EQ(follower.batches, 2);
  EXPECT_EQ(follower.unapplied(), 0U);
}

TEST_F(GroupBatchingTest, AFollowerWithListenersAppliesAtOnce) {
  follower.may_delay_apply = false;

  Write(10);

  EXPECT_EQ(follower.unapplied(), 0U);
}

TEST_F(GroupBatchingTest, AFollowerDelaysOnlyALittleWork) {
  Write(10, 40 << 10);
  EXPECT_EQ(follower.unapplied(), 0U);

  Write(200);
  EXPECT_LE(follower.unapplied(), 64U);
}

TEST_F(GroupBatchingTest, AReadDoesNotWaitForTheFollowersInterval) {
  Write(10);
  LogIndex applied;

  follower.first().RequestRead([&](Result<ReadPermit> permit) { applied = permit->applied; });
  loop.Advance(Duration(0));

  EXPECT_EQ(applied.value(), leader.first().view().commit);
}

TEST_F(GroupBatchingTest, AWaiterForAnEntryDoesNotWaitForTheFollowersInterval) {
  Write(10);
  bool is_applied = false;

  follower.first().WhenAppliedPast(LogIndex(follower.first().view().applied),
                                   [&] { is_applied = true; });
  loop.Advance(Duration(0));

  EXPECT_TRUE(is_applied);
}

TEST_F(GroupBatchingTest, TheReadsOfOneTurnAreOneMessageEachWay) {
  std::size_t permits = 0;
  {
    const Turn turn;
    for (int read = 0; read < 5; ++read) {
      for (const auto& [id, driver] : follower.groups.All()) {
        driver->RequestRead([&](Result<ReadPermit> permit) { permits += permit.has_value(); });
      }
    }
  }
  loop.Advance(Duration(0));

  EXPECT_EQ(permits, 5 * BatchingNode::kGroups);
  EXPECT_EQ(follower.payloads, 1);
  EXPECT_EQ(leader.payloads, 1);
}

}  // namespace
}  // namespace seshat
