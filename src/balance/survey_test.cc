#include "survey.h"

#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <memory>
#include <vector>

#include "load_rules.h"

namespace seshat {
namespace {

using std::chrono::hours;
using std::chrono::seconds;

// Three nodes, of which node 1 leads all 100 shards. The tests look at shard 2.
class SurveyTest : public testing::Test {
 protected:
  SurveyTest() {
    const std::vector<NodeId> all{NodeId(1), NodeId(2), NodeId(3)};
    for (const NodeId node : all) {
      state_.members.emplace_back().id = node;
      reports_[node.value()].uptime = hours(1);
    }
    for (GroupId group(1); group <= GroupId(100); group = group.Next()) {
      state_.shards.push_back({.group = group, .slots = {}, .replicas = all, .wanted = all});
      reports_[1].led.push_back({.group = group, .leader = NodeId(1), .term = Term(1)});
    }
    Pass(2);
  }

  // Each second every node reports.
  void Pass(int count) {
    for (int i = 0; i < count; ++i) {
      now_ = now_ + seconds(1);
      survey_.Observe(std::make_shared<ClusterState>(state_), now_);
      for (auto& [node, report] : reports_) {
        told_[node] = survey_.OnReport(NodeId(node), report);
        report.known_term = told_[node].term;
        report.known_version = told_[node].version;
      }
    }
  }
  // Node 1 has not noticed, and goes on reporting the shard.
  void ElectNode2() {
    reports_[2].led = {{.group = GroupId(2), .leader = NodeId(2), .term = Term(2)}};
    Pass(1);
  }
  void SetLoad(std::uint64_t node, double commands, double cpu = 0) {
    reports_[node].load = {.cpu = {.of_quota = cpu}, .traffic = {{GroupId(2), {commands}}}};
  }
  ShardCondition Second() const { return survey_.Condition().shards[1]; }

  ClusterState state_;
  MonotonicTime now_{hours(2)};
  Survey survey_{{.split_load = 100'000, .rest = seconds(20)}, Term(5), {}};
  std::map<std::uint64_t, NodeReport> reports_;
  std::map<std::uint64_t, Briefing> told_;
};

TEST_F(SurveyTest, AShardIsColdSinceItsLastLoadOrChange) {
  SetLoad(1, static_cast<double>(ColdLoadMax({}) + 1));
  Pass(1);
  SetLoad(1, static_cast<double>(ColdLoadMax({})));
  Pass(31);
  EXPECT_EQ(Second().cold_for, seconds(30));

  state_.shards[1].slots = SlotSet::All();
  Pass(3);
  EXPECT_EQ(Second().cold_for, seconds(2));
}

TEST_F(SurveyTest, AShardWithFewCommandsOnABusyNodeIsNotCold) {
  SetLoad(3, 5, kColdCpu);
  Pass(30);
  EXPECT_EQ(Second().cold_for, seconds(0));

  SetLoad(3, 0, kColdCpu);
  Pass(11);
  EXPECT_EQ(Second().cold_for, seconds(10));
}

TEST_F(SurveyTest, AddsUpTheCommandsOfAllNodesThatReportAndTellsThem) {
  SetLoad(1, 100, 0.9);
  SetLoad(2, 30);
  SetLoad(3, 5);
  Pass(10);
  EXPECT_EQ(Second().traffic.commands, 135);
  EXPECT_EQ(Second().forwarded, 35);
  EXPECT_EQ(survey_.Condition().nodes[0].busy_for, seconds(10));
  EXPECT_EQ(told_[3].load.value().cpu.at(NodeId(1)).of_quota, 0.9);

  reports_.erase(2);
  Pass(4);
  EXPECT_EQ(Second().traffic.commands, 105);
}

TEST_F(SurveyTest, ContinuesASpreadingThatItFindsUnderWay) {
  state_.moves.push_back(
      {.from = GroupId(2), .to = GroupId(3), .slots = {}, .reason = std::string(kForAllNodes)});
  Pass(100);
  state_.moves.clear();
  Pass(10);
  EXPECT_TRUE(survey_.Condition().is_spreading);
  Pass(30);
  EXPECT_FALSE(survey_.Condition().is_spreading);
}

TEST_F(SurveyTest, TellsANewLeaderAtOnceAndIgnoresADeposedOne) {
  ElectNode2();
  EXPECT_EQ(told_[3].shards.at(0), reports_[2].led[0]);
  EXPECT_LE(told_[3].shards.size(), 33u);

  survey_.OnReport(NodeId(1), reports_[1]);
  EXPECT_EQ(Second().leader, NodeId(2));
}

TEST_F(SurveyTest, TellsEverythingToANodeThatWasBriefedInAnotherTerm) {
  reports_[3].known_term = Term(4);
  Pass(1);
  EXPECT_EQ(told_[3].shards.size(), 100u);
}

TEST_F(SurveyTest, HoldsALeaderThatSomebodyElseHasChosenForAWhile) {
  ElectNode2();
  Pass(19);
  EXPECT_TRUE(Second().is_leader_held);
  Pass(1);
  EXPECT_FALSE(Second().is_leader_held);
}

TEST_F(SurveyTest, DoesNotHoldTheSuccessorOfANodeThatRestarted) {
  ElectNode2();
  reports_[1] = {};
  Pass(1);
  EXPECT_FALSE(Second().is_leader_held);
}

TEST_F(SurveyTest, OrdersAHandOverOnceAndPausesWhenItFails) {
  survey_.OnStep({.shard = GroupId(2), .leader = NodeId(2), .text = "why"});
  Pass(1);
  EXPECT_EQ(told_[1].hand_overs.at(GroupId(2)), NodeId(2));
  EXPECT_EQ(told_[3].steps.at(0), "why");
  EXPECT_EQ(Second().leader, NodeId(2));

  Pass(5);
  EXPECT_TRUE(told_[1].hand_overs.empty());
  EXPECT_EQ(Second().leader, NodeId(1));
  EXPECT_TRUE(Second().is_leader_held);
}

TEST_F(SurveyTest, HoldsAShardFromTheEndOfAMoveByHand) {
  state_.moves.push_back(
      {.from = GroupId(2), .to = GroupId(3), .slots = {}, .reason = std::string(kByOperator)});
  Pass(30);
  state_.moves.clear();
  Pass(20);
  EXPECT_TRUE(Second().is_held);
  Pass(1);
  EXPECT_FALSE(Second().is_held);
}

TEST_F(SurveyTest, ALoadMustLastToBeHot) {
  SetLoad(1, 1'000'000);
  Pass(21);
  EXPECT_FALSE(Second().is_hot);
  Pass(1);
  EXPECT_TRUE(Second().is_hot);
}

TEST_F(SurveyTest, ItsOwnPauseIsNotTheSilenceOfOthers) {
  reports_.erase(1);
  Pass(10);
  EXPECT_EQ(survey_.Condition().nodes[0].silence, seconds(10));
  EXPECT_EQ(Second().leader, kNoNode);

  now_ = now_ + hours(1);
  Pass(1);
  EXPECT_FALSE(survey_.IsComplete());
  EXPECT_EQ(survey_.Condition().nodes[0].silence, kSilentAfter);
  EXPECT_EQ(Second().unchanged_for, seconds(0));
}

TEST_F(SurveyTest, ANodeIsBehindWhileItReportsThat) {
  for (const bool is_behind : {true, false}) {
    reports_[3].is_behind = is_behind;
    Pass(1);
    EXPECT_EQ(survey_.Condition().nodes[2].is_behind, is_behind);
  }
}

TEST(ReportsTest, ComeBackFromTheirBytesAndOtherBytesAreRefused) {
  const ShardFigures figures{GroupId(2), NodeId(3), Term(4), 5, 6, 7, 8, true};
  const CpuUse cpu{0.5, 0.25, "raft-1"};
  const NodeLoad load{cpu, 9, {{GroupId(2), {9, 3, 2, 1, 0.5, {{Slot(7), 2}}}}}};
  const LoadSummary summary{{{NodeId(3), cpu}}, {"key", "a", "b", true, true, Slot(0), 8}};
  const NodeReport report{{figures}, seconds(1), seconds(2), true, true, Term(3), 4, 5, 6, load};
  const Briefing briefing{Term(1), 2, {figures}, {{GroupId(2), NodeId(1)}}, {"step"}, summary};

  EXPECT_EQ(DecodeNodeReport(EncodeNodeReport(report)), report);
  EXPECT_EQ(DecodeBriefing(EncodeBriefing(briefing)), briefing);
  for (const char* bytes : {"", "\x07\xff"}) {
    EXPECT_FALSE(DecodeNodeReport(bytes));
    EXPECT_FALSE(DecodeBriefing(bytes));
  }
}

}  // namespace
}  // namespace seshat
