// What collecting cuts costs the clients, in simulated time.
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "archiver.h"
#include "node.h"
#include "seshat/objects/memory_object_store.h"
#include "seshat/v1/raft.pb.h"

namespace seshat {
namespace {

using std::chrono::milliseconds;

// Shard 1 has the key that is written. Shard 2 is idle, and only nodes 4 and 5 have it.
class CutsTest : public testing::Test {
 protected:
  static constexpr GroupId kIdleShard{2};

  CutsTest() {
    archive.cuts.interval = milliseconds(100);
    archive.on_cut = [this](NodeId, const CollectedCut& cut) { cuts.push_back(cut); };
    const auto founded = std::make_shared<ClusterState>(FoundedCluster(5));
    const SlotSet slot = founded->shards[0].slots.Highest(1);
    const std::vector replicas = {NodeId(4), NodeId(5)};
    founded->shards[0].slots = slot.Complement();
    founded->shards.push_back(
        {.group = kIdleShard, .slots = slot, .replicas = replicas, .wanted = replicas});
    founded->last_group = kIdleShard;
    const SimNodeObserver observer{
        .on_leader = [](NodeId, GroupId, Term, LogIndex) {},
        .on_applied = [](NodeId, const AppliedFact&) {},
        .on_resumed = [] {},
        .on_failure = [](const std::string& what) { ADD_FAILURE() << what; }};
    for (const NodeId id : founded->DesiredVoters()) {
      SimNodeOptions options;
      options.id = id;
      options.configuration.voters = founded->DesiredVoters();
      options.seed = id.value();
      options.clock_at_start = MonotonicTime{std::chrono::hours(1)};
      options.log_tail_bytes = 1 << 20;
      options.founded = founded;
      options.archive = &archive;
      nodes.emplace_back(std::make_unique<SimNode>(scheduler, network, options, observer))->Start();
    }
    Wait(milliseconds(3000));
    for (const auto& node : nodes) {
      for (const GroupId group : {kSystemGroup, kSimGroup}) {
        node->FindDriver(group)->TransferLeadership(NodeId(1 + group.value()),
                                                    [](const Status&) {});
      }
    }
    Wait(milliseconds(2000));
    cuts.clear();
  }
  ~CutsTest() override {
    for (const auto& node : nodes) node->Crash(false);
    scheduler.Clear();
  }

  void Wait(Duration span) { scheduler.RunUntil(scheduler.now() + span); }
  // Starts a write on the leader every 5 ms, and returns the longest wait for a reply.
  Duration Write(Duration span) {
    Duration longest{0};
    std::vector<std::shared_ptr<SimConnection>> connections;
    std::size_t replies = 0;
    for (const SimTime end = scheduler.now() + span; scheduler.now() < end; Wait(milliseconds(5))) {
      const auto on_reply = [&, sent = scheduler.now()](const Reply& reply) {
        if (!reply.IsError()) ++replies;
        longest = std::max(longest, scheduler.now() - sent);
      };
      connections.push_back(nodes[1]->Connect({on_reply, [] {}}));
      connections.back()->Send(std::vector<CommandText>{{"SET", "key", "value"}});
    }
    cuts_under_load = cuts.size();
    Wait(milliseconds(500));
    EXPECT_EQ(replies, connections.size());
    for (const auto& connection : connections) connection->HangUp();
    return longest;
  }

  SimScheduler scheduler{1, false};
  SimNetwork network{scheduler};
  MemoryObjectStore store;
  SimArchiveOptions archive{.store = &store};
  std::vector<CollectedCut> cuts;
  std::size_t cuts_under_load = 0;
  std::vector<std::unique_ptr<SimNode>> nodes;  // the first collects, the second leads shard 1
};

TEST_F(CutsTest, AFrozenFollowerNeitherStopsCutsNorLengthensHolds) {
  nodes[2]->SetPaused(true);

  EXPECT_LT(Write(milliseconds(1000)), milliseconds(10));
  EXPECT_GE(cuts_under_load, 9U);
}

TEST_F(CutsTest, AnIdleShardStaysQuiet) {
  int messages = 0;
  network.OnSend([&](NodeId, const std::string& payload) {
    v1::RaftMessageBatch batch;
    if (!batch.ParseFromString(payload)) return;
    for (const v1::RaftMessage& message : batch.messages()) {
      if (GroupId(message.group_id()) == kIdleShard) ++messages;
    }
  });

  Wait(milliseconds(2000));

  ASSERT_GE(cuts.size(), 19U);
  EXPECT_EQ(cuts.front().positions, cuts.back().positions);
  EXPECT_LE(messages, 8);
}

TEST_F(CutsTest, AShardWithoutALeaderHoldsTheOthersOnlyOnce) {
  nodes[3]->SetPaused(true);
  nodes[4]->SetPaused(true);

  EXPECT_LT(Write(milliseconds(300)), milliseconds(30));
  cuts.clear();
  EXPECT_LT(Write(milliseconds(1500)), milliseconds(10));
  EXPECT_TRUE(cuts.empty());
}

TEST_F(CutsTest, HoldsGrowToFitSlowLinks) {
  network.SetQuality({.delay_low = milliseconds(30), .delay_high = milliseconds(30)});

  Write(milliseconds(2000));

  EXPECT_GE(cuts_under_load, 2U);
}

TEST_F(CutsTest, ACollectorWithAWrongClockUsesThoseOfTheOthers) {
  nodes[0]->clock().JumpWall(std::chrono::hours(8));

  Wait(milliseconds(500));

  ASSERT_FALSE(cuts.empty());
  EXPECT_LE(cuts.back().time, nodes[1]->clock().WallNow());
  EXPECT_GT(cuts.back().time.value, nodes[1]->clock().WallNow().value - 200);
}

}  // namespace
}  // namespace seshat
