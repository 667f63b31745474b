#include "congestion_control.h"

#include <gtest/gtest.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdint>
#include <string>

namespace seshat {
namespace {

class CongestionControlTest : public testing::Test {
 protected:
  void SetUp() override {
    sockaddr_in loopback{};
    loopback.sin_family = AF_INET;
    loopback.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    auto* const address = reinterpret_cast<sockaddr*>(&loopback);
    socklen_t size = sizeof(loopback);
    ASSERT_EQ(::bind(listener, address, size), 0);
    ASSERT_EQ(::listen(listener, 1), 0);
    ASSERT_EQ(::getsockname(listener, address, &size), 0);
    ASSERT_EQ(::connect(client, address, size), 0);
  }
  void TearDown() override {
    ::close(client);
    ::close(listener);
  }

  bool Select(const std::string& name) const {
    const auto size = static_cast<socklen_t>(name.size());
    return ::setsockopt(client, IPPROTO_TCP, TCP_CONGESTION, name.c_str(), size) == 0;
  }
  std::string Algorithm() const {
    std::array<char, 16> name{};
    socklen_t size = name.size() - 1;
    EXPECT_EQ(::getsockopt(client, IPPROTO_TCP, TCP_CONGESTION, name.data(), &size), 0);
    return name.data();
  }
  // An idle socket keeps the rate after the limit is lifted.
  void Throttle(std::uint32_t bytes_per_second) const {
    for (const std::uint32_t limit : {bytes_per_second, UINT32_MAX}) {
      EXPECT_EQ(::setsockopt(client, SOL_SOCKET, SO_MAX_PACING_RATE, &limit, sizeof(limit)), 0);
    }
    EXPECT_EQ(PacingRate(), bytes_per_second);
  }
  std::uint64_t PacingRate() const {
    tcp_info info{};
    socklen_t size = sizeof(info);
    EXPECT_EQ(::getsockopt(client, IPPROTO_TCP, TCP_INFO, &info, &size), 0);
    return info.tcpi_pacing_rate;
  }

  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  const int client = ::socket(AF_INET, SOCK_STREAM, 0);
};

TEST_F(CongestionControlTest, BbrRestartsOnlyBelowOneMegabit) {
  if (!Select("bbr")) GTEST_SKIP() << "BBR is not available";

  Throttle(125'000);
  RestartBbrIfThrottled(client);
  EXPECT_EQ(PacingRate(), 125'000U);

  Throttle(1000);
  RestartBbrIfThrottled(client);
  EXPECT_GT(PacingRate(), 1000U);
  EXPECT_EQ(Algorithm(), "bbr");
}

TEST_F(CongestionControlTest, AnotherAlgorithmIsLeftAlone) {
  ASSERT_TRUE(Select("reno"));
  Throttle(1000);

  RestartBbrIfThrottled(client);

  EXPECT_EQ(Algorithm(), "reno");
}

}  // namespace
}  // namespace seshat
