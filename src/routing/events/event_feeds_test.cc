// Clients of a node that has no replica of their shard: events, topology, redirection, WAIT.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "events/event_pages.h"
#include "test_node.h"

namespace seshat {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using ::testing::StartsWith;

// Shard 2 has all slots. It is on nodes 2 and 3, and node 2 leads it. Clients use node 1.
class RemoteShardTest : public ::testing::Test {
 protected:
  static constexpr GroupId kShard{2};
  static constexpr std::size_t kLargePageBytes = 1000;

  RemoteShardTest() {
    for (std::uint64_t id : {1, 2, 3}) StartNode(id);
    AddReplica(2);
    AddReplica(3);
  }
  ~RemoteShardTest() override {
    for (auto& [id, replica] : replicas_) replica->DropWaiting();
    if (lost_leader_ != nullptr) lost_leader_->DropWaiting();
  }

  void StartNode(std::uint64_t id) {
    ServiceOptions options;
    options.node = NodeId(id);
    options.first_session = ++starts_ * kSessionsOfANode;
    nodes_[id] = std::make_unique<TestNode>(options);
    nodes_[id]->group->self = NodeId(id);
    Place({NodeId(2), NodeId(3)});
  }
  // On no nodes: there is no such shard yet.
  void Place(const std::vector<NodeId>& voters) {
    for (auto& [id, node] : nodes_) {
      ClusterState state = *node->cluster.Get();
      state.shards.resize(1);
      state.shards[0].slots = {};
      if (!voters.empty()) {
        state.shards.push_back({.group = kShard, .slots = SlotSet::All(), .replicas = voters});
      }
      node->cluster.Publish(std::move(state));
    }
  }
  void AddReplica(std::uint64_t id) {
    TestNode& node = *nodes_[id];
    AppliedState with_all_slots;  // without an entry it would have none
    with_all_slots.index = LogIndex(1);
    StateBatch batch;
    batch.ops.push_back({std::string(kAppliedRowKey), EncodeAppliedState(with_all_slots)});
    node.store.Write(kShard, std::move(batch));
    const auto replica = std::make_shared<TestGroup>(node.loop, node.store, kShard);
    replica->self = NodeId(id);
    replica->leader = NodeId(2);
    replica->applies_at_once = false;
    replicas_[id] = replica;
    node.service().AddDataGroup(kShard, replica, replica->machine->info());
    for (const std::string& command : log_) replica->ApplyFromElsewhere(command);
  }
  void LoseLeader() {
    cut_off_.insert(2);
    lost_leader_ = replicas_.extract(2).mapped();
    replicas_[3]->leader = NodeId(3);
    replicas_[3]->term = Term(8);
  }
  void Commit(Proposal proposal, const TestGroup* proposer) {
    log_.push_back(proposal.command);
    for (auto& [id, replica] : replicas_) {
      if (replica.get() != proposer) {
        replica->ApplyFromElsewhere(log_.back());
        continue;
      }
      replica->proposals.push_back(std::exchange(proposal, {}));
      replica->ApplyAll();
    }
  }
  void Write(const std::vector<std::string>& command) {
    Proposal proposal;
    proposal.command = EncodedCommand(command);
    Commit(std::move(proposal), nullptr);
  }
  void Carry(std::uint64_t from, TestTransport::PendingCall call) {
    ++calls_;
    const std::uint64_t to = call.to.value();
    const bool is_poll = std::holds_alternative<EventPoll>(DecodePeerRequest(call.request).value());
    const auto is_lost = [=, this] {
      return cut_off_.contains(from) || cut_off_.contains(to) || (is_poll && loses_polls_);
    };
    if (to == silent_) {
      return nodes_[from]->loop.PostAt(call.deadline, [done = std::move(call.done)]() mutable {
        done(MakeError(ErrorCode::kOutcomeUnknown, "timeout"));
      });
    }
    if (is_lost()) return call.done(MakeError(ErrorCode::kUnavailable, "not connected"));
    if (is_poll && page_transfer_time_ > 0s) call.done = Delay(*nodes_[from], call);
    nodes_[to]->service().OnCall(
        NodeId(from), call.request,
        [is_lost, done = std::move(call.done)](std::string bytes) mutable {
          if (is_lost()) return done(MakeError(ErrorCode::kOutcomeUnknown, "the stream broke"));
          done(std::move(bytes));
        });
  }
  // Wraps `call.done`, so that a large reply arrives late or times out.
  UniqueFunction<void(Result<std::string>)> Delay(TestNode& caller,
                                                  TestTransport::PendingCall& call) {
    return [this, &caller, deadline = call.deadline,
            done = std::move(call.done)](Result<std::string> reply) mutable {
      if (!reply || reply->size() < kLargePageBytes) return done(std::move(reply));
      const MonotonicTime arrival = caller.loop.Now() + page_transfer_time_;
      if (arrival > deadline) reply = MakeError(ErrorCode::kOutcomeUnknown, "timeout");
      caller.loop.PostAt(std::min(arrival, deadline),
                         [done = std::move(done), reply]() mutable { done(std::move(reply)); });
    };
  }
  void Pass(Duration time) {
    for (; time > 0ms; time -= 10ms) {
      for (auto& [id, node] : nodes_) {
        if (id == frozen_) continue;
        node->loop.Advance(10ms);
        for (auto& call : std::exchange(node->transport.calls, {})) Carry(id, std::move(call));
      }
      for (auto& [id, replica] : replicas_) {
        for (auto& each : std::exchange(replica->proposals, {}))
          Commit(std::move(each), replica.get());
      }
    }
  }
  std::string Ask(TestClient& client, TestClient::Command command) {
    std::string reply = client.Run(std::move(command));
    for (int i = 0; i < 50 && reply.empty(); ++i) reply = Heard(client, 10ms);
    return reply;
  }
  std::string Heard(TestClient& client, Duration time = 2s) {
    Pass(time);
    return client.Received();
  }
  void ListenToSets(TestClient& client) {
    ASSERT_EQ(Ask(client, {"CONFIG", "SET", "notify-keyspace-events", "E$"}), "+OK\r\n");
    ASSERT_THAT(Ask(client, {"SUBSCRIBE", "__keyevent@0__:set"}), HasSubstr("subscribe"));
  }
  // The messages about keys of one letter each.
  static std::string SetsOf(std::string_view keys) {
    std::string messages;
    for (char key : keys) {
      messages += "*3\r\n$7\r\nmessage\r\n$18\r\n__keyevent@0__:set\r\n$1\r\n";
      messages += {key, '\r', '\n'};
    }
    return messages;
  }
  std::uint64_t WaitingInShard() { return replicas_[3]->machine->info()->waiting_clients; }

  std::map<std::uint64_t, std::unique_ptr<TestNode>> nodes_;
  std::map<std::uint64_t, std::shared_ptr<TestGroup>> replicas_;
  std::shared_ptr<TestGroup> lost_leader_;
  std::vector<std::string> log_;
  std::set<std::uint64_t> cut_off_;
  std::uint64_t frozen_ = 0;  // this node never answers the polls that it holds
  std::uint64_t silent_ = 0;  // calls to this node time out
  bool loses_polls_ = false;
  Duration page_transfer_time_ = 0s;  // from kLargePageBytes on
  std::uint64_t starts_ = 0;
  int calls_ = 0;
};

TEST_F(RemoteShardTest, NothingIsAskedOrRecordedOnceNobodyListens) {
  TestClient client(*nodes_[1]);
  ListenToSets(client);
  client.Disconnect();
  Pass(12s);
  calls_ = 0;

  Write({"SET", "a", "1"});
  Pass(5s);

  EXPECT_EQ(calls_, 0);
  EXPECT_TRUE(replicas_[2]->machine->info()->events.Read({}).entries.empty());
}

TEST_F(RemoteShardTest, ASubscriberHearsAllBehindItsReplyAndNothingOlder) {
  TestClient elsewhere(*nodes_[2]);
  ListenToSets(elsewhere);
  Write({"SET", "a", "1"});
  TestClient client(*nodes_[1]);

  ListenToSets(client);
  Write({"SET", "b", "1"});

  EXPECT_EQ(Heard(client), SetsOf("b"));
}

TEST_F(RemoteShardTest, AScriptsMessageKeepsItsPlaceAmongKeyspaceEvents) {
  TestClient subscriber(*nodes_[1]);
  TestClient writer(*nodes_[1]);
  ListenToSets(subscriber);

  EXPECT_EQ(Ask(writer, {"EVAL",
                         "redis.call('set', 'a', 1) redis.call('publish', ARGV[1], 'm') "
                         "return redis.call('set', 'a', 2)",
                         "1", "a", "__keyevent@0__:set"}),
            "+OK\r\n");

  EXPECT_EQ(Heard(subscriber), SetsOf("ama"));
}

TEST_F(RemoteShardTest, EventsGoOnAtAnotherReplica) {
  TestClient client(*nodes_[1]);
  ListenToSets(client);
  Write({"SET", "a", "1"});
  EXPECT_EQ(Heard(client, 30s), SetsOf("a"));

  Write({"SET", "b", "1"});
  LoseLeader();
  Write({"SET", "c", "1"});
  Write({"SET", "d", "1"});

  EXPECT_EQ(Heard(client), SetsOf("bcd"));
}

TEST_F(RemoteShardTest, ABlockedClientDoesNotWaitForThePollOfAFormerLeader) {
  TestClient consumer(*nodes_[1]);
  TestClient producer(*nodes_[1]);
  Ask(consumer, {"BLPOP", "q", "0"});
  LoseLeader();
  frozen_ = 2;

  ASSERT_EQ(Ask(producer, {"RPUSH", "q", "a"}), ":1\r\n");

  EXPECT_EQ(Heard(consumer, 300ms), "*2\r\n$1\r\nq\r\n$1\r\na\r\n");
}

TEST_F(RemoteShardTest, PollsResumeAtTheLeaderAndNotAtTheirLastSource) {
  TestClient consumer(*nodes_[1]);
  Ask(consumer, {"BLPOP", "q", "0"});
  replicas_[2]->leader = NodeId(3);
  Write({"RPUSH", "q", "a"});
  ASSERT_EQ(Heard(consumer, 300ms), "*2\r\n$1\r\nq\r\n$1\r\na\r\n");
  replicas_[2]->leader = NodeId(2);
  lost_leader_ = replicas_.extract(3).mapped();
  frozen_ = 3;

  Ask(consumer, {"BLPOP", "q", "0"});
  Write({"RPUSH", "q", "b"});

  EXPECT_EQ(Heard(consumer, 300ms), "*2\r\n$1\r\nq\r\n$1\r\nb\r\n");
}

TEST_F(RemoteShardTest, SubscribeWaitsForASilentNodeOnlyOnce) {
  ClusterState state = *nodes_[1]->cluster.Get();
  state.feature_level = kFeatureLevelMax;
  nodes_[1]->cluster.Publish(state);
  TestClient client(*nodes_[1]);
  LoseLeader();
  nodes_[1]->transport.answers_at_once = nullptr;
  silent_ = 2;

  ASSERT_EQ(client.Run({"SUBSCRIBE", "news"}), "");

  // The poll of node 2 times out after 2 s, and the announcement to it after 1 s.
  EXPECT_EQ(Heard(client, 1900ms), "");
  EXPECT_THAT(Heard(client, 350ms), HasSubstr("subscribe"));
}

TEST_F(RemoteShardTest, SubscribeDoesNotWaitForThePollOfAnEarlierSubscriber) {
  // Each subscriber outlasts the interest that its command announced, and leaves at another point
  // of a held poll.
  for (Duration stay = 6s; stay < 7s; stay += 100ms) {
    TestClient client(*nodes_[1]);

    const std::string at_once = client.Run({"SUBSCRIBE", "news"});

    EXPECT_THAT(at_once + Heard(client, 50ms), HasSubstr("subscribe"));
    Pass(stay);
    client.Disconnect();
    Pass(400ms);  // the node notices that nobody listens
  }
}

TEST_F(RemoteShardTest, ABlockedClientGetsALargeElementOverASlowLink) {
  const std::string element(kLargePageBytes, 'e');
  page_transfer_time_ = 5s;
  TestClient consumer(*nodes_[1]);
  Ask(consumer, {"BLPOP", "q", "0"});

  Write({"RPUSH", "q", element});

  EXPECT_THAT(Heard(consumer, 30s), HasSubstr(element));
}

TEST_F(RemoteShardTest, EventsComeOnceWhileAReplicaComesAndGoes) {
  TestClient client(*nodes_[1]);
  ListenToSets(client);
  Write({"SET", "a", "1"});
  EXPECT_EQ(Heard(client), SetsOf("a"));

  AddReplica(1);
  Place({NodeId(1), NodeId(2), NodeId(3)});
  loses_polls_ = true;
  Write({"SET", "b", "1"});
  EXPECT_EQ(Heard(client), SetsOf("b"));

  replicas_.erase(1);
  Write({"SET", "c", "1"});
  Place({NodeId(2), NodeId(3)});
  loses_polls_ = false;
  EXPECT_EQ(Heard(client), SetsOf("c"));
}

TEST_F(RemoteShardTest, ANewShardIsHeardFromItsFirstEntry) {
  TestClient elsewhere(*nodes_[2]);
  ListenToSets(elsewhere);
  Place({});
  TestClient client(*nodes_[1]);
  ListenToSets(client);

  Write({"SET", "a", "1"});
  Place({NodeId(2), NodeId(3)});

  EXPECT_EQ(Heard(client), SetsOf("a"));
}

TEST_F(RemoteShardTest, ATrackingClientForgetsAllKeysAfterAGap) {
  TestClient client(*nodes_[1]);
  Write({"SET", "a", "0"});
  Ask(client, {"HELLO", "3"});
  ASSERT_EQ(Ask(client, {"CLIENT", "TRACKING", "ON", "BCAST"}), "+OK\r\n");
  Write({"SET", "a", "1"});
  EXPECT_EQ(Heard(client), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n");

  loses_polls_ = true;
  Write({"SET", "a", "2"});
  Pass(25s);
  loses_polls_ = false;

  EXPECT_EQ(Heard(client), ">2\r\n$10\r\ninvalidate\r\n_\r\n");
}

TEST_F(RemoteShardTest, AReplyWaitsForItsInvalidationButNotForEver) {
  TestClient reader(*nodes_[1]);
  TestClient writer(*nodes_[1]);
  Ask(reader, {"HELLO", "3"});
  ASSERT_EQ(Ask(reader, {"CLIENT", "TRACKING", "ON", "BCAST"}), "+OK\r\n");
  loses_polls_ = true;

  writer.Run({"SET", "a", "1"});

  EXPECT_EQ(Heard(writer, 150ms), "");
  EXPECT_EQ(Heard(writer, 1s), "+OK\r\n");
}

TEST_F(RemoteShardTest, TrackingBeginsWithoutAShardThatIsDownAndForgetsAllWhenItIsBack) {
  TestClient client(*nodes_[1]);
  Ask(client, {"HELLO", "3"});
  loses_polls_ = true;

  EXPECT_EQ(Ask(client, {"CLIENT", "TRACKING", "ON"}), "");
  EXPECT_EQ(Heard(client, 4s), "+OK\r\n");
  loses_polls_ = false;

  EXPECT_EQ(Heard(client), ">2\r\n$10\r\ninvalidate\r\n_\r\n");
}

TEST_F(RemoteShardTest, AWaitingClientIsServedByTheNextLeader) {
  TestClient client(*nodes_[1]);
  ASSERT_EQ(Ask(client, {"BZPOPMIN", "q", "0"}), "");

  LoseLeader();
  Write({"ZADD", "q", "1.5", "x"});

  EXPECT_EQ(Heard(client), "*3\r\n$1\r\nq\r\n$1\r\nx\r\n$3\r\n1.5\r\n");
}

TEST_F(RemoteShardTest, AClientGetsItsElementAlthoughItsNodeMissedTheEvent) {
  TestClient first(*nodes_[1]);
  TestClient second(*nodes_[1]);
  Ask(first, {"BLPOP", "q", "0"});
  Ask(second, {"BLPOP", "q", "0"});

  loses_polls_ = true;
  Write({"RPUSH", "q", "x"});
  Pass(25s);
  loses_polls_ = false;

  EXPECT_EQ(Heard(first), "*2\r\n$1\r\nq\r\n$1\r\nx\r\n");
  Write({"RPUSH", "q", "y"});
  EXPECT_EQ(Heard(second), "*2\r\n$1\r\nq\r\n$1\r\ny\r\n");
}

TEST_F(RemoteShardTest, TheWaitingClientsOfASilentNodeAreForgotten) {
  TestClient client(*nodes_[1]);
  Ask(client, {"BLPOP", "q", "0"});
  Pass(5s);
  ASSERT_EQ(WaitingInShard(), 1U);

  cut_off_.insert(1);
  Pass(4s);
  EXPECT_EQ(WaitingInShard(), 1U);
  Pass(3s);

  EXPECT_EQ(WaitingInShard(), 0U);
  cut_off_.clear();
  EXPECT_EQ(Heard(client), "-CLUSTERDOWN this node was away; not applied\r\n");
}

TEST_F(RemoteShardTest, ALeaderThatWasCutOffRemovesNoWaitingClientsWhenItReturns) {
  TestClient client(*nodes_[1]);
  Ask(client, {"BLPOP", "q", "0"});
  Pass(1s);
  LoseLeader();
  Pass(7s);
  ASSERT_FALSE(lost_leader_->proposals.empty());

  lost_leader_->leader = NodeId(3);
  lost_leader_->FailAll(/*outcome_known=*/true, NodeId(3));
  cut_off_.clear();
  Pass(2s);

  Write({"RPUSH", "q", "x"});
  EXPECT_EQ(Heard(client), "*2\r\n$1\r\nq\r\n$1\r\nx\r\n");
}

TEST_F(RemoteShardTest, ARefusedRemovalOfWaitingClientsIsProposedAgain) {
  TestClient client(*nodes_[1]);
  Ask(client, {"BLPOP", "q", "0"});
  Pass(1s);
  replicas_[2]->refusals = 1;

  cut_off_.insert(1);
  Pass(13s);

  EXPECT_EQ(replicas_[2]->refusals, 0U);
  EXPECT_EQ(WaitingInShard(), 0U);
}

TEST_F(RemoteShardTest, TheWaitingClientsOfAnEarlierStartAreForgotten) {
  {
    TestClient client(*nodes_[1]);
    Ask(client, {"BLPOP", "q", "0"});
    Pass(1s);
  }
  StartNode(1);
  ASSERT_EQ(WaitingInShard(), 1U);

  Pass(1s);

  EXPECT_EQ(WaitingInShard(), 0U);
}

TEST_F(RemoteShardTest, ReportsShowLeadersAndKeysOfOtherNodes) {
  TestClient client(*nodes_[1]);
  Write({"SET", "a", "1", "EX", "100"});
  EXPECT_THAT(Ask(client, {"INFO"}), HasSubstr("db0:keys=1,expires=1,"));
  EXPECT_THAT(Ask(client, {"CLUSTER", "NODES"}),
              HasSubstr("10.0.0.2:6379@7379 master - 0 0 7 connected 0-16383"));

  LoseLeader();

  const std::string nodes = Ask(client, {"CLUSTER", "NODES"});
  EXPECT_THAT(nodes, HasSubstr("10.0.0.3:6379@7379 master - 0 0 8 connected 0-16383"));
  EXPECT_THAT(nodes, HasSubstr("10.0.0.2:6379@7379 slave,fail"));
}

TEST_F(RemoteShardTest, OnlyThoseWhoAskForItAreRedirected) {
  TestClient client(*nodes_[1]);
  EXPECT_EQ(Ask(client, {"SET", "a", "1"}), "+OK\r\n");
  Ask(client, {"CONFIG", "SET", "cluster-redirect", "yes"});
  EXPECT_EQ(Ask(client, {"SET", "a", "1"}), "-MOVED 15495 10.0.0.2:6379\r\n");
  EXPECT_EQ(Ask(client, {"MSET", "a", "1", "b", "2"}), "+OK\r\n");
  Ask(client, {"CLIENT", "REDIRECT", "OFF"});
  EXPECT_EQ(Ask(client, {"SET", "a", "1"}), "+OK\r\n");

  TestClient of_follower(*nodes_[3]);
  Ask(of_follower, {"CLIENT", "REDIRECT", "ON"});
  EXPECT_THAT(Ask(of_follower, {"GET", "a"}), StartsWith("-MOVED"));
  Ask(of_follower, {"READONLY"});
  EXPECT_EQ(Ask(of_follower, {"GET", "a"}), "$1\r\n1\r\n");
}

TEST_F(RemoteShardTest, WaitAnswersTheLowestCountOfAllShards) {
  ClusterState state = *nodes_[1]->cluster.Get();
  state.shards[0].slots = SlotSet::All().Highest(1);
  state.shards[1].slots = state.shards[0].slots.Complement();
  nodes_[1]->cluster.Publish(state);
  TestClient client(*nodes_[1]);
  ASSERT_EQ(Ask(client, {"WAIT", "2", "0"}), "");

  replicas_[2]->replications.at(0).done(1U);
  EXPECT_EQ(Heard(client), "");
  nodes_[1]->group->replications.at(0).done(2U);

  EXPECT_EQ(Heard(client), ":1\r\n");
}

TEST(EventLogTest, ItGivesPagesAndTellsOfWhatItDropped) {
  EventLog log(2500);
  for (std::uint64_t i = 1; i <= 5; ++i) {
    const auto events = std::make_shared<ClientEvents>();
    events->messages.push_back({.text = std::string(1000, 'x')});
    log.Append({{LogIndex(i), Revision(10 * i), events}}, LogIndex(i), /*lacks_keys=*/false);
  }

  const EventPage first = log.Read(LogIndex(1), 1);
  const EventPage rest = log.Read(first.through);

  EXPECT_EQ(first.lost_through, Revision(20));
  EXPECT_EQ(first.through, LogIndex(3));
  EXPECT_TRUE(first.has_more);
  EXPECT_EQ(rest.entries.size(), 2U);
  EXPECT_FALSE(rest.lost_through || rest.has_more || rest.lacks_keys);
}

}  // namespace
}  // namespace seshat
