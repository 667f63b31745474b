#include "seshat/runtime/throttled_executor.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <vector>

#include "seshat/runtime/real_ports.h"

namespace seshat {
namespace {

class ThrottledExecutorTest : public testing::Test {
 protected:
  void TearDown() override { lane_.Stop(); }

  static void AwaitTasksOf(Executor& executor) {
    std::promise<void> done;
    std::future<void> has_run = done.get_future();
    executor.Post([done = std::move(done)]() mutable { done.set_value(); });
    has_run.wait();
  }

  SystemClock clock_;
  ThreadExecutor lane_{"apply", clock_};
  std::atomic<bool> is_behind_ = true;
  ThrottledExecutor slow_{lane_, clock_,
                          [this] { return std::chrono::milliseconds(is_behind_ ? 1 : 0); }};
  ThrottledExecutor other_{lane_, clock_, [] { return Duration(0); }};
  std::vector<int> order_;
};

TEST_F(ThrottledExecutorTest, OtherGroupsGoOnAndTheDelayedTasksKeepTheirOrder) {
  slow_.Post([this] { order_.push_back(1); });
  slow_.Post([this] { order_.push_back(2); });
  other_.Post([this] { order_.push_back(0); });
  AwaitTasksOf(other_);
  EXPECT_EQ(order_, std::vector<int>{0});

  is_behind_ = false;
  slow_.Post([this] { order_.push_back(3); });
  AwaitTasksOf(slow_);

  EXPECT_EQ(order_, (std::vector<int>{0, 1, 2, 3}));
}

TEST_F(ThrottledExecutorTest, AStopDoesNotWaitForTheBacklog) {
  slow_.Post([this] { order_.push_back(1); });

  slow_.StopThrottling();
  AwaitTasksOf(slow_);

  EXPECT_EQ(order_, std::vector<int>{1});
}

}  // namespace
}  // namespace seshat
