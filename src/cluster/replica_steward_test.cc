// Replicas that come and go: several nodes with real drivers, on one thread and simulated time.
#include "seshat/cluster/replica_steward.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "seshat/base/random.h"
#include "seshat/cluster/shard_changes.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/ports/turn.h"
#include "seshat/raft/control_batcher.h"
#include "seshat/service/service.h"
#include "support/memory_state_store.h"
#include "test_ports.h"

namespace seshat {
namespace {

struct StewardedNode final : Transport {
  using All = std::map<NodeId, StewardedNode>;

  StewardedNode(NodeId node, const std::vector<NodeId>& founders, TestLoop& its_loop, All& all)
      : id(node), loop(its_loop), nodes(all) {
    store.AddGroup(kSystemGroup);
    Configuration first;
    first.voters = founders;
    EXPECT_TRUE(log.CreateGroup(kSystemGroup, InitialSnapshotRow(first, loop.WallNow())));
    Start(kSystemGroup, SystemStateMachine::Open(store, cluster, {}).value());
    ServiceOptions options;
    options.node = id;
    ServicePorts ports;
    ports.clock = &loop;
    ports.store = &store;
    ports.transport = this;
    ports.metrics = &metrics;
    ports.groups = &groups;
    ports.cluster = &cluster;
    ports.fatal = &fatal;
    ports.read_pool = {&loop};
    ports.background = &loop;
    ports.scripts = &loop;
    service = std::make_unique<Service>(options, ports);
    steward = std::make_unique<ReplicaSteward>(
        ReplicaStewardOptions{.node = id,
                              .drop_delay = std::chrono::milliseconds(100),
                              .voter_silence_max = std::chrono::seconds(3),
                              .stop_wait_max = std::chrono::seconds(3)},
        ReplicaStewardPorts{
            .clock = &loop,
            .executor = &loop,
            .log = &log,
            .groups = &groups,
            .cluster = &cluster,
            .service = service.get(),
            .open = [this](GroupId group, const ReplicatedLimits&) { return Open(group); }});
  }

  HostedDataGroup Open(GroupId group) {
    // This store knows nothing of drops, so the state is always made anew from the log.
    StateBatch clear;
    clear.erased_prefixes = {""};
    store.Write(group, std::move(clear));
    DataStateMachineOptions options;
    options.group = group;
    auto machine = DataStateMachine::Open(store, options).value();
    const std::shared_ptr<DataGroupInfo> info = machine->info();
    Start(group, std::move(machine));
    return {.driver = groups.Find(group), .info = info};
  }
  void Start(GroupId group, std::unique_ptr<StateMachine> machine) {
    GroupDriverOptions options;
    options.core = {.id = id, .seed = id.value() + 100 * group.value(), .aligns_heartbeats = true};
    const GroupPorts ports{.raft = &loop,
                           .apply = &loop,
                           .clock = &loop,
                           .log = &log,
                           .transport = this,
                           .control = &control,
                           .fatal = &fatal};
    groups.Add(group, GroupDriver::Open(group, options, ports, std::move(machine)).value());
    groups.Find(group)->Start();
  }

  void Send(NodeId to, Channel, std::string payload) override {
    ++payloads;
    if (is_cut_off || nodes.at(to).is_cut_off) return;
    loop.Post([this, to, payload] { EXPECT_TRUE(nodes.at(to).groups.Dispatch(id, payload)); });
  }
  void Call(NodeId to, CallKind, std::string request, MonotonicTime,
            UniqueFunction<void(Result<std::string>)> done) override {
    loop.Post([this, to, request, done = std::move(done)]() mutable {
      if (is_cut_off || nodes.at(to).is_cut_off)
        return done(MakeError(ErrorCode::kUnavailable, "cut off"));
      nodes.at(to).service->OnCall(
          id, request,
          [done = std::move(done)](std::string reply) mutable { done(std::move(reply)); });
    });
  }

  const NodeId id;
  TestLoop& loop;
  All& nodes;
  bool is_cut_off = false;
  std::size_t payloads = 0;
  MemoryLogStore log{loop};
  MemoryStateStore store;
  TestMetrics metrics;
  RecordedFatal fatal;
  ClusterStateSource cluster;
  ControlBatcher control{*this};
  GroupRegistry groups;
  std::unique_ptr<Service> service;
  std::unique_ptr<ReplicaSteward> steward;
};

struct ReplicaStewardTest : testing::Test {
  using Ids = std::vector<std::uint64_t>;
  static constexpr GroupId kShard{2};

  ~ReplicaStewardTest() override {
    for (auto& [id, node] : nodes) {
      EXPECT_FALSE(node.fatal.stopped);
      node.service->StopAccepting();
      for (const auto& [group, driver] : node.groups.All()) driver->BeginStop([] {});
    }
    loop.Advance(std::chrono::seconds(10));
  }

  static std::vector<NodeId> Of(const Ids& ids) { return {ids.begin(), ids.end()}; }
  StewardedNode& At(std::uint64_t id) { return nodes.at(NodeId(id)); }
  ClusterState State() { return *At(1).cluster.Get(); }

  ClusterMember StartNode(std::uint64_t id, const Ids& founders) {
    nodes.try_emplace(NodeId(id), NodeId(id), Of(founders), loop, nodes);
    ClusterMember member;
    member.id = NodeId(id);
    member.store_id = "store";
    member.feature_level_max = kFeatureLevelLiveMin;
    if (!zones.empty()) member.zone = zones.substr(id - 1, 1);
    return member;
  }
  // Nodes 1 to 4, with so many shards without slots on `replicas`.
  void Found(const Ids& replicas, int shards = 1) {
    const Ids founders{1, 2, 3, 4};
    std::vector<ClusterMember> members;
    for (const std::uint64_t id : founders) members.push_back(StartNode(id, founders));
    ClusterState state = InitialClusterState("cluster", members, {});
    for (int i = 0; i < shards; ++i) {
      state.last_group = state.last_group.Next();
      state.shards.push_back({.group = state.last_group,
                              .slots = {},
                              .replicas = Of(replicas),
                              .wanted = Of(replicas)});
    }
    RunMs(2000);
    Propose(EncodeBootstrapCluster(state));
  }
  void Propose(std::string command) {
    At(1).service->ProposeSystemCommand(std::move(command), [](const Result<Reply>&) {});
  }
  void Want(const Ids& ids) {
    Propose(EncodeShardChange(
        {.kind = ShardChange::Kind::kMoveReplicas, .shard = kShard, .replicas = Of(ids)}));
  }
  void RunMs(std::uint64_t span) {
    for (std::uint64_t passed = 0; passed < span; passed += 50) {
      for (auto& [id, node] : nodes) ASSERT_TRUE(node.steward->Round());
      loop.Advance(std::chrono::milliseconds(50));
    }
  }
  // Who has the shard on its disk.
  Ids Holders() {
    Ids holders;
    for (auto& [id, node] : nodes) {
      if (std::ranges::count(node.log.Groups(), kShard) > 0) holders.push_back(id.value());
    }
    return holders;
  }
  void ExpectPlacedOn(const Ids& ids) {
    const ShardPlacement shard = State().shards.at(1);
    EXPECT_EQ(shard.replicas, Of(ids));
    ASSERT_EQ(Holders(), ids);
    for (const std::uint64_t id : ids) {
      EXPECT_GE(At(id).groups.Find(kShard)->GetStatus().applied_index, shard.placed_at);
    }
  }

  std::string zones;  // one letter for each node
  TestLoop loop;
  StewardedNode::All nodes;
};

TEST_F(ReplicaStewardTest, ANewShardHasALeaderBeforeAnElectionTimeout) {
  Found({2, 3, 4});

  RunMs(300);

  ASSERT_EQ(Holders(), (Ids{2, 3, 4}));
  EXPECT_NE(At(2).groups.Find(kShard)->view().leader, 0U);
}

TEST_F(ReplicaStewardTest, AShardLeavesItsOnlyFounderComesBackAndEnds) {
  Found({2});

  for (const Ids& wanted : {Ids{3}, Ids{2}}) {
    Want(wanted);
    RunMs(4000);
    ExpectPlacedOn(wanted);
  }
  Propose(EncodeShardChange({.kind = ShardChange::Kind::kRemove, .shard = kShard}));
  RunMs(1000);

  EXPECT_EQ(Holders(), Ids{});
}

TEST_F(ReplicaStewardTest, AnOldMapClosesAReplicaButDoesNotDropIt) {
  Found({2});
  RunMs(1000);
  At(2).is_cut_off = true;
  RunMs(1500);
  ClusterState old = State();
  old.shards[1].replicas = old.shards[1].wanted = Of({3});

  At(2).cluster.Publish(old);
  RunMs(7000);

  EXPECT_EQ(At(2).groups.Find(kShard), nullptr);
  EXPECT_EQ(Holders(), Ids{2});
}

TEST_F(ReplicaStewardTest, WishesThatChangeHalfWayEndWithTheLastOne) {
  Found({1, 2, 3});
  Random random(1);
  const std::vector<Ids> wishes{{1}, {2}, {4}, {3, 4}, {1, 2, 3}, {2, 3, 4}};

  for (int round = 0; round < 100; ++round) {
    Want(wishes[random.Below(wishes.size())]);
    StewardedNode& victim = At(1 + random.Below(4));
    victim.is_cut_off = random.Chance(1, 3);
    RunMs(random.Below(2500));
    victim.is_cut_off = false;
  }
  RunMs(3000);
  Want({1, 2, 4});
  RunMs(8000);

  ExpectPlacedOn({1, 2, 4});
}

TEST_F(ReplicaStewardTest, SevenNodesVoteAndALearnerTakesThePlaceOfOneThatIsSilentOrLeaves) {
  Found({1});
  for (std::uint64_t id = 5; id <= 9; ++id) {
    Propose(EncodeAddNode(StartNode(id, {})));
    RunMs(3000);
    ASSERT_TRUE(State().IsPlaced(NodeId(id)));
  }
  EXPECT_EQ(State().shards[0].learners, Of({8, 9}));

  At(2).is_cut_off = true;
  RunMs(8000);
  EXPECT_EQ(State().shards[0].learners, Of({2, 9}));
  Propose(EncodeRemoveNode(NodeId(3)));
  RunMs(4000);

  EXPECT_TRUE(State().WasRemoved(NodeId(3)));
  for (const GroupId group : {kSystemGroup, kFirstDataGroup}) {
    EXPECT_EQ(At(1).groups.Find(group)->GetStatus().core.configuration.voters,
              Of({1, 4, 5, 6, 7, 8, 9}));
  }
}

TEST_F(ReplicaStewardTest, TheVotersOutliveTheZoneThatHasMostOfTheNodes) {
  zones = "bcaaa";
  Found({1});
  Propose(EncodeAddNode(StartNode(5, {})));
  RunMs(4000);
  EXPECT_TRUE(State().IsPlaced(NodeId(5)));
  EXPECT_EQ(State().shards[0].replicas, Of({1, 2, 3}));

  At(2).is_cut_off = true;
  RunMs(8000);
  EXPECT_EQ(State().shards[0].replicas, Of({1, 3, 4}));
  At(2).is_cut_off = false;
  RunMs(4000);
  for (const std::uint64_t id : {3u, 4u, 5u}) At(id).is_cut_off = true;
  RunMs(4000);

  for (const GroupId group : {kSystemGroup, kFirstDataGroup}) {
    const GroupStatus status = At(1).groups.Find(group)->GetStatus();
    EXPECT_EQ(status.core.configuration.voters, Of({1, 2, 3}));
    EXPECT_TRUE(status.has_quorum);
  }
}

TEST_F(ReplicaStewardTest, AMoveWithinAZoneNeverGivesItTwoVoters) {
  zones = "bcaa";
  Found({1, 2, 3});  // node 3 campaigns
  RunMs(2000);

  for (const Ids& ids : {Ids{1, 2, 4}, Ids{1, 2, 3}}) {
    Want(ids);
    for (int round = 0; round < 80; ++round) {
      RunMs(50);
      ASSERT_EQ(At(1).groups.Find(kShard)->GetStatus().core.configuration.voters.size(), 3u);
    }
    ExpectPlacedOn(ids);
  }
}

TEST_F(ReplicaStewardTest, ALeavingNodeStaysUntilItsShardsHaveMoved) {
  Found({2});
  Propose(EncodeRemoveNode(NodeId(2)));
  RunMs(4000);
  EXPECT_EQ(State().shards[0].learners, Of({2}));
  EXPECT_FALSE(At(2).steward->MayStopForRemoval());

  Want({3});
  RunMs(8000);

  EXPECT_TRUE(State().WasRemoved(NodeId(2)));
  EXPECT_EQ(State().shards[1].replicas, Of({3}));
}

TEST_F(ReplicaStewardTest, ALeavingNodeIsFedUntilItHasStopped) {
  Found({1}, 0);
  RunMs(3000);
  Propose(EncodeRemoveNode(NodeId(2)));
  for (int round = 0; round < 100 && !At(2).steward->MayStopForRemoval(); ++round) RunMs(50);
  ASSERT_TRUE(At(2).steward->MayStopForRemoval());

  RunMs(2000);
  for (const GroupId group : {kSystemGroup, kFirstDataGroup}) {
    EXPECT_EQ(At(1).groups.Find(group)->GetStatus().core.configuration.learners, Of({2}));
  }
  EXPECT_FALSE(IsDeparting(State(), NodeId(2)));
  At(2).is_cut_off = true;
  RunMs(2500);

  EXPECT_TRUE(State().WasRemoved(NodeId(2)));
}

TEST_F(ReplicaStewardTest, ALeavingNodeDoesNotStopWhileAGroupNeedsItsVote) {
  Found({1}, 0);
  RunMs(3000);
  At(4).is_cut_off = true;
  RunMs(3000);
  Propose(EncodeRemoveNode(NodeId(2)));
  while (!At(2).cluster.Get()->FindMember(NodeId(2))->is_leaving) {
    loop.Advance(std::chrono::milliseconds(10));
  }
  At(3).is_cut_off = true;

  for (int round = 0; round < 100; ++round) {
    RunMs(50);
    ASSERT_FALSE(At(2).steward->MayStopForRemoval());
  }
}

TEST_F(ReplicaStewardTest, IdleShardsShareTheirHeartbeatsAndKeepTheirLeases) {
  Found({1, 2, 3}, 30);
  RunMs(3000);
  At(1).payloads = 0;

  for (int i = 0; i < 1000; ++i) {
    const Turn turn;
    loop.Advance(std::chrono::milliseconds(1));
  }

  EXPECT_LE(At(1).payloads, 3U * 10 * 2) << "to 3 peers, 10 times, requests and answers";
  ReadPermit permit;
  EXPECT_TRUE(At(3).groups.Find(kShard)->TryLeaseRead(permit));
}

}  // namespace
}  // namespace seshat
