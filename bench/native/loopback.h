// Blocking TCP sockets on 127.0.0.1, and epoll. A failed system call ends the program.
#pragma once

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <string>
#include <string_view>

namespace seshat::bench {

// Returns the `result` of a system call, or prints errno and exits if it is negative.
template <typename Result>
Result OrExit(Result result, const char* call) {
  if (result < 0) {
    std::perror(call);
    std::exit(1);
  }
  return result;
}

inline sockaddr_in LoopbackAddress(int port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

// Sockets accepted from it inherit TCP_NODELAY.
inline int OpenSocket() {
  const int fd = OrExit(socket(AF_INET, SOCK_STREAM, 0), "socket");
  const int on = 1;
  OrExit(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
  OrExit(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on), "setsockopt");
  return fd;
}

inline int Listen(int port) {
  const int fd = OpenSocket();
  const sockaddr_in address = LoopbackAddress(port);
  OrExit(bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address), "bind");
  OrExit(listen(fd, SOMAXCONN), "listen");
  return fd;
}

inline int Connect(int port) {
  const int fd = OpenSocket();
  const sockaddr_in address = LoopbackAddress(port);
  OrExit(connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address), "connect");
  return fd;
}

// Returns false if the connection is closed.
inline bool Send(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t sent = send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0) return false;
    bytes.remove_prefix(static_cast<size_t>(sent));
  }
  return true;
}

// Appends the bytes that have arrived to `input`. Returns false if the connection is closed.
inline bool Receive(int fd, std::string& input) {
  static std::array<char, size_t{1} << 20> buffer;
  const ssize_t received = recv(fd, buffer.data(), buffer.size(), 0);
  if (received <= 0) return false;
  input.append(buffer.data(), static_cast<size_t>(received));
  return true;
}

// Reports which sockets are readable. Closing a socket removes it.
class Poller {
 public:
  void Add(int fd) const {
    epoll_event event{.events = EPOLLIN, .data = {.fd = fd}};
    OrExit(epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event), "epoll_ctl");
  }

  // Empty after the timeout; -1 means no timeout. Lifetime: until the next call.
  std::span<const epoll_event> Wait(int timeout_ms) {
    int count = 0;
    do {
      count = epoll_wait(epoll_, events_.data(), static_cast<int>(events_.size()), timeout_ms);
    } while (count < 0 && errno == EINTR);
    return {events_.data(), static_cast<size_t>(OrExit(count, "epoll_wait"))};
  }

 private:
  int epoll_ = OrExit(epoll_create1(0), "epoll_create1");
  std::array<epoll_event, 1024> events_{};
};

}  // namespace seshat::bench
