#include "seshat/runtime/disk_guard.h"

#include <gtest/gtest.h>

namespace seshat {
namespace {

constexpr std::uint64_t kGiB = std::uint64_t{1} << 30;

TEST(DiskGuardTest, LetsWritesThroughUntilItKnowsBetter) {
  EXPECT_FALSE(DiskGuard(NodeId(2), kGiB, 5).Refusal().has_value());
}

TEST(DiskGuardTest, RefusesBelowTheMinimumAndSaysHowMuchIsFree) {
  DiskGuard guard(NodeId(2), kGiB, 5);

  EXPECT_TRUE(guard.Update({.free_bytes = kGiB - 1, .total_bytes = 10 * kGiB}));

  EXPECT_EQ(guard.Refusal(),
            "disk almost full on node 2: 1023 MiB free, writes need 1024 MiB "
            "(limits.free_disk_bytes_min, "
            "limits.free_disk_percent_min)");
}

TEST(DiskGuardTest, RefusesBelowAShareOfTheWholeDiskToo) {
  DiskGuard guard(NodeId(2), kGiB, 5);

  EXPECT_FALSE(guard.Update({.free_bytes = 5 * kGiB, .total_bytes = 100 * kGiB}));
  EXPECT_TRUE(guard.Update({.free_bytes = 5 * kGiB - 1, .total_bytes = 100 * kGiB}));
}

TEST(DiskGuardTest, AcceptsAgainWhenThereIsRoom) {
  DiskGuard guard(NodeId(2), kGiB, 0);
  guard.Update({.free_bytes = 0, .total_bytes = kGiB});

  EXPECT_FALSE(guard.Update({.free_bytes = 1, .total_bytes = kGiB}));
  EXPECT_TRUE(guard.Update({.free_bytes = kGiB, .total_bytes = kGiB}));

  EXPECT_FALSE(guard.Refusal().has_value());
}

TEST(DiskGuardTest, ACompactionNeitherFillsTheDiskNorCrossesTheLimit) {
  const DiskGuard guard(NodeId(2), 1000, 0);

  EXPECT_EQ(guard.CompactionBudget({.free_bytes = 800}, 10), 400U);
  EXPECT_EQ(guard.CompactionBudget({.free_bytes = 800}, 700), 100U);
  EXPECT_EQ(guard.CompactionBudget({.free_bytes = 800}, 900), 0U);
  EXPECT_EQ(guard.CompactionBudget({.free_bytes = 1100}, 10), 90U);
}

TEST(DiskGuardTest, ACompactionLeavesRoomForTheSnapshotsThatReleaseItsInput) {
  const DiskGuard guard(NodeId(2), 48 << 20, 0);

  EXPECT_EQ(guard.CompactionBudget({.free_bytes = 24 << 20}, 1 << 20), 7U << 20);
}

}  // namespace
}  // namespace seshat
