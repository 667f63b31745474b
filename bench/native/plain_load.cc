// Drives all nodes of a cluster with clients that know nothing of slots, and prints the requests
// that were answered per second.
//
//   plain_load HOST:PORT[,...] CLIENTS DEPTH pipeline|shared SECONDS KEYS WORD...
//
// The words are one request. A ";" separates its commands, and each "key:*" becomes a random one of
// KEYS keys. Each node gets CLIENTS connections with DEPTH requests in flight. With `pipeline`, a
// connection waits for all its replies before it sends again. With `shared`, each reply is followed
// by a new request, as when many callers share a connection. An error reply ends the program.

#include <arpa/inet.h>

#include <chrono>
#include <format>
#include <print>
#include <random>
#include <ranges>
#include <unordered_map>
#include <vector>

#include "loopback.h"
#include "resp_length.h"

namespace seshat::bench {
namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr Seconds kWarmUp{2};
constexpr int kReplyTimeoutMs = 30'000;
constexpr size_t kKeyDigits = 12;

[[noreturn]] void Fail(std::string_view message) {
  std::println(stderr, "plain_load: {}", message);
  std::exit(1);
}

int ConnectTo(const std::string& address) {
  const size_t colon = address.rfind(':');
  sockaddr_in peer = LoopbackAddress(std::stoi(address.substr(colon + 1)));
  if (inet_pton(AF_INET, address.substr(0, colon).c_str(), &peer.sin_addr) != 1) {
    Fail("not an IPv4 address: " + address);
  }
  const int fd = OpenSocket();
  OrExit(connect(fd, reinterpret_cast<const sockaddr*>(&peer), sizeof peer), "connect");
  return fd;
}

class RequestMaker {
 public:
  RequestMaker(const std::vector<std::string_view>& words, long keys) : uniform_(0, keys - 1) {
    for (const auto command : std::views::split(words, std::string_view(";"))) {
      ++commands_;
      bytes_ += std::format("*{}\r\n", command.size());
      for (const std::string_view word : command) {
        const std::string text =
            word == "key:*" ? "key:" + std::string(kKeyDigits, '0') : std::string(word);
        bytes_ += std::format("${}\r\n{}\r\n", text.size(), text);
        if (word == "key:*") digits_at_.push_back(bytes_.size() - 2 - kKeyDigits);
      }
    }
  }

  long commands() const { return commands_; }

  std::string Make(long count) {
    std::string requests;
    for (; count > 0; --count) {
      for (const size_t at : digits_at_) {
        std::format_to(&bytes_[at], "{:0{}}", uniform_(random_), kKeyDigits);
      }
      requests += bytes_;
    }
    return requests;
  }

 private:
  std::string bytes_;
  std::vector<size_t> digits_at_;
  long commands_ = 0;
  std::mt19937_64 random_{std::random_device{}()};
  std::uniform_int_distribution<long> uniform_;
};

struct Connection {
  // Returns the number of replies that have arrived.
  long TakeReplies(int fd) {
    if (!Receive(fd, input)) Fail("a node closed a connection");
    long replies = 0;
    std::string_view rest = input;
    for (; const size_t length = RespLength(rest); rest.remove_prefix(length), ++replies) {
      const std::string_view reply = rest.substr(0, length);
      if (reply.starts_with('-') || reply.contains("\r\n-")) Fail(reply);
    }
    input.erase(0, input.size() - rest.size());
    awaited -= replies;
    return replies;
  }

  std::string input;
  long awaited = 0;  // replies
};

double Run(const std::vector<std::string_view>& arguments) {
  const auto number = [&](size_t i) { return std::stod(std::string(arguments[i])); };
  const auto depth = static_cast<long>(number(2));
  const bool is_shared = arguments[3] == "shared";
  const Seconds duration(number(4));
  RequestMaker maker({arguments.begin() + 6, arguments.end()}, static_cast<long>(number(5)));

  Poller poller;
  std::unordered_map<int, Connection> connections;
  const auto refill = [&](int fd, Connection& connection) {
    if (!is_shared && connection.awaited > 0) return;
    const long count = (depth * maker.commands() - connection.awaited) / maker.commands();
    connection.awaited += count * maker.commands();
    if (!Send(fd, maker.Make(count))) Fail("a node closed a connection");
  };
  for (const auto address : std::views::split(arguments[0], ',')) {
    for (int i = 0; i < number(1); ++i) {
      const int fd = ConnectTo(std::string(std::from_range, address));
      poller.Add(fd);
      connections[fd] = {};
    }
  }
  for (auto& [fd, connection] : connections) refill(fd, connection);

  const Clock::time_point started = Clock::now();
  long replies = 0;
  for (size_t open = connections.size(); open > 0;) {
    const auto events = poller.Wait(kReplyTimeoutMs);
    if (events.empty()) Fail("timed out waiting for a reply");
    const Seconds measured = Clock::now() - started - kWarmUp;
    for (const epoll_event& event : events) {
      Connection& connection = connections.at(event.data.fd);
      const long taken = connection.TakeReplies(event.data.fd);
      if (measured < duration) {
        if (measured > Seconds::zero()) replies += taken;
        refill(event.data.fd, connection);
      } else if (taken > 0 && connection.awaited == 0) {
        --open;
      }
    }
  }
  return static_cast<double>(replies) / static_cast<double>(maker.commands()) / duration.count();
}

}  // namespace
}  // namespace seshat::bench

int main(int argc, char** argv) {
  if (argc < 8) {
    seshat::bench::Fail(
        "usage: plain_load HOST:PORT[,...] CLIENTS DEPTH pipeline|shared SECONDS KEYS WORD...");
  }
  std::println("{:.1f}", seshat::bench::Run({argv + 1, argv + argc}));
}
