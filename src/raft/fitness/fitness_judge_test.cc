#include "fitness/fitness_judge.h"

#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <set>
#include <utility>

#include "codec/fitness_codec.h"
#include "codec/message_codec.h"

namespace seshat {
namespace {

using namespace std::chrono_literals;

// Three judges that exchange reports. Node 1 leads.
class FitnessJudgeTest : public testing::Test {
 protected:
  struct Machine {
    Duration sync = 1ms;  // 0: it does none
    Duration read = 1ms;
    bool hangs = false;
    std::map<int, std::uint64_t> loss_percent;  // by peer
    FitnessSample sample;
  };

  FitnessJudgeTest() {
    status.id = NodeId(1);
    status.role = Role::kLeader;
    status.commit_index = LogIndex(10);
    status.configuration.voters = {NodeId(1), NodeId(2), NodeId(3)};
    for (const int id : {2, 3}) {
      FollowerStatus& follower = status.followers.emplace_back();
      follower.id = NodeId(id);
      follower.state = FollowerStatus::State::kReplicate;
      follower.match = status.commit_index;
      follower.recently_active = true;
    }
    Begin({});
  }

  void Begin(const FitnessOptions& options) {
    judges.clear();
    for (const int id : {1, 2, 3}) judges.try_emplace(id, options, now);
    Pass(3s);
  }
  FitnessSample Measure(int id) {
    Machine& machine = machines[id];
    DiskSample& disk = machine.sample.disk;
    disk = {.oldest_open = machine.hangs ? disk.oldest_open + 100ms : Duration(0)};
    if (machine.sync > 0ms) disk.log_syncs.Add(machine.sync);
    if (machine.read > 0ms) disk.reads.Add(machine.read);
    for (const int peer : {1, 2, 3}) {
      if (peer == id) continue;
      machine.sample.links[NodeId(peer)].segments += {100, machine.loss_percent[peer]};
    }
    return machine.sample;
  }
  // Whether node 1 wanted to hand over at any time.
  bool Pass(Duration span) {
    bool hands_over = false;
    for (const MonotonicTime end = now + span; now < end;) {
      now = now + 100ms;
      for (auto& [id, judge] : judges) {
        judge.Update(Measure(id), now);
        if (id == 1) hands_over |= Successor() != kNoNode;
        for (auto& [peer, other] : judges) {
          if (peer != id) other.OnReport(NodeId(id), judge.ReportFor(NodeId(peer)), now);
        }
      }
    }
    return hands_over;
  }
  void LoseBetween(int a, int b) { machines[a].loss_percent[b] = machines[b].loss_percent[a] = 5; }
  NodeId Successor(int group = 0) { return judges.at(1).ChooseSuccessor(GroupId(group), status); }
  Impairment Of(int id) { return judges.at(id).own().impairment; }

  MonotonicTime now;
  CoreStatus status;
  std::map<int, Machine> machines;
  std::map<int, FitnessJudge> judges;
};

TEST_F(FitnessJudgeTest, AStallActsAfterAnElectionTimeoutAndSpreadsTheGroups) {
  machines[1].hangs = true;

  EXPECT_FALSE(Pass(900ms));
  EXPECT_TRUE(Pass(100ms));
  EXPECT_EQ(Of(1), Impairment::kDiskStall);
  EXPECT_EQ((std::set{Successor(1), Successor(2)}), (std::set{NodeId(2), NodeId(3)}));
  EXPECT_TRUE(judges.at(1).ShouldYield());
  EXPECT_FALSE(judges.at(2).ShouldYield());
}

TEST_F(FitnessJudgeTest, SlownessActsOnlyIfItLasts) {
  for (const auto& [latency, impairment] : {std::pair(&Machine::sync, Impairment::kSlowSyncs),
                                            std::pair(&Machine::read, Impairment::kSlowReads)}) {
    machines[1].*latency = 200ms;
    EXPECT_FALSE(Pass(1200ms));
    EXPECT_TRUE(Pass(600ms));
    EXPECT_EQ(Of(1), impairment);

    machines[1].*latency = 1ms;
    Pass(300ms);
    EXPECT_FALSE(Pass(3s));
    EXPECT_EQ(Of(1), Impairment::kNone);
  }
}

// A sync is longer than a period, or the log waits for the syncs of other files.
TEST_F(FitnessJudgeTest, PeriodsInWhichNoSlowSyncEndsCountToo) {
  bool hands_over = false;
  for (int sync = 0; sync < 3; ++sync) {
    machines[1].sync = 0ms;
    machines[1].hangs = true;
    hands_over |= Pass(600ms);
    machines[1].sync = 700ms;
    machines[1].hangs = false;
    hands_over |= Pass(100ms);
    EXPECT_EQ(hands_over, sync == 2);
  }
  EXPECT_EQ(Of(1), Impairment::kSlowSyncs);
}

TEST_F(FitnessJudgeTest, WaitingForTheCpuIsNoSlownessOfTheDisk) {
  machines[1].sample.cpu_waits.Add(70ms);
  machines[1].sync = machines[1].read = 200ms;
  EXPECT_FALSE(Pass(5s));

  machines[1].sync = 500ms;
  EXPECT_TRUE(Pass(2s));
}

TEST_F(FitnessJudgeTest, SlownessInEveryOtherPeriodCounts) {
  for (int period = 0; period < 9; ++period) {
    machines[1].sync = period % 2 == 0 ? 200ms : 1ms;
    Pass(300ms);
  }

  EXPECT_EQ(Of(1), Impairment::kSlowSyncs);
}

TEST_F(FitnessJudgeTest, SlownessNeedsBothTheMinimumAndTheFactor) {
  machines[1].sync = 49ms;
  EXPECT_FALSE(Pass(5s));

  machines[1].sync = 100ms;
  machines[2].sync = machines[3].sync = 21ms;
  EXPECT_FALSE(Pass(5s));

  machines[2].sync = machines[3].sync = 20ms;
  EXPECT_TRUE(Pass(5s));
}

TEST_F(FitnessJudgeTest, AnIdleDiskKeepsItsFigure) {
  machines[1].sync = 0ms;
  Pass(60s);

  EXPECT_EQ(judges.at(1).sync_latency(), 1ms);
}

TEST_F(FitnessJudgeTest, PeersWithoutFiguresAreProbedInsteadOfTrusted) {
  machines[2].read = machines[3].read = 0ms;
  Begin({});
  EXPECT_FALSE(judges.at(2).WantsProbe());

  machines[1].read = 200ms;

  EXPECT_FALSE(Pass(5s));
  EXPECT_TRUE(judges.at(2).WantsProbe());
}

TEST_F(FitnessJudgeTest, SlowSyncsMakeOnlyIdleNodesProbe) {
  machines[1].sync = 200ms;
  machines[3].sync = 0ms;
  Pass(5s);

  EXPECT_FALSE(judges.at(1).WantsProbe());
  EXPECT_FALSE(judges.at(2).WantsProbe());
  EXPECT_TRUE(judges.at(3).WantsProbe());
}

TEST_F(FitnessJudgeTest, NothingMovesIfAllSlowDownOrStallSoonAfterTheLeader) {
  machines[1].read = 200ms;
  EXPECT_FALSE(Pass(1s));
  machines[2].read = machines[3].read = 200ms;
  EXPECT_FALSE(Pass(10s));
  EXPECT_EQ(Of(1), Impairment::kNone);

  machines[1].hangs = true;
  EXPECT_FALSE(Pass(500ms));
  machines[2].hangs = machines[3].hangs = true;
  EXPECT_FALSE(Pass(10s));
  EXPECT_FALSE(judges.at(1).ShouldYield());
}

TEST_F(FitnessJudgeTest, SlownessThatFollowsTheLeadershipStopsMovingItButAStallDoesNot) {
  for (const int id : {2, 3}) {
    machines[id].read = 200ms;
    Pass(5s);
    machines[id].read = 1ms;
  }
  machines[1].read = 200ms;
  EXPECT_FALSE(Pass(10s));

  machines[1].hangs = true;
  EXPECT_TRUE(Pass(1s));
}

TEST_F(FitnessJudgeTest, LowSpaceMovesLeadershipOnlyToANodeWithSpace) {
  machines[1].sample.is_low_on_space = machines[2].sample.is_low_on_space = true;
  Pass(100ms);
  EXPECT_EQ(Successor(), NodeId(3));

  machines[3].sample.is_low_on_space = true;
  Pass(100ms);
  EXPECT_EQ(Successor(), kNoNode);
}

TEST_F(FitnessJudgeTest, LowSpaceRefusesWritesOnlyAfterTheTimeForATransfer) {
  machines[1].sample.is_low_on_space = true;
  Pass(900ms);
  EXPECT_TRUE(judges.at(1).DefersWriteRefusal(now));
  Pass(100ms);
  EXPECT_FALSE(judges.at(1).DefersWriteRefusal(now));

  machines[2].sample.is_low_on_space = machines[3].sample.is_low_on_space = true;
  Pass(100ms);
  EXPECT_FALSE(judges.at(3).DefersWriteRefusal(now));
}

TEST_F(FitnessJudgeTest, PacketLossIsBlamedOnlyOnANodeWithSeveralBadLinks) {
  LoseBetween(1, 2);
  EXPECT_FALSE(Pass(5s));
  EXPECT_TRUE(judges.at(3).WantsTraffic());

  LoseBetween(1, 3);
  EXPECT_TRUE(Pass(1s));
  EXPECT_EQ(Of(1), Impairment::kPacketLoss);
  EXPECT_EQ(Of(2), Impairment::kNone);
}

TEST_F(FitnessJudgeTest, ALeaderThatLosesPacketsDoesNotWaitForItsFollowersToCatchUp) {
  LoseBetween(1, 2);
  LoseBetween(1, 3);
  Pass(2s);

  status.followers[0].match = LogIndex(9);
  EXPECT_EQ(Successor(), NodeId(3));
  status.followers[1].recently_active = false;
  EXPECT_EQ(Successor(), NodeId(3));

  status.configuration.voters.back() = status.followers[1].id = NodeId(4);  // it sends no reports
  EXPECT_EQ(Successor(), kNoNode);
}

TEST_F(FitnessJudgeTest, ALeaderThatLosesPacketsStaysIfTheOthersCannotVote) {
  machines[3].hangs = true;
  Pass(2s);
  LoseBetween(1, 2);
  LoseBetween(1, 3);

  EXPECT_FALSE(Pass(5s));
  EXPECT_EQ(Of(1), Impairment::kPacketLoss);
}

TEST_F(FitnessJudgeTest, PacketLossEverywhereMovesNothing) {
  LoseBetween(1, 2);
  LoseBetween(1, 3);
  LoseBetween(2, 3);

  EXPECT_FALSE(Pass(10s));
}

TEST_F(FitnessJudgeTest, ANodeThatWasPausedIsChosenLastUntilItsProbationEnds) {
  machines[2].sample.was_paused = machines[1].hangs = true;
  Pass(100ms);
  machines[2].sample.was_paused = false;

  Pass(29s);
  EXPECT_EQ(Of(2), Impairment::kNone);
  EXPECT_EQ(Successor(), NodeId(3));
  Pass(2s);
  EXPECT_EQ(Successor(), NodeId(2));
}

TEST_F(FitnessJudgeTest, TheGroupMustBeAbleToDoWithoutTheLeader) {
  machines[1].sync = 200ms;
  Pass(3s);
  const auto successor_if = [&](auto change) {
    CoreStatus changed = status;
    change(changed);
    return judges.at(1).ChooseSuccessor(GroupId(0), changed);
  };

  EXPECT_EQ(Successor(), NodeId(2));
  EXPECT_EQ(successor_if([](CoreStatus& s) { s.followers[0].match = LogIndex(9); }), NodeId(3));
  EXPECT_EQ(successor_if([](CoreStatus& s) { s.configuration.voters = {NodeId(3)}; }), NodeId(3));
  EXPECT_EQ(successor_if([](CoreStatus& s) { s.followers[1].recently_active = false; }), kNoNode);
  EXPECT_EQ(successor_if([](CoreStatus& s) { s.configuration_index = LogIndex(11); }), kNoNode);
  EXPECT_EQ(successor_if([](CoreStatus& s) { s.role = Role::kFollower; }), kNoNode);
}

TEST_F(FitnessJudgeTest, SwitchedOffItOnlyReports) {
  Begin({.hands_over = false});
  machines[1].hangs = true;

  EXPECT_FALSE(Pass(5s));
  EXPECT_EQ(Of(1), Impairment::kDiskStall);
  EXPECT_FALSE(judges.at(1).ShouldYield());
}

TEST_F(FitnessJudgeTest, RequestedTransfersAvoidAnUnfitNode) {
  const auto resolve = [&](NodeId to) { return judges.at(1).ResolveTransferee({}, status, to); };
  EXPECT_EQ(resolve(kNoNode).value(), kNoNode);

  machines[2].hangs = true;
  Pass(1s);

  EXPECT_EQ(resolve(kNoNode).value(), NodeId(3));
  EXPECT_EQ(resolve(NodeId(3)).value(), NodeId(3));
  EXPECT_EQ(resolve(NodeId(2)).error().message(),
            "node 2 is unfit to lead: its disk does not respond");
}

TEST_F(FitnessJudgeTest, TheReportOfASilentPeerIsForgotten) {
  judges.erase(3);
  Pass(4s);

  EXPECT_FALSE(judges.at(1).peers().contains(NodeId(3)));
}

TEST(FitnessCodecTest, AReportRoundTripsAndIsAnEmptyBatchToEarlierReleases) {
  const FitnessReport report{.impairment = Impairment::kSlowReads,
                             .recent = Impairment::kDiskStall,
                             .is_low_on_space = true,
                             .oldest_open = 1s,
                             .sync_latency = 2ms,
                             .read_latency = 3us,
                             .to_recipient = {5, 4},
                             .to_others = {7, 6},
                             .relays = {{NodeId(8), NodeId(9)}}};

  const std::string bytes = EncodeFitnessReport(report);

  EXPECT_TRUE(IsFitnessReport(bytes));
  EXPECT_EQ(DecodeFitnessReport(bytes).value(), report);
  EXPECT_TRUE(DecodeMessageBatch(bytes).value().empty());
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(DecodeFitnessReport(bytes.substr(0, size)).has_value()) << size;
  }
}

}  // namespace
}  // namespace seshat
