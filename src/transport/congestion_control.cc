#include "congestion_control.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <cstdint>
#include <string_view>

namespace seshat {
namespace {

constexpr std::uint64_t kPacingBytesPerSecondMin = 125'000;

bool IsThrottled(int socket) {
  tcp_info info{};
  socklen_t size = sizeof(info);
  return ::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
         info.tcpi_pacing_rate < kPacingBytesPerSecondMin;
}

bool UsesBbr(int socket) {
  std::array<char, 16> name{};
  socklen_t size = name.size() - 1;
  return ::getsockopt(socket, IPPROTO_TCP, TCP_CONGESTION, name.data(), &size) == 0 &&
         std::string_view(name.data()) == "bbr";
}

void SelectAlgorithm(int socket, std::string_view name) {
  (void)::setsockopt(socket, IPPROTO_TCP, TCP_CONGESTION, name.data(),
                     static_cast<socklen_t>(name.size()));
}

}  // namespace

void RestartBbrIfThrottled(int socket) {
  if (!IsThrottled(socket) || !UsesBbr(socket)) return;
  // Only a change of algorithm resets its state. Reno and the system's default need no privilege.
  SelectAlgorithm(socket, "reno");
  SelectAlgorithm(socket, "bbr");
}

}  // namespace seshat
