// A client gets the reply of every applied write, and a limit makes it wait instead of dropping
// one. Source: docs/design.md#retries.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <string>
#include <vector>

#include "seshat/keyspace/key_layout.h"
#include "shards_fixture.h"

namespace seshat {
namespace {

std::string JobOf(std::size_t number, std::size_t bytes) {
  return fmt::format("{:.<{}}", number, bytes);
}

std::string AsBulk(const std::string& text) {
  return fmt::format("${}\r\n{}\r\n", text.size(), text);
}

// Pops with commands of every kind, and compares the replies with those of a queue.
void ExpectPipelinesToDeliverEveryJob(TestClient& client, const std::string& other_key) {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    Random random(seed);
    client.Run({"DEL", "q", other_key});
    std::vector<Words> commands;
    std::string expected;
    for (std::size_t i = 1, moved = 0; i <= 40; ++i) {
      const std::string job =
          JobOf(i, std::size_t{100} << random.Below(random.Chance(1, 4) ? 14 : 8));
      client.Run({"RPUSH", "q", job});
      const std::uint64_t kind = random.Below(5);
      if (kind == 0) commands.push_back({"LINDEX", "q", "0"});
      if (kind <= 1) commands.push_back({"LPOP", "q"});
      if (kind == 2) commands.push_back({"EVAL", "return redis.call('lpop', KEYS[1])", "1", "q"});
      if (kind == 3) commands.insert(commands.end(), {{"MULTI"}, {"LPOP", "q"}, {"EXEC"}});
      if (kind == 4) commands.push_back({"LMOVE", "q", other_key, "LEFT", "LEFT"});
      commands.push_back({"LLEN", other_key});
      moved += kind == 4 ? 1 : 0;
      expected += kind == 0 ? AsBulk(job) : kind == 3 ? "+OK\r\n+QUEUED\r\n*1\r\n" : "";
      expected += AsBulk(job) + fmt::format(":{}\r\n", moved);
    }

    ASSERT_TRUE(client.Pipeline(commands) == expected) << seed;
  }
}

ServiceOptions LowLimits() {
  ServiceOptions options;
  options.reply_bytes_max = 1 << 20;
  options.forward_bytes_max = 100'000;
  options.proposals_max = 4;
  return options;
}

class ReplyDeliveryTest : public testing::Test {
 protected:
  bool HasRows(std::string_view prefix) {
    return std::ranges::any_of(node_.store.Contents(kFirstDataGroup),
                               [&](const auto& row) { return row.first.starts_with(prefix); });
  }
  // What was proposed commits, but its leader does not learn of it.
  void LoseOutcomes() {
    std::vector<std::string> commands;
    commands.reserve(group_.proposals.size());
    for (const Proposal& proposal : group_.proposals) commands.push_back(proposal.command);
    group_.FailAll(/*outcome_known=*/false, kNoNode);
    for (const std::string& command : commands) group_.ApplyFromElsewhere(command);
    group_.applies_at_once = true;
    group_.leader = group_.self;
    node_.loop.Advance(std::chrono::milliseconds(20));
  }
  void PushTwoJobsOverTheLimit() { client_.Run({"RPUSH", "q", job_, job_}); }

  TestNode node_{LowLimits()};
  TestGroup& group_ = *node_.group;
  TestClient client_{node_};
  const std::string job_ = JobOf(1, 600'000);
};

TEST(ReplyRoomTest, PipelinesDeliverJobsOfAllSizes) {
  TestNode node;
  TestClient client(node);

  ExpectPipelinesToDeliverEveryJob(client, "done");
}

class ReplyDeliveryAcrossShardsTest : public ShardsTest {};

TEST_F(ReplyDeliveryAcrossShardsTest, PipelinesDeliverJobsOfAllSizes) {
  for (const char* const other_key : {"a", "b"})
    ExpectPipelinesToDeliverEveryJob(client_, other_key);
}

TEST_F(ReplyDeliveryTest, RepliesOfOneSizeTakeOneRoundAfterTheFirst) {
  for (int i = 0; i < 5; ++i) client_.Run({"RPUSH", "q", job_});
  const std::size_t batches = group_.batches;

  for (int i = 0; i < 5; ++i) ASSERT_TRUE(client_.Run({"LPOP", "q"}) == AsBulk(job_));

  EXPECT_EQ(group_.batches - batches, 6U);
}

TEST_F(ReplyDeliveryTest, ALargeReplySurvivesItsLeaderAndIsFreedAfterwards) {
  for (const Words& pop :
       {Words{"LPOP", "q"}, Words{"EVAL", "return redis.call('lpop', KEYS[1])", "1", "q"}}) {
    client_.Run({"RPUSH", "q", job_, job_});
    client_.Run(pop);
    group_.applies_at_once = false;
    client_.Run(pop);

    LoseOutcomes();
    node_.FailCalls();

    EXPECT_TRUE(client_.Received() == AsBulk(job_)) << pop[0];
    node_.loop.Advance(std::chrono::seconds(1));
    EXPECT_FALSE(HasRows(kStageRepliesRowPrefix));
  }
}

TEST_F(ReplyDeliveryTest, AWriteWhoseReplyIsOverTheLimitIsNotApplied) {
  PushTwoJobsOverTheLimit();
  const std::string refusal =
      "-ERR the reply would have 1200024 bytes, and the limit is 1048576 "
      "(limits.client_output_hard_bytes_max); not applied\r\n";

  EXPECT_EQ(client_.Pipeline({{"INCR", "n"},
                              {"LPOP", "q", "2"},
                              {"INCR", "n"},
                              {"EVAL", "return redis.call('lpop', KEYS[1], 2)", "1", "q"},
                              {"LLEN", "q"}}),
            ":1\r\n" + refusal + ":2\r\n" + refusal + ":2\r\n");
}

TEST_F(ReplyDeliveryTest, ABlockedClientTakesNothingIfItsReplyIsOverTheLimit) {
  TestClient worker(node_);
  worker.Run({"BLMPOP", "0", "1", "q", "LEFT", "COUNT", "2"});

  PushTwoJobsOverTheLimit();

  EXPECT_THAT(worker.Received(),
              testing::EndsWith("(limits.client_output_hard_bytes_max); not applied\r\n"));
  EXPECT_EQ(client_.Run({"LLEN", "q"}), ":2\r\n");
}

TEST_F(ReplyDeliveryTest, ABlockedClientReadsItsLargeReplyFromTheShard) {
  TestClient worker(node_);
  worker.Pipeline({{"BLMOVE", "q", "done", "LEFT", "LEFT", "0"}, {"PING"}});

  client_.Run({"RPUSH", "q", job_});

  EXPECT_TRUE(worker.Received() == AsBulk(job_) + "+PONG\r\n");
  node_.loop.Advance(std::chrono::seconds(1));
  EXPECT_FALSE(HasRows(kServedRowPrefix));
}

TEST_F(ReplyDeliveryTest, AWriteWaitsForMemoryBeforeItIsApplied) {
  client_.Run({"RPUSH", "q", job_});
  node_.memory->SetLimits(1 << 30, 1 << 20);
  ClientMemory other(node_.memory);
  MemoryCharge charge(&other, MemoryUse::kWrites);
  charge.Set(4 << 20);
  TestClient worker(node_);

  EXPECT_EQ(worker.Run({"LPOP", "q"}), "");
  EXPECT_EQ(client_.Run({"LLEN", "q"}), ":1\r\n");

  charge.Set(0);
  node_.loop.Advance(std::chrono::milliseconds(20));
  EXPECT_TRUE(worker.Received() == AsBulk(job_));
}

TEST_F(ReplyDeliveryTest, ALeaderThatIsLowOnSpaceStillFindsTheReplyOfAnEarlierCopy) {
  group_.applies_at_once = false;
  client_.Pipeline({{"INCR", "n"}, {"INCR", "n"}});
  group_.proposals.pop_back();
  node_.write_refusal = "the disk is full";

  LoseOutcomes();

  EXPECT_EQ(client_.Received(), ":1\r\n-MISCONF the disk is full; not applied\r\n");
}

TEST_F(ReplyDeliveryTest, WritesOverTheLimitWaitInOrderAndAreProposedOnce) {
  group_.applies_at_once = false;
  std::deque<TestClient> clients;
  for (int i = 0; i < 10; ++i) clients.emplace_back(node_).Pipeline({{"INCR", "n"}, {"INCR", "n"}});

  for (int round = 0; round < 5; ++round) {
    node_.loop.Advance(std::chrono::seconds(2));
    ASSERT_EQ(group_.proposals.size(), 4U);
    group_.ApplyAll();
  }

  node_.loop.Run();
  EXPECT_EQ(group_.batches, 10U);
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(clients[i].Received(), fmt::format(":{}\r\n:{}\r\n", 2 * i + 1, 2 * i + 2));
  }
}

TEST_F(ReplyDeliveryTest, AWriteThatWaitsTooLongIsRefusedAsNotApplied) {
  group_.applies_at_once = false;
  TestClient first(node_);
  first.Pipeline(std::vector<Words>(4, {"INCR", "n"}));
  client_.Run({"INCR", "n"});

  node_.loop.Advance(std::chrono::milliseconds(29'900));

  EXPECT_EQ(client_.Received(),
            "-TRYAGAIN timed out behind other writes (limits.request_ms_max); not applied\r\n");
}

TEST_F(ReplyDeliveryTest, ForwardedWritesWaitForTheWindowOfTheirLeader) {
  group_.leader = NodeId(2);
  std::deque<TestClient> clients;
  for (int i = 0; i < 5; ++i) clients.emplace_back(node_).Run({"SET", std::to_string(i), "v"});
  ASSERT_EQ(node_.transport.calls.size(), 3U) << "each takes the default room";

  node_.transport.TakeCall().done(
      EncodeForwardReply({.status = ForwardReply::Status::kDone, .replies = {"+OK\r\n"}}));
  node_.loop.Run();
  EXPECT_EQ(node_.transport.calls.size(), 3U);

  // The last one has not been sent, and need not wait for a leader that has gone.
  group_.leader = group_.self;
  node_.loop.Advance(std::chrono::seconds(1));
  EXPECT_EQ(clients.back().Received(), "+OK\r\n");
}

}  // namespace
}  // namespace seshat
