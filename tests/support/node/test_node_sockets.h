// What tests of whole nodes in this process need around them.
#pragma once

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <cstdint>
#include <thread>

#include "seshat/config/node_config.h"

namespace seshat {

// How long a test waits for what must come.
inline constexpr std::chrono::seconds kDeadline{60};

// Polls until `condition` holds. False when it does not within the deadline.
template <typename Condition>
bool Eventually(Condition condition) {
  const auto end = std::chrono::steady_clock::now() + kDeadline;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > end) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  return true;
}

inline sockaddr_in LoopbackAddress(std::uint16_t port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

// A socket that is connected to a node of this process, for the caller to close; -1: it is not.
inline int Connect(const Endpoint& to) {
  const int descriptor = ::socket(AF_INET, SOCK_STREAM, 0);
  const sockaddr_in address = LoopbackAddress(to.port);
  if (::connect(descriptor, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0) {
    return descriptor;
  }
  ::close(descriptor);
  return -1;
}

// Keeps `port` (0: a free one) for a minute from all who do not name it: a connection that was
// closed from this side does that. 0: somebody has it.
inline std::uint16_t ReservePort(std::uint16_t port = 0) {
  const int server = ::socket(AF_INET, SOCK_STREAM, 0);
  const int reuse = 1;
  sockaddr_in address = LoopbackAddress(port);
  socklen_t size = sizeof address;
  // SO_REUSEADDR is set after bind(), so that a port that is already reserved is refused.
  const bool is_listening =
      ::bind(server, reinterpret_cast<sockaddr*>(&address), size) == 0 &&
      ::setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse) == 0 &&
      ::listen(server, 1) == 0 &&
      ::getsockname(server, reinterpret_cast<sockaddr*>(&address), &size) == 0;
  if (is_listening) {
    const int client = Connect({"127.0.0.1", ntohs(address.sin_port)});
    ::close(::accept(server, nullptr, nullptr));
    char end = 0;
    EXPECT_EQ(::recv(client, &end, 1, 0), 0);
    ::close(client);
  }
  ::close(server);
  return is_listening ? ntohs(address.sin_port) : 0;
}

// For the internal address of a node, which others must know before it starts.
inline std::uint16_t FreePort() {
  while (true) {
    const std::uint16_t port = ReservePort();
    const std::uint64_t peer_port = port + NodeConfig().peer_port_offset;
    if (peer_port < 65'536 && ReservePort(static_cast<std::uint16_t>(peer_port)) != 0) return port;
  }
}

}  // namespace seshat
