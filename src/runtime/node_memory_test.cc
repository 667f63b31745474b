#include "seshat/runtime/node_memory.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace seshat {
namespace {

TEST(MemoryPlanTest, CachesAndClientsTakeLessThanHalf) {
  for (std::uint64_t limit = 256 << 20; limit <= std::uint64_t{1} << 40; limit += limit / 3) {
    const MemoryPlan plan = PlanMemory(NodeConfig(), limit);

    EXPECT_LE(plan.storage.block_cache_bytes + plan.storage.row_cache_bytes +
                  plan.storage.write_buffer_bytes + plan.log_cache_bytes + plan.client_bytes,
              limit * 7 / 16);
    EXPECT_GE(plan.storage.row_cache_bytes, limit / 8);
  }
}

TEST(MemoryPlanTest, ASettingOverridesThePlan) {
  NodeConfig config;
  config.row_cache_bytes = 12345;

  EXPECT_EQ(PlanMemory(config, 1 << 30).storage.row_cache_bytes, 12345U);
}

}  // namespace
}  // namespace seshat
