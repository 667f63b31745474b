#include "files/disk_reserve.h"

#include "storage_fixture.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

class DiskReserveTest : public testing::Test {
 protected:
  DiskReserveTest() { fs::create_directories(folder_); }
  ~DiskReserveTest() override { fs::remove_all(folder_); }

  const fs::path folder_ = EmptyTestFolder();
  const fs::path file_ = folder_ / "RESERVE";
};

TEST_F(DiskReserveTest, IsKeptOnceAndGivenUpOnce) {
  const DiskReserve reserve(folder_, 1 << 20);

  ASSERT_TRUE(reserve.Keep());
  ASSERT_TRUE(reserve.Keep());
  EXPECT_EQ(fs::file_size(file_), 1u << 20);

  EXPECT_TRUE(reserve.GiveUp().value());
  EXPECT_FALSE(reserve.GiveUp().value());
  EXPECT_FALSE(fs::exists(file_));
}

TEST_F(DiskReserveTest, GrowsWithWhatAStartNeeds) {
  ASSERT_TRUE(DiskReserve(folder_, 1 << 20).Keep());

  ASSERT_TRUE(DiskReserve(folder_, 2 << 20).Keep());

  EXPECT_EQ(fs::file_size(file_), 2u << 20);
}

TEST_F(DiskReserveTest, LeavesNothingWhereItDoesNotFit) {
  const std::uint64_t too_much = fs::space(folder_).capacity * 2;

  EXPECT_FALSE(DiskReserve(folder_, too_much).Keep());

  EXPECT_FALSE(fs::exists(file_));
}

}  // namespace
}  // namespace seshat
