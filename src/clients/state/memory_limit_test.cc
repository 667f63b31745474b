#include "seshat/clients/memory_limit.h"

#include <chrono>
#include <format>
#include <fstream>
#include <string>

#include <gtest/gtest.h>

#include "seshat/clients/cpu_meter.h"

namespace seshat {
namespace {

class MemoryLimitTest : public testing::Test {
 protected:
  MemoryLimitTest() { std::filesystem::remove_all(root_); }
  ~MemoryLimitTest() override { std::filesystem::remove_all(root_); }

  void Write(const std::string& path, const std::string& content) const {
    std::filesystem::create_directories((root_ / path).parent_path());
    std::ofstream(root_ / path) << content;
  }

  const std::filesystem::path root_ =
      std::filesystem::path(testing::TempDir()) /
      (std::string("memory_limit_") +
       testing::UnitTest::GetInstance()->current_test_info()->name());
};

TEST_F(MemoryLimitTest, WithoutControlGroupsItIsTheMachinesMemory) {
  EXPECT_GT(MemoryLimit(root_), std::uint64_t{64} << 20);
}

TEST_F(MemoryLimitTest, AGroupMayHaveLess) {
  Write("proc/self/cgroup", "0::/system.slice/seshat.service\n");
  Write("sys/fs/cgroup/system.slice/seshat.service/memory.max", "30000000\n");

  EXPECT_EQ(MemoryLimit(root_), 30'000'000);
}

TEST_F(MemoryLimitTest, AGroupAroundItCountsToo) {
  Write("proc/self/cgroup", "1:cpu:/old\n0::/system.slice/seshat.service\n");
  Write("sys/fs/cgroup/system.slice/seshat.service/memory.max", "max\n");
  Write("sys/fs/cgroup/system.slice/memory.max", "20000000\n");

  EXPECT_EQ(MemoryLimit(root_), 20'000'000);
}

TEST_F(MemoryLimitTest, AContainerSeesItsOwnGroupAsTheTop) {
  Write("proc/self/cgroup", "0::/\n");
  Write("sys/fs/cgroup/memory.max", "10000000\n");

  EXPECT_EQ(MemoryLimit(root_), 10'000'000);
}

TEST_F(MemoryLimitTest, MemoryHighCounts) {
  Write("proc/self/cgroup", "0::/a\n");
  Write("sys/fs/cgroup/a/memory.max", "max\n");
  Write("sys/fs/cgroup/a/memory.high", "20000000\n");

  EXPECT_EQ(MemoryLimit(root_), 20'000'000);
}

TEST_F(MemoryLimitTest, CgroupV1CountsWithItsHiddenAncestors) {
  Write("proc/self/cgroup", "5:pids:/b\n4:memory:/a\n0::/\n");
  Write("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
  Write("sys/fs/cgroup/memory/a/memory.limit_in_bytes", "30000000\n");
  Write("sys/fs/cgroup/memory/b/memory.limit_in_bytes", "1000\n");
  EXPECT_EQ(MemoryLimit(root_), 30'000'000);

  Write("sys/fs/cgroup/memory/a/memory.stat", "rss 5\nhierarchical_memory_limit 20000000\n");
  EXPECT_EQ(MemoryLimit(root_), 20'000'000);
}

TEST_F(MemoryLimitTest, FindsCgroupV1WhereAContainerMountsIt) {
  Write("proc/self/cgroup", "4:memory:/docker/1/a\n3:cpu,cpuacct:/docker/1\n");
  Write("proc/self/mountinfo",
        "30 25 0:26 /docker/1 /cg/mem ro master:9 - cgroup cgroup rw,memory\n"
        "31 25 0:27 /docker/1 /cg/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct\n");
  Write("cg/mem/a/memory.limit_in_bytes", "30000000\n");
  Write("cg/cpu,cpuacct/cpu.cfs_quota_us", "50000\n");
  Write("cg/cpu,cpuacct/cpu.cfs_period_us", "100000\n");

  EXPECT_EQ(MemoryLimit(root_), 30'000'000);
  EXPECT_EQ(CpuLimit(root_), 1U);
}

TEST_F(MemoryLimitTest, ACpuQuotaIsRoundedUp) {
  const std::size_t all = CpuLimit(root_);
  Write("proc/self/cgroup", "0::/a/b\n");

  Write("sys/fs/cgroup/a/b/cpu.max", "max 100000\n");
  EXPECT_EQ(CpuLimit(root_), all);
  Write("sys/fs/cgroup/a/b/cpu.max", "150000 100000\n");
  EXPECT_EQ(CpuLimit(root_), all == 1 ? 1U : 2U);
  Write("sys/fs/cgroup/a/cpu.max", "100000 100000\n");
  EXPECT_EQ(CpuLimit(root_), 1U);
}

TEST_F(MemoryLimitTest, CpuUseIsOfTheCurrentQuotaAndOfTheBusiestSerialThread) {
  CpuMeter meter(root_);
  MonotonicTime now;
  int ticks = 0;
  // In ten seconds, the process uses half a core.
  const auto read = [&] {
    const auto write = [&](const std::string& task, const char* name, int used) {
      Write("proc/self/" + task + "stat",
            std::format("1 ({}) S 0 0 0 0 0 0 0 0 0 0 {} {} 7 7", name, used, used));
    };
    ticks += 50;
    write("", "a) b", 5 * ticks);
    write("task/1/", "rocksdb:low", 3 * ticks);
    write("task/2/", "apply-1", 2 * ticks);
    now = now + std::chrono::seconds(10);
    return meter.Read(now);
  };
  Write("proc/self/cgroup", "0::/\n");
  Write("sys/fs/cgroup/cpu.max", "100000 100000\n");
  read();
  EXPECT_EQ(read().of_quota, 0.5);

  Write("sys/fs/cgroup/cpu.max", "50000 100000\n");
  EXPECT_EQ(read(), (CpuUse{1, 0.2, "apply-1"}));

  Write("proc/self/task/2/schedstat", "1 6000000000 1\n");
  EXPECT_EQ(read(), (CpuUse{1, 0.8, "apply-1"}));
}

}  // namespace
}  // namespace seshat
