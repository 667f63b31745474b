#include "seshat/resp/memory_account.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <vector>

#include "seshat/base/random.h"

namespace seshat {
namespace {

class MemoryAccountTest : public testing::Test {
 protected:
  static constexpr std::size_t kMiB = 1 << 20;

  struct Client {
    Client(const std::shared_ptr<MemoryAccount>& account, MemoryUse use)
        : memory(account), charge(&memory, use) {
      memory.OnEviction([this] { is_evicted = true; });
    }
    ClientMemory memory;
    MemoryCharge charge;
    std::size_t bytes = 0;
    bool is_evicted = false;
  };

  MemoryAccountTest() { account_->SetLimits(800 * kMiB, 100 * kMiB); }

  Client& Holding(std::size_t bytes, MemoryUse use = MemoryUse::kOutput) {
    Client& client = clients_.emplace_back(account_, use);
    client.charge.Set(bytes);
    return client;
  }
  // Time passes while two large clients ask for memory, so that one always waits.
  void TickUnderPressure(int ticks, const std::function<void()>& each = [] {}) {
    Client& first = Holding(0);
    Client& second = Holding(0);
    for (int i = 0; i < ticks; ++i) {
      first.memory.Admit(10 * kMiB);
      second.memory.Admit(10 * kMiB);
      each();
      account_->Tick(0);
    }
  }

  const std::shared_ptr<MemoryAccount> account_ = std::make_shared<MemoryAccount>();
  std::list<Client> clients_;
};

TEST_F(MemoryAccountTest, AtTheBoundLargeClientsTakeTurnsAndOthersProceed) {
  Holding(100 * kMiB);
  Client& first = Holding(0);
  Client& second = Holding(0);
  Client& third = Holding(0);

  EXPECT_TRUE(first.memory.Admit(10 * kMiB));
  first.charge.Set(10 * kMiB);
  EXPECT_FALSE(second.memory.Admit(10 * kMiB));
  EXPECT_TRUE(Holding(0).memory.Admit(kMiB));
  first.charge.Set(0);

  EXPECT_FALSE(third.memory.Admit(10 * kMiB));
  EXPECT_TRUE(second.memory.Admit(10 * kMiB));
}

TEST_F(MemoryAccountTest, EachAdmissionTrimsWithTheLimitOfTheNode) {
  static std::vector<std::uint64_t> limits;
  limits.clear();
  const auto account =
      std::make_shared<MemoryAccount>([](std::uint64_t limit) { limits.push_back(limit); });
  ClientMemory client(account);

  account->SetLimits(800 * kMiB, 100 * kMiB);
  EXPECT_TRUE(client.Admit(kMiB));
  account->SetLimits(400 * kMiB, 50 * kMiB);
  EXPECT_TRUE(client.Admit(kMiB));

  EXPECT_EQ(limits, (std::vector<std::uint64_t>{800 * kMiB, 400 * kMiB}));
}

TEST_F(MemoryAccountTest, MediumClientsWaitWhenTheirReserveIsUsed) {
  for (int i = 0; i < 100; ++i) Holding(kMiB);
  ASSERT_TRUE(Holding(0).memory.Admit(kMiB));  // the turn

  EXPECT_FALSE(Holding(0).memory.Admit(kMiB));
  EXPECT_TRUE(Holding(0).memory.Admit(kSmallClientBytes));
}

TEST_F(MemoryAccountTest, EvictsOnlyTheLargestOfTheStalled) {
  Client& stalled = Holding(40 * kMiB);
  Client& idle = Holding(2 * kMiB);
  Client& reading = Holding(50 * kMiB);
  Client& writing = Holding(50 * kMiB, MemoryUse::kWrites);
  writing.memory.SetAwaitsReply(true);

  TickUnderPressure(200, [&] { reading.memory.NoteProgress(); });

  EXPECT_TRUE(stalled.is_evicted);
  EXPECT_FALSE(idle.is_evicted || reading.is_evicted || writing.is_evicted);
  EXPECT_EQ(account_->GetStatistics().evicted_clients, 1U);
}

TEST_F(MemoryAccountTest, AClientIsNotEvictedWhileItsThreadStalls) {
  Client& client = Holding(0);
  client.memory.OnProbe([] {});
  client.charge.Set(200 * kMiB);
  ASSERT_TRUE(client.memory.Admit(kMiB));  // the turn

  TickUnderPressure(200);
  EXPECT_FALSE(client.is_evicted);
  TickUnderPressure(20, [&] { client.memory.NoteServed(); });
  EXPECT_TRUE(client.is_evicted);
}

TEST_F(MemoryAccountTest, EvictsNobodyWhileNobodyWaits) {
  Client& stalled = Holding(300 * kMiB);

  for (int i = 0; i < 200; ++i) account_->Tick(0);

  EXPECT_FALSE(stalled.is_evicted);
}

TEST_F(MemoryAccountTest, ATrickleDoesNotKeepTheTurnForEver) {
  Client& slow = Holding(200 * kMiB, MemoryUse::kRequests);
  ASSERT_TRUE(slow.memory.Admit(kMiB));

  TickUnderPressure(50, [&] { slow.memory.NoteProgress(); });
  EXPECT_FALSE(slow.is_evicted);
  TickUnderPressure(60, [&] { slow.memory.NoteProgress(); });
  EXPECT_TRUE(slow.is_evicted);
}

TEST_F(MemoryAccountTest, OtherAllocationsLowerTheBound) {
  Holding(50 * kMiB);

  account_->Tick(790 * kMiB);
  EXPECT_TRUE(account_->IsFull());
  account_->Tick(300 * kMiB);
  EXPECT_FALSE(account_->IsFull());
}

TEST_F(MemoryAccountTest, OutputThatOverflowsEvictsOnlyLargeClients) {
  for (int i = 0; i < 27; ++i) EXPECT_FALSE(Holding(10 * kMiB).memory.EvictIfOutputOverflows());

  EXPECT_FALSE(Holding(kMiB).memory.EvictIfOutputOverflows());
  EXPECT_TRUE(Holding(10 * kMiB).memory.EvictIfOutputOverflows());
}

TEST_F(MemoryAccountTest, ClientsThatGrowPieceByPieceAllFinishWithinTheBound) {
  Random random(1);
  for (int i = 0; i < 150; ++i) Holding(0, MemoryUse::kRequests);

  for (int round = 0; round < 100'000 && !clients_.empty(); ++round) {
    for (Client& client : clients_) {
      if (random.Chance(1, 4) || !client.memory.Admit(kMiB)) continue;
      client.bytes += kMiB;
      client.charge.Set(client.bytes);
      client.memory.NoteProgress();
    }
    ASSERT_LE(account_->GetStatistics().usage.total(), 240 * kMiB);
    clients_.remove_if([](const Client& client) { return client.bytes == 40 * kMiB; });
    if (round % 2 == 0) account_->Tick(0);
  }

  EXPECT_TRUE(clients_.empty());
  EXPECT_EQ(account_->GetStatistics().evicted_clients, 0U);
  EXPECT_EQ(account_->GetStatistics().usage.total(), 0U);
}

}  // namespace
}  // namespace seshat
