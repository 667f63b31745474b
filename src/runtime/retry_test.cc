#include "seshat/runtime/retry.h"

#include <gtest/gtest.h>

namespace seshat {
namespace {

TEST(RetryTest, StopsAfterTheLastAttemptUntilItIsReset) {
  Retry retry({.attempts_max = 3});

  EXPECT_TRUE(retry.Wait());
  EXPECT_TRUE(retry.Wait());
  EXPECT_FALSE(retry.Wait());
  retry.Reset();
  EXPECT_TRUE(retry.Wait());
}

TEST(RetryTest, StopsWithoutADelayOnceTheTimeoutHasPassed) {
  Retry retry({.delay = std::chrono::hours(1), .timeout = Duration::zero()});

  EXPECT_FALSE(retry.Wait());
}

}  // namespace
}  // namespace seshat
