#include "cut_rounds.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <map>
#include <vector>

#include "seshat/base/random.h"

namespace seshat {
namespace {

using RoundState = CutRounds::State;

// Two shards on four nodes; the second is in a joint configuration. A deposed leader keeps
// appending until it hears of a higher term. No log is ever held.
class ShardsModel {
 public:
  static constexpr std::uint64_t kNodes = 4;

  explicit ShardsModel(Random& random) : random_(random) {
    for (Shard& shard : shards_) shard.members.voters = {NodeId(1), NodeId(2), NodeId(3)};
    shards_[1].members.voters_outgoing = {NodeId(2), NodeId(3), NodeId(4)};
    for (Shard& shard : shards_) Elect(shard);
  }

  NodeId AnyNode() { return NodeId(1 + random_.Below(kNodes)); }
  void Step() {
    Shard& shard = shards_[random_.Below(shards_.size())];
    if (random_.Chance(1, 4)) return Elect(shard);
    CutPosition& replica = shard.replicas[AnyNode()];
    if (replica.index == LogIndex{}) return;
    replica.index = replica.index.Next();
    if (replica.term == shard.end.term) shard.end = replica;
  }
  std::vector<CutReplica> Report(NodeId node) {
    std::vector<CutReplica> report;
    for (Shard& shard : shards_) {
      const CutPosition& replica = shard.replicas[node];
      report.push_back({GroupId(report.size() + 1), replica.term, replica.index, shard.members});
    }
    return report;
  }
  std::map<GroupId, CutPosition> Ends() const {
    return {{GroupId(1), shards_[0].end}, {GroupId(2), shards_[1].end}};
  }

 private:
  struct Shard {
    Configuration members;
    std::map<NodeId, CutPosition> replicas;  // the index is 0 on a follower
    CutPosition end;                         // of the newest leader
  };

  // A candidate may have only the old or only the new half of a joint configuration in its log.
  void Elect(Shard& shard) {
    Configuration known;
    const bool is_old = shard.members.IsJoint() && random_.Chance(1, 2);
    known.voters = is_old ? shard.members.voters_outgoing : shard.members.voters;
    shard.end = {LogIndex(1 + random_.Below(3)), shard.end.term.Next()};
    const auto has_voted = [&](NodeId node) { return shard.replicas[node].term == shard.end.term; };
    while (!known.HasQuorum(has_voted)) shard.replicas[AnyNode()] = {{}, shard.end.term};
    shard.replicas[AnyNode()] = shard.end;
  }

  Random& random_;
  std::array<Shard, 2> shards_;
};

TEST(CutRoundsTest, AValidCutIsWhereTheNewestLeadersLogsEndedBetweenTheRounds) {
  struct InFlight {
    NodeId from;
    bool is_second = false;
    std::vector<CutReplica> replicas;
  };
  std::map<RoundState, int> outcomes;
  for (std::uint64_t seed = 0; seed < 5000; ++seed) {
    Random random(seed);
    ShardsModel model(random);
    CutRounds rounds({GroupId(1), GroupId(2)});
    std::vector<InFlight> sent;
    std::map<GroupId, CutPosition> between;
    for (int step = 0; step < 60 && rounds.state() <= RoundState::kSecondRound; ++step) {
      if (random.Chance(1, 6)) model.Step();
      const NodeId node = model.AnyNode();
      sent.push_back({node, rounds.state() == RoundState::kSecondRound, model.Report(node)});
      if (rounds.state() == RoundState::kFirstRound) between = model.Ends();
      const InFlight& arrived = sent[random.Below(sent.size())];
      arrived.is_second ? rounds.OnSecondReport(arrived.from, arrived.replicas)
                        : rounds.OnFirstReport(arrived.from, arrived.replicas);
    }

    ++outcomes[rounds.state()];
    ASSERT_TRUE(rounds.state() != RoundState::kValid || rounds.Positions() == between) << seed;
  }
  EXPECT_GT(outcomes[RoundState::kValid], 500);
  EXPECT_GT(outcomes[RoundState::kLogGrew], 100);
  EXPECT_GT(outcomes[RoundState::kLeaderChanged], 100);
}

TEST(CutRoundsTest, NeitherASilentFollowerNorARemovedReplicaStopsACut) {
  CutReplica leader{GroupId(1), Term(2), LogIndex(7)};
  leader.configuration.voters = {NodeId(1), NodeId(2), NodeId(3)};
  const CutReplica follower{GroupId(1), Term(2)};
  const CutReplica removed{GroupId(1), Term(9)};
  CutRounds rounds({GroupId(1)});

  rounds.OnFirstReport(NodeId(4), std::array{removed});
  rounds.OnFirstReport(NodeId(1), std::array{leader});
  rounds.OnSecondReport(NodeId(4), std::array{removed});
  rounds.OnSecondReport(NodeId(1), std::array{leader});
  EXPECT_EQ(rounds.state(), RoundState::kSecondRound);
  rounds.OnSecondReport(NodeId(2), std::array{follower});

  EXPECT_EQ(rounds.state(), RoundState::kValid);
}

TEST(CutRoundsTest, OneWrongClockDoesNotSetTheTime) {
  const UnixMillis right{1'000'000};
  const UnixMillis close{1'000'005};
  const UnixMillis group_time{1'003'000};

  for (const UnixMillis wrong : {UnixMillis{1}, UnixMillis{9'000'000}}) {
    EXPECT_EQ(ChooseCutTime(right, {right, close, wrong}, group_time), right);
    EXPECT_EQ(ChooseCutTime(wrong, {wrong, right, right}, wrong), right);
    EXPECT_EQ(ChooseCutTime(right, {right, wrong}, group_time), right);
    EXPECT_EQ(ChooseCutTime(wrong, {wrong, right}, group_time), right);
  }
}

}  // namespace
}  // namespace seshat
