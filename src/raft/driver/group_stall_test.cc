// Elections while threads are busy: three nodes with real drivers, on simulated time.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "seshat/ports/periodic_task.h"
#include "seshat/raft/control_batcher.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/heartbeat_repeater.h"
#include "test_ports.h"

namespace seshat {
namespace {

using namespace std::chrono_literals;

struct EmptyMachine final : StateMachine {
  LogIndex AppliedIndex() const override { return {}; }
  UnixMillis GroupClock() const override { return {}; }
  Status Apply(std::vector<CommittedEntry>) override { return {}; }
  Status Reopen() override { return {}; }
  Result<StateFacts> Describe(const StateView&) const override { return StateFacts(); }
  std::unique_ptr<StateAudit> NewAudit() const override { return nullptr; }
};

// Stands for a thread. Its tasks wait while it is busy, and then run in order.
class StallingExecutor final : public Executor {
 public:
  explicit StallingExecutor(TestLoop& loop) : loop_(loop) {}

  void Post(UniqueFunction<void()> task) override { PostAt(loop_.Now(), std::move(task)); }
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override {
    loop_.PostAt(when, [this, task = std::move(task)]() mutable {
      is_busy_ ? waiting_.push_back(std::move(task)) : task();
    });
  }
  void StallFor(Duration span) {
    is_busy_ = true;
    loop_.PostAt(loop_.Now() + span, [this] {
      is_busy_ = false;
      for (UniqueFunction<void()>& task : std::exchange(waiting_, {})) task();
    });
  }
  bool is_busy() const { return is_busy_; }

 private:
  TestLoop& loop_;
  bool is_busy_ = false;
  std::vector<UniqueFunction<void()>> waiting_;
};

struct StallingNode final : Transport {
  using All = std::map<NodeId, StallingNode>;
  static constexpr GroupId kGroup{2};

  StallingNode(NodeId node, TestLoop& its_loop, All& all, bool may_go_quiet)
      : id(node), loop(its_loop), nodes(all) {
    Configuration configuration;
    configuration.voters = {NodeId(1), NodeId(2), NodeId(3)};
    EXPECT_TRUE(log.CreateGroup(kGroup, InitialSnapshotRow(configuration, loop.WallNow())));
    GroupDriverOptions options;
    options.core = {.id = id, .seed = id.value()};
    const GroupPorts ports{.raft = &raft,
                           .apply = &loop,
                           .clock = &loop,
                           .log = &log,
                           .transport = this,
                           .control = &control,
                           .repeater = &repeater,
                           .input_current_until = &input_current_until,
                           .may_go_quiet = may_go_quiet};
    driver = GroupDriver::Open(kGroup, options, ports, std::make_unique<EmptyMachine>()).value();
    groups.Add(kGroup, driver);
    driver->Start();
    RunPeriodically(input, loop, 50ms, [this] {
      input.Post([this] { input_current_until = loop.Now() + 50ms; });
      return true;
    });
    RunPeriodically(loop, loop, 100ms, [this] {
      if (raft.is_busy() || input.is_busy()) repeater.RepeatOverdue(loop.Now());
      return true;
    });
  }

  void Send(NodeId to, Channel, std::string payload) override {
    StallingNode& peer = nodes.at(to);
    if (is_dead || peer.is_dead) return;
    peer.input.Post([this, &peer, payload] { EXPECT_TRUE(peer.groups.Dispatch(id, payload)); });
  }
  void Call(NodeId, CallKind, std::string, MonotonicTime,
            UniqueFunction<void(Result<std::string>)>) override {}

  const NodeId id;
  TestLoop& loop;
  All& nodes;
  bool is_dead = false;
  StallingExecutor raft{loop};
  StallingExecutor input{loop};  // the transport's thread
  std::atomic<MonotonicTime> input_current_until;
  MemoryLogStore log{loop};
  ControlBatcher control{*this};
  HeartbeatRepeater repeater{control, 100ms, GroupDriverOptions().stall_max};
  GroupRegistry groups;
  std::shared_ptr<GroupDriver> driver;
};

// The parameter says whether the group is quiet. Node 1 leads.
struct GroupStallTest : testing::TestWithParam<bool> {
  GroupStallTest() {
    for (const NodeId id : {NodeId(1), NodeId(2), NodeId(3)}) {
      nodes.try_emplace(id, id, loop, nodes, GetParam());
    }
    At(1).driver->Campaign();
    Pass(5s);
    EXPECT_TRUE(View(1).is_leader);
    term = View(1).term;
  }

  StallingNode& At(std::uint64_t id) { return nodes.at(NodeId(id)); }
  const GroupView& View(std::uint64_t id) { return At(id).driver->view(); }
  void Pass(Duration span) {
    for (; span > 0ms; span -= 10ms) loop.Advance(10ms);
  }
  void ExpectSameLeaderFor(Duration span) {
    for (; span > 0ms; span -= 10ms) {
      loop.Advance(10ms);
      for (const std::uint64_t id : {1U, 2U, 3U}) {
        ASSERT_EQ(View(id).leader, 1U) << "on node " << id;
        ASSERT_EQ(View(id).term, term) << "on node " << id;
      }
    }
  }
  bool HasNewLeader() { return View(2).is_leader || View(3).is_leader; }

  TestLoop loop;
  StallingNode::All nodes;
  std::uint64_t term = 0;
};

TEST_P(GroupStallTest, ALeaderWhoseRaftThreadIsBusyStaysButGainsNoLease) {
  const std::int64_t lease_until_ns = View(1).lease_until_ns;
  At(1).raft.StallFor(4s);
  ExpectSameLeaderFor(3900ms);
  At(2).raft.StallFor(1s);  // so only the answers to repeated heartbeats can arrive
  At(3).raft.StallFor(1s);

  ExpectSameLeaderFor(500ms);
  EXPECT_LT(View(1).lease_until_ns, lease_until_ns + Duration(2s).count());
  ExpectSameLeaderFor(3s);
}

TEST_P(GroupStallTest, ALeaderStaysWhileTheRaftThreadsOfItsFollowersAreBusy) {
  At(2).raft.StallFor(4s);
  At(3).raft.StallFor(4s);

  ExpectSameLeaderFor(7s);
}

TEST_P(GroupStallTest, FollowersDoNotCampaignWhileHeartbeatsWaitUnread) {
  At(2).input.StallFor(4s);
  At(3).input.StallFor(4s);

  ExpectSameLeaderFor(7s);
}

TEST_P(GroupStallTest, ALeaderDoesNotStepDownWhileAnswersWaitUnread) {
  At(1).input.StallFor(4s);

  ExpectSameLeaderFor(7s);
}

TEST_P(GroupStallTest, ADeadLeaderIsReplacedWithinAnElectionTimeout) {
  At(1).is_dead = true;
  for (const std::uint64_t id : {2U, 3U}) At(id).driver->Wake();  // as when a link closes

  Pass(1s);

  EXPECT_TRUE(HasNewLeader());
}

TEST_P(GroupStallTest, ALeaderWhoseRaftThreadHangsIsReplacedInTheEnd) {
  At(1).raft.StallFor(20s);

  Pass(14s);

  EXPECT_TRUE(HasNewLeader());
}

TEST_P(GroupStallTest, ALeaderWhoseTransportThreadHangsIsReplacedInTheEnd) {
  At(1).input.StallFor(20s);

  Pass(14s);

  EXPECT_TRUE(HasNewLeader());
}

INSTANTIATE_TEST_SUITE_P(ActiveAndQuiet, GroupStallTest, testing::Bool());

}  // namespace
}  // namespace seshat
