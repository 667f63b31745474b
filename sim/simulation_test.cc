// The simulator itself: that a seed decides everything, that its disks and links do what they say,
// that its checks can fail, and the seeds that are kept.
#include "simulation.h"

#include <cstdlib>
#include <fstream>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "disk.h"
#include "executor.h"
#include "log_writes.h"
#include "network.h"
#include "probe.h"
#include "seshat/raft/group_registry.h"
#include "workload.h"

namespace seshat {
namespace {

constexpr GroupId kGroup = kFirstDataGroup;

TEST(SimulationTest, TheSameSeedGivesTheSameTrace) {
  SimOptions options;
  options.seed = 5;
  options.faults_for = std::chrono::seconds(5);

  const SimReport first = RunSimulation(options);
  const SimReport second = RunSimulation(options);

  EXPECT_EQ(first.trace_hash, second.trace_hash);
  EXPECT_EQ(first.events, second.events);
}

TEST(SimulationTest, ARunWithShardsMovesSlotsAndIsDecidedByItsSeed) {
  SimOptions options;
  options.seed = 5;
  options.mode = SimMode::kShards;
  options.shards = 3;
  options.faults_for = std::chrono::seconds(4);
  options.without.assign(Faults().begin(), Faults().end());

  const SimReport report = RunSimulation(options);

  EXPECT_EQ(report.failure, std::nullopt);
  EXPECT_GT(report.shards.moves, 0u);
  EXPECT_GT(report.shards.commits, 0u);
  EXPECT_GT(report.shards.bundles, 0u);
  EXPECT_GT(report.shards.contended, 100u);
  EXPECT_GT(report.shards.drills, 0u);
  EXPECT_EQ(report.trace_hash, RunSimulation(options).trace_hash);
}

TEST(SimulationTest, ARunWithAnArchiveRestoresItAndIsDecidedByItsSeed) {
  SimOptions options;
  options.seed = 5;
  options.mode = SimMode::kArchive;
  options.faults_for = std::chrono::seconds(2);

  const SimReport report = RunSimulation(options);

  EXPECT_EQ(report.failure, std::nullopt);
  EXPECT_GT(report.shards.restores, 5U);
  EXPECT_EQ(report.trace_hash, RunSimulation(options).trace_hash);
}

TEST(SimulationTest, NodesJoinAndLeaveAClusterWithShards) {
  SimOptions options;
  options.mode = SimMode::kShards;
  options.shards = 3;
  options.faults_for = std::chrono::seconds(6);
  options.without.assign(Faults().begin(), Faults().end());
  std::erase(options.without, Fault::kChangeMembers);

  ShardCounts counts;
  for (options.seed = 1; options.seed <= 20 && counts.joins * counts.leaves == 0; ++options.seed) {
    const SimReport report = RunSimulation(options);
    ASSERT_EQ(report.failure, std::nullopt) << ReplayCommand(options);
    counts = report.shards;
  }

  EXPECT_GT(counts.joins, 0u);
  EXPECT_GT(counts.leaves, 0u);
}

TEST(SimulationTest, AnotherSeedGivesAnotherTrace) {
  SimOptions options;
  options.faults_for = std::chrono::seconds(1);
  options.seed = 5;
  const SimReport first = RunSimulation(options);

  options.seed = 6;

  EXPECT_NE(first.trace_hash, RunSimulation(options).trace_hash);
}

TEST(SimulationTest, ARunServesWritesAndBothKindsOfReads) {
  SimOptions options;
  options.seed = 4;

  const SimReport report = RunSimulation(options);

  EXPECT_EQ(report.failure, std::nullopt);
  EXPECT_GT(report.writes_acknowledged, 100u);
  EXPECT_GT(report.reads_answered, 100u);
  EXPECT_GT(report.ttl_operations, 100u);
  EXPECT_GT(report.jobs, 100u);
}

TEST(SimulationTest, KeptSeedsHold) {
  std::ifstream file(std::string(SESHAT_TESTDATA_DIR) + "/seeds.txt");
  ASSERT_TRUE(file.is_open());
  for (std::string line; std::getline(file, line);) {
    if (line.empty() || line.starts_with('#')) continue;
    std::istringstream fields(line);
    SimOptions options;
    std::int64_t seconds = 0;
    std::string mode;
    ASSERT_TRUE(fields >> options.seed >> options.nodes >> seconds >> mode >> options.ttl_clients)
        << line;
    options.faults_for = std::chrono::seconds(seconds);
    if (std::size_t shards = 0; fields >> shards) options.shards = shards;
    options.mode = ParseMode(mode).value_or(SimMode::kSafety);

    const SimReport report = RunSimulation(options);

    EXPECT_EQ(report.failure, std::nullopt) << "replay: " << ReplayCommand(options);
  }
}

TEST(SimDiskTest, APowerFailureLosesWhatNoSyncCoveredAndNothingElse) {
  bool has_lost = false;
  for (std::uint64_t seed = 0; seed < 50; ++seed) {
    SimScheduler scheduler(seed, false);
    SimDisk disk(scheduler, NodeId(1));
    ASSERT_TRUE(disk.CreateGroup(kGroup, ""));
    disk.Write(WriteOf(1, 1), [] {});
    scheduler.RunUntil(std::chrono::seconds(1));
    disk.Write(WriteOf(1, 2), [] {});
    disk.Write(kGroup, {.clear_all_but_prefix = {}, .erased_prefixes = {}, .ops = {{"k", "v"}}});

    disk.Crash(true);

    EXPECT_TRUE(disk.CurrentRecord(kGroup, LogIndex(1)));
    has_lost |= !disk.CurrentRecord(kGroup, LogIndex(2));
  }
  EXPECT_TRUE(has_lost);
}

TEST(SimDiskTest, AnyCrashTakesAppliedStateBackToItsLastFlush) {
  const auto put = [](std::string key) {
    return StateBatch{.clear_all_but_prefix = {}, .erased_prefixes = {}, .ops = {{key, "v"}}};
  };
  SimScheduler scheduler(1, false);
  SimDisk disk(scheduler, NodeId(1));
  ASSERT_TRUE(disk.CreateGroup(kGroup, ""));
  disk.Write(kGroup, put("flushed"));
  disk.Flush(kGroup);
  disk.Write(kGroup, put("not flushed"));

  disk.Crash(false);

  EXPECT_EQ(*disk.CopyRows(kGroup), (Rows{{"flushed", "v"}}));
}

TEST(SimDiskTest, AWriteIsDurableWhenItsCallbackRuns) {
  SimScheduler scheduler(1, false);
  SimDisk disk(scheduler, NodeId(1));
  ASSERT_TRUE(disk.CreateGroup(kGroup, ""));
  bool was_durable = false;

  disk.Write(WriteOf(1, 1),
             [&] { was_durable = disk.DurableRecord(kGroup, LogIndex(1)).has_value(); });
  EXPECT_FALSE(disk.DurableRecord(kGroup, LogIndex(1)));
  scheduler.RunUntil(std::chrono::seconds(1));

  EXPECT_TRUE(was_durable);
}

TEST(SimExecutorTest, APausedExecutorRunsNothingUntilItGoesOn) {
  SimScheduler scheduler(1, false);
  SimClock clock(scheduler, MonotonicTime{}, 0);
  SimExecutor executor(scheduler, clock);
  std::vector<int> ran;
  executor.SetPaused(true);
  executor.Post([&] { ran.push_back(1); });
  executor.PostAt(clock.Now() + std::chrono::milliseconds(1), [&] { ran.push_back(2); });

  scheduler.RunUntil(std::chrono::seconds(1));
  EXPECT_TRUE(ran.empty());
  executor.SetPaused(false);
  scheduler.RunUntil(std::chrono::seconds(2));

  EXPECT_EQ(ran, (std::vector<int>{1, 2}));
}

TEST(SimClockTest, ATimerIsNeverEarlyOnADriftingClock) {
  for (const std::int64_t drift_ppm : {-10'000, -1, 0, 1, 10'000}) {
    SimScheduler scheduler(1, false);
    SimClock clock(scheduler, MonotonicTime{std::chrono::hours(5)}, drift_ppm);
    for (int step = 1; step < 1000; ++step) {
      const MonotonicTime when = clock.Now() + Duration(step * 7919);
      scheduler.RunUntil(clock.SimTimeOf(when));
      ASSERT_GE(clock.Now(), when);
    }
  }
}

TEST(SimNetworkTest, ACutLinkLosesOneDirectionOnly) {
  SimScheduler scheduler(1, false);
  SimNetwork network(scheduler);
  std::string heard;
  const SimNetwork::Receiver receiver{
      .on_message = [&](NodeId, const std::string& payload) { heard += payload; }, .on_call = {}};
  network.Attach(NodeId(1), receiver);
  network.Attach(NodeId(2), receiver);
  network.Cut(NodeId(1), NodeId(2));

  network.Send(NodeId(1), NodeId(2), Channel::kControl, "a");
  network.Send(NodeId(2), NodeId(1), Channel::kControl, "b");
  scheduler.RunUntil(std::chrono::seconds(1));

  EXPECT_EQ(heard, "b");
}

TEST(SimNetworkTest, ALastingCutLosesBothDirectionsAndOutlastsHealing) {
  SimScheduler scheduler(1, false);
  SimNetwork network(scheduler);
  std::string heard;
  const SimNetwork::Receiver receiver{
      .on_message = [&](NodeId, const std::string& payload) { heard += payload; }, .on_call = {}};
  network.Attach(NodeId(1), receiver);
  network.Attach(NodeId(2), receiver);
  network.SetLastingCut(NodeId(1), NodeId(2));
  network.Heal();

  network.Send(NodeId(1), NodeId(2), Channel::kControl, "a");
  network.Send(NodeId(2), NodeId(1), Channel::kControl, "b");
  network.Send(NodeId(3), NodeId(1), Channel::kControl, "c");
  scheduler.RunUntil(std::chrono::seconds(1));

  EXPECT_EQ(heard, "c");
}

// Node 1 calls node 2, which does with the call as the test says.
struct SimCallTest : testing::Test {
  void Serve(std::function<void(SimNetwork::Replier)> serve) {
    network.Attach(NodeId(2),
                   {.on_message = {},
                    .on_call = [serve = std::move(serve)](NodeId, CallKind, const std::string&,
                                                          SimNetwork::Replier reply) {
                      serve(std::move(reply));
                    }});
  }
  void Call() {
    transport.Call(NodeId(2), CallKind::kForward, "request", clock.Now() + std::chrono::seconds(1),
                   [&](Result<std::string> result) { results.push_back(std::move(result)); });
  }
  void Wait(Duration span) { scheduler.RunUntil(scheduler.now() + span); }

  SimScheduler scheduler{1, false};
  SimClock clock{scheduler, MonotonicTime{}, 0};
  SimExecutor executor{scheduler, clock};
  SimNetwork network{scheduler};
  SimTransport transport{network, NodeId(1), executor};
  std::vector<Result<std::string>> results;
};

TEST_F(SimCallTest, ACallIsAnsweredOnce) {
  Serve([](SimNetwork::Replier reply) { reply("reply"); });

  Call();
  Wait(std::chrono::seconds(2));

  ASSERT_EQ(results.size(), 1u);
  EXPECT_EQ(results[0].value(), "reply");
}

TEST_F(SimCallTest, ADroppedReplyIsToldSoonAndALostOneAtTheDeadline) {
  Serve([](const SimNetwork::Replier&) {});
  Call();
  Wait(std::chrono::milliseconds(10));
  ASSERT_EQ(results.size(), 1u);
  EXPECT_EQ(results[0].error().code(), ErrorCode::kOutcomeUnknown);

  Serve([&](SimNetwork::Replier reply) {
    network.Cut(NodeId(2), NodeId(1));
    reply("lost");
  });
  Call();
  Wait(std::chrono::milliseconds(900));
  EXPECT_EQ(results.size(), 1u);
  Wait(std::chrono::milliseconds(200));

  ASSERT_EQ(results.size(), 2u);
  EXPECT_EQ(results[1].error().code(), ErrorCode::kOutcomeUnknown);
}

TEST_F(SimCallTest, ACallToNobodyIsNotTakenForOneThatLeft) {
  std::set<ErrorCode> codes;
  for (int i = 0; i < 50; ++i) Call();
  Wait(std::chrono::seconds(2));

  ASSERT_EQ(results.size(), 50u);
  for (const auto& result : results) codes.insert(result.error().code());
  EXPECT_EQ(codes, (std::set{ErrorCode::kUnavailable, ErrorCode::kOutcomeUnknown}));
}

// A reply that no command gives, to whatever comes.
TEST(ProbeTest, AReplyThatTheCommandsBeforeDoNotExplainIsFound) {
  Random random(1);
  for (int i = 0; i < 20; ++i) {
    Probe probe;
    std::optional<std::string> wrong;
    do {
      probe.NextCommands(random, 1);
      wrong = probe.OnReply(Reply::Bulk("another"));
    } while (!wrong && probe.IsUnderWay());
    EXPECT_TRUE(wrong);
  }
}

TEST(ProbeTest, AnUnknownOutcomeEndsTheProbe) {
  Random random(1);
  Probe probe;
  probe.NextCommands(random, 1);
  probe.GiveUp();

  EXPECT_FALSE(probe.IsUnderWay());
  EXPECT_EQ(probe.NextCommands(random, 1).front()[1], "probe:1:2");
}

TEST(WorkloadTest, SeveralKeysOfSeveralTypesTravelAsATransaction) {
  const KeyCommand command{.kind = KeyCommand::Kind::kMSet,
                           .keys = {"{m}a", "{m}h.f", "{m}z.m"},
                           .values = {"v1", "v2", "v3"}};

  EXPECT_FALSE(FitsOneCommand(command));
  EXPECT_EQ(TextOf(command, true), (std::vector<CommandText>{{"MULTI"},
                                                             {"SET", "{m}a", "v1"},
                                                             {"HSET", "{m}h", "f", "v2"},
                                                             {"ZADD", "{m}z", "3", "m"},
                                                             {"EXEC"}}));
  EXPECT_EQ(
      ToModel(command, true, Reply::Array({Reply::Ok(), Reply::Integer(1), Reply::Integer(0)})),
      Reply::Ok());
}

TEST(WorkloadTest, AScoreIsToTheModelWhatACounterIs) {
  const KeyCommand command{.kind = KeyCommand::Kind::kIncr, .keys = {"z.n"}};

  EXPECT_EQ(TextOf(command, false), (std::vector<CommandText>{{"ZINCRBY", "z", "1", "n"}}));
  EXPECT_EQ(ToModel(command, false, Reply::Bulk("7")), Reply::Integer(7));
  EXPECT_EQ(ToModel({.keys = {"z.m"}}, false, Reply::Bulk("7")), Reply::Bulk("v7"));
}

}  // namespace
}  // namespace seshat
