// Expiry as events in the log: on time, on the leader only, in bounded batches, never lost.
#include <gtest/gtest.h>

#include "seshat/apply/data_command.h"
#include "test_node.h"

namespace seshat {
namespace {

TEST(ExpiryTest, AKeyIsGoneWithinMillisecondsOfItsTime) {
  TestNode node;
  TestClient client(node);

  client.Run({"SET", "k", "v", "PX", "1500"});
  node.loop.Advance(std::chrono::milliseconds(1499));
  EXPECT_EQ(node.group->machine->info()->databases[0].key_count.load(), 1u);
  node.loop.Advance(std::chrono::milliseconds(3));

  EXPECT_EQ(node.group->machine->info()->databases[0].key_count.load(), 0u);
  EXPECT_EQ(client.Run({"DBSIZE"}), ":0\r\n");
}

TEST(ExpiryTest, AnEarlierExpiryMovesTheNextWakeUp) {
  TestNode node;
  TestClient client(node);

  client.Run({"SET", "late", "v", "PX", "900"});
  client.Run({"SET", "soon", "v", "PX", "100"});
  node.loop.Advance(std::chrono::milliseconds(102));

  EXPECT_EQ(client.Run({"DBSIZE"}), ":1\r\n");
}

TEST(ExpiryTest, AKeyThatGotAnotherExpiryInTheMeantimeStays) {
  TestNode node;
  TestClient client(node);

  client.Run({"SET", "k", "v", "PX", "100"});
  client.Run({"PEXPIRE", "k", "100000"});
  node.loop.Advance(std::chrono::seconds(10));

  EXPECT_EQ(client.Run({"GET", "k"}), "$1\r\nv\r\n");
}

TEST(ExpiryTest, OnlyTheLeaderProposesAndANewOneTakesUpWhatIsDue) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "v", "PX", "100"});
  const std::size_t batches = node.group->batches;

  node.group->leader = NodeId(2);
  node.loop.Advance(std::chrono::seconds(1));
  EXPECT_EQ(node.group->batches, batches);
  node.group->leader = NodeId(1);
  node.loop.Advance(std::chrono::milliseconds(501));

  EXPECT_EQ(client.Run({"DBSIZE"}), ":0\r\n");
}

TEST(ExpiryTest, ManyKeysGoInBatchesOfAtMostAThousandFewOfThemInFlight) {
  TestNode node;
  TestClient client(node);
  std::vector<TestClient::Command> sets;
  for (int i = 0; i < 6000; ++i) {
    sets.push_back({"SET", "key" + std::to_string(i), "v", "PX", "100"});
  }
  client.Pipeline(sets);
  node.group->applies_at_once = false;

  node.loop.Advance(std::chrono::milliseconds(105));
  ASSERT_EQ(node.group->proposals.size(), 4u);
  for (const Proposal& proposal : node.group->proposals) {
    DataCommand command;
    ASSERT_TRUE(DecodeDataCommand(proposal.command, command).has_value());
    EXPECT_LE(command.expiring_keys.size(), kExpiringKeysMax);
  }
  node.group->applies_at_once = true;
  node.group->ApplyAll();
  node.loop.Advance(std::chrono::milliseconds(100));

  EXPECT_EQ(client.Run({"DBSIZE"}), ":0\r\n");
  EXPECT_EQ(node.group->machine->info()->keys_expired.load(), 6000u);
}

// Applies proposals in rounds, as a log does, and returns how many keys they named.
std::size_t ApplyExpiries(TestNode& node) {
  std::size_t named = 0;
  for (int round = 0; round < 100; ++round) {
    for (const Proposal& proposal : node.group->proposals) {
      DataCommand command;
      EXPECT_TRUE(DecodeDataCommand(proposal.command, command).has_value());
      named += command.expiring_keys.size();
    }
    node.group->ApplyAll();
    node.loop.Advance(std::chrono::milliseconds(10));
  }
  return named;
}

TEST(ExpiryTest, KeysWithOneExpiryAreProposedOnceEach) {
  TestNode node;
  const std::string at = std::to_string(node.loop.WallNow().value + 100);
  for (int i = 0; i < 9000; ++i) {
    node.group->ApplyFromElsewhere(
        EncodedCommand({"SET", "key" + std::to_string(i), "v", "PXAT", at}, /*database=*/i % 2));
  }
  node.group->applies_at_once = false;

  EXPECT_EQ(ApplyExpiries(node), 9000u);
  EXPECT_EQ(node.group->machine->info()->keys_expired.load(), 9000u);
}

TEST(ExpiryTest, AProposalOfLongKeysIsBoundedInBytes) {
  TestNode node;
  for (int i = 0; i < 500; ++i) {
    node.group->ApplyFromElsewhere(
        EncodedCommand({"SET", std::to_string(i) + std::string(8000, 'k'), "v", "PX", "100"}));
  }
  node.group->applies_at_once = false;

  node.loop.Advance(std::chrono::milliseconds(105));

  ASSERT_FALSE(node.group->proposals.empty());
  EXPECT_LT(node.group->proposals.front().command.size(), 1'100'000u);
  EXPECT_EQ(ApplyExpiries(node), 500u);
}

TEST(ExpiryTest, AKeyBeyondTheLookaheadIsGoneOnTime) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "soon", "v", "PX", "10"});
  client.Run({"SET", "late", "v", "PX", "60000"});

  node.loop.Advance(std::chrono::milliseconds(59'999));
  EXPECT_EQ(node.group->machine->info()->keys_expired.load(), 1u);
  node.loop.Advance(std::chrono::milliseconds(3));

  EXPECT_EQ(node.group->machine->info()->keys_expired.load(), 2u);
}

TEST(ExpiryTest, AProposalThatWasNotAppliedIsMadeAgain) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "v", "PX", "100"});
  node.group->applies_at_once = false;
  node.loop.Advance(std::chrono::milliseconds(102));
  ASSERT_EQ(node.group->proposals.size(), 1u);

  node.group->FailAll(/*outcome_known=*/false, NodeId(1));
  node.group->applies_at_once = true;
  node.loop.Advance(std::chrono::milliseconds(100));

  EXPECT_EQ(client.Run({"DBSIZE"}), ":0\r\n");
}

TEST(ExpiryTest, WhoIsRefusedAtOnceDoesNotAskAtOnceAgain) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "v", "PX", "100"});
  node.group->batches = 0;
  node.group->refusals = 1000;

  node.loop.Advance(std::chrono::milliseconds(300));

  EXPECT_GE(node.group->batches, 2u);
  EXPECT_LE(node.group->batches, 11u) << "one each 20 ms";
}

TEST(ExpiryTest, AReadOfADueKeyOnTheLeaderDoesNotWaitItsTurn) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "v", "PX", "100"});
  node.group->applies_at_once = false;
  node.loop.Advance(std::chrono::milliseconds(102));
  node.group->FailAll(/*outcome_known=*/true, NodeId(1));

  client.Run({"GET", "k"});
  ASSERT_EQ(node.group->proposals.size(), 1u);
  node.group->ApplyAll();
  node.loop.Run();

  EXPECT_EQ(client.Received(), "$-1\r\n");
}

TEST(ExpiryTest, ARestartedNodeKnowsWhatWillExpire) {
  TestLoop loop;
  MemoryStateStore store;
  TestGroup before(loop, store);
  before.ApplyFromElsewhere(EncodedCommand({"SET", "k", "v", "PX", "100"}));

  const auto machine = DataStateMachine::Open(store, {});

  ASSERT_TRUE(machine.has_value());
  const auto earliest = (*machine)->info()->expiries.Earliest();
  ASSERT_TRUE(earliest.has_value());
  EXPECT_EQ(earliest->value, loop.WallNow().value + 100);
}

TEST(ExpiryTest, ExpiredFieldsAreRemovedInTheBackgroundInSteps) {
  TestNode node;
  TestClient client(node);
  TestClient::Command set = {"HSETEX", "h", "PX", "100", "FIELDS", "5000"};
  for (int i = 0; i < 5000; ++i) set.insert(set.end(), {"f" + std::to_string(i), "v"});
  client.Run(set);
  client.Run({"HSET", "h", "stays", "v"});
  client.Run({"HSETEX", "gone", "PX", "100", "FIELDS", "1", "f", "v"});
  const DataGroupInfo& info = *node.group->machine->info();
  ASSERT_EQ(info.databases[0].volatile_hash_count.load(), 2u);
  node.group->applies_at_once = false;

  const std::size_t steps = ApplyExpiries(node);

  EXPECT_GE(steps, 10u);
  EXPECT_LE(steps, 20u);
  EXPECT_EQ(info.databases[0].volatile_hash_count.load(), 0u);
  EXPECT_EQ(info.databases[0].key_count.load(), 1u);
  EXPECT_EQ(info.keys_expired.load(), 1u);
}

TEST(ExpiryTest, AfterFlushallNothingIsDue) {
  TestNode node;
  TestClient client(node);

  client.Run({"SET", "k", "v", "PX", "100"});
  client.Run({"FLUSHALL"});
  const std::size_t batches = node.group->batches;
  node.loop.Advance(std::chrono::seconds(1));

  EXPECT_EQ(node.group->batches, batches);
}

}  // namespace
}  // namespace seshat
