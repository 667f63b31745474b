#include "seshat/routing/gather_memory.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <list>
#include <memory>
#include <utility>

#include "seshat/clients/client_registry.h"

namespace seshat {
namespace {

class GatherMemoryTest : public testing::Test {
 protected:
  static constexpr std::size_t kMiB = 1 << 20;

  GatherMemoryTest() { account_->SetLimits(500 * kMiB, 64 * kMiB); }

  std::shared_ptr<const ClientRecord> NewClient() const {
    return std::make_shared<ClientRecord>(1, PeerAddress(), MonotonicTime(), account_);
  }
  std::size_t Charged() const { return account_->GetStatistics().usage[MemoryUse::kReads]; }

  const std::shared_ptr<MemoryAccount> account_ = std::make_shared<MemoryAccount>();
};

// Each takes longer than a turn, and together they need several times the bound.
TEST_F(GatherMemoryTest, SlowReadsFinishNoLaterThanIfTheyRanOneByOne) {
  constexpr std::size_t kReads = 8;
  constexpr std::size_t kTicksPerRead = 30;
  constexpr std::size_t kBytesAtOnce = 20 * kMiB;
  constexpr std::size_t kBytesPerTick = kMiB / 2;
  struct Read {
    explicit Read(std::shared_ptr<const ClientRecord> client) : memory(std::move(client)) {}
    GatherMemory memory;
    std::size_t ticks = 0;  // of its attempt
  };
  std::list<Read> reads;
  for (std::size_t i = 0; i < kReads; ++i) reads.emplace_back(NewClient());

  for (std::size_t tick = 0; tick < kReads * kTicksPerRead; ++tick) {
    for (Read& read : reads) {
      if (read.ticks == 0 && !read.memory.BeginAttempt()) continue;
      if (!read.memory.Set(kBytesAtOnce + ++read.ticks * kBytesPerTick)) read.ticks = 0;
    }
    reads.remove_if([&](const Read& read) { return read.ticks == kTicksPerRead; });
    account_->Tick(Charged());
  }

  EXPECT_EQ(reads.size(), 0U);
}

TEST_F(GatherMemoryTest, TheNextReadInheritsOnlyTheReplies) {
  GatherMemory memory(NewClient());
  ASSERT_TRUE(memory.Add(2 * kMiB));
  memory.Keep(kMiB);
  ClientMemory holder(account_);
  MemoryCharge charge(&holder, MemoryUse::kOutput);
  charge.Set(64 * kMiB);
  ASSERT_TRUE(holder.Admit(10 * kMiB));  // the turn
  ASSERT_FALSE(memory.Add(10 * kMiB));

  memory.EndRead();

  EXPECT_EQ(Charged(), kMiB);
  EXPECT_EQ(memory.refused_bytes(), 0U);
  EXPECT_TRUE(memory.BeginAttempt());
  EXPECT_TRUE(memory.Add(100));
}

}  // namespace
}  // namespace seshat
