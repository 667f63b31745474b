#include "transport_context.h"

#include <gtest/gtest.h>

#include <asio/post.hpp>
#include <atomic>
#include <chrono>
#include <future>

#include "transport_test_ports.h"

namespace seshat {
namespace {

TEST(IoThreadTest, ItsProgressFallsBehindWhileAHandlerRunsAndThenCatchesUp) {
  BootClock clock;
  std::atomic<MonotonicTime> current_until;
  IoThread thread("test", clock);
  const auto is_current = [&] { return current_until.load() > clock.Now(); };
  thread.ReportProgress(current_until, std::chrono::milliseconds(20));
  EXPECT_TRUE(Eventually(is_current));

  std::promise<void> release;
  asio::post(thread.context(), [released = release.get_future()] { released.wait(); });
  EXPECT_TRUE(Eventually(
      [&] { return clock.Now() - current_until.load() > std::chrono::milliseconds(100); }));
  release.set_value();

  EXPECT_TRUE(Eventually(is_current));
}

}  // namespace
}  // namespace seshat
