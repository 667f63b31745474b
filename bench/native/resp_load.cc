// Drives a Redis-protocol server on 127.0.0.1 for a fixed time, and prints the result as JSON.
//
//   resp_load PORT MODE CLIENTS PIPELINE SECONDS KEYS VALUE_BYTES
//
// Each client sends PIPELINE commands on random keys and waits for all their replies. A pipeline
// counts only if every reply is the expected one. MODE is one of:
//
//   get                every key must exist
//   set
//   set-waitaof        each pipeline ends with a WAITAOF for the primary and one replica
//   set-wait-waitaof   the same, with a WAIT before the WAITAOF

#include <algorithm>
#include <chrono>
#include <random>
#include <unordered_map>
#include <vector>

#include "loopback.h"
#include "resp_length.h"

namespace seshat::bench {
namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr Seconds kWarmUp{0.1};
constexpr int kReplyTimeoutMs = 30'000;
constexpr std::array<std::string_view, 4> kModes{"get", "set", "set-waitaof", "set-wait-waitaof"};
constexpr std::string_view kKeyTemplate = "key:000000000000";

struct Options {
  int port = 0;
  std::string_view mode;
  int clients = 0;
  int pipeline = 0;
  Seconds duration{};
  long keys = 0;
  int value_bytes = 0;
};

[[noreturn]] void Fail(const std::string& message) {
  std::fprintf(stderr, "resp_load: %s\n", message.c_str());
  std::exit(1);
}

std::string Encode(std::initializer_list<std::string_view> words) {
  std::string request = "*" + std::to_string(words.size()) + "\r\n";
  for (const std::string_view word : words) {
    request.append("$" + std::to_string(word.size()) + "\r\n").append(word).append("\r\n");
  }
  return request;
}

// The requests that a client sends at once, and the replies that they must get.
class Pipeline {
 public:
  explicit Pipeline(const Options& options)
      : is_read_(options.mode == "get"),
        commands_(options.pipeline),
        replies_(options.pipeline),
        key_(0, options.keys - 1) {
    const std::string value(static_cast<size_t>(options.value_bytes), 'x');
    const std::string command =
        is_read_ ? Encode({"GET", kKeyTemplate}) : Encode({"SET", kKeyTemplate, value});
    for (int i = 0; i < commands_; ++i) {
      key_ends_.push_back(bytes_.size() + command.find(kKeyTemplate) + kKeyTemplate.size());
      bytes_ += command;
    }
    if (options.mode == "set-wait-waitaof") {
      bytes_ += Encode({"WAIT", "1", "0"});
      ++replies_;
    }
    if (options.mode.ends_with("waitaof")) {
      bytes_ += Encode({"WAITAOF", "1", "1", "0"});
      ++replies_;
    }
  }

  // Lifetime: until the next call.
  std::string_view WithNewKeys() {
    for (const size_t end : key_ends_) {
      long key = key_(random_);
      for (size_t at = end - 1; bytes_[at] != ':'; --at, key /= 10) {
        bytes_[at] = static_cast<char>('0' + key % 10);
      }
    }
    return bytes_;
  }

  int Replies() const { return replies_; }

  bool IsExpected(int index, std::string_view reply) const {
    if (index < commands_)
      return is_read_ ? reply[0] == '$' && reply[1] != '-' : reply == "+OK\r\n";
    if (index < replies_ - 1) return reply[0] == ':';
    return reply == "*2\r\n:1\r\n:1\r\n" || reply == "*2\r\n:1\r\n:2\r\n";
  }

 private:
  bool is_read_;
  int commands_;
  int replies_;
  std::string bytes_;
  std::vector<size_t> key_ends_;
  std::mt19937_64 random_{std::random_device{}()};
  std::uniform_int_distribution<long> key_;
};

class Load {
 public:
  explicit Load(const Options& options) : options_(options), pipeline_(options) {
    for (int i = 0; i < options.clients; ++i) {
      const int fd = Connect(options.port);
      poller_.Add(fd);
      clients_[fd] = {};
    }
  }

  // Returns when the time is over and no reply is outstanding.
  void Run() {
    started_ = Clock::now();
    for (auto& [fd, client] : clients_) SendPipeline(fd, client);
    while (in_flight_ > 0) {
      const auto events = poller_.Wait(kReplyTimeoutMs);
      if (events.empty()) Fail("timed out waiting for a reply");
      for (const epoll_event& event : events) ReadReplies(event.data.fd);
    }
  }

  void PrintResult() {
    if (latencies_ms_.empty()) Fail("no request succeeded; last unexpected reply: " + unexpected_);
    std::ranges::sort(latencies_ms_);
    const size_t count = latencies_ms_.size();
    std::printf(R"({"rps": %.1f, "p50_ms": %.4f, "p99_ms": %.4f, "requests": %ld, "failed": %ld})"
                "\n",
                static_cast<double>(count) * options_.pipeline / measured_.count(),
                latencies_ms_[count / 2], latencies_ms_[count * 99 / 100],
                sent_ * options_.pipeline, failed_ * options_.pipeline);
  }

 private:
  struct Client {
    std::string input;
    Clock::time_point sent_at;
    int replies = 0;
    bool has_failed = false;
  };

  void SendPipeline(int fd, Client& client) {
    client.replies = 0;
    client.has_failed = false;
    client.sent_at = Clock::now();
    if (!Send(fd, pipeline_.WithNewKeys())) Fail("the server closed a connection");
    ++sent_;
    ++in_flight_;
  }

  void ReadReplies(int fd) {
    Client& client = clients_.at(fd);
    if (!Receive(fd, client.input)) Fail("the server closed a connection");
    std::string_view rest = client.input;
    while (const size_t length = RespLength(rest)) {
      if (!pipeline_.IsExpected(client.replies++, rest.substr(0, length))) {
        client.has_failed = true;
        unexpected_ = rest.substr(0, length);
      }
      rest.remove_prefix(length);
    }
    client.input.erase(0, client.input.size() - rest.size());
    if (client.replies < pipeline_.Replies()) return;
    --in_flight_;
    if (client.has_failed) ++failed_;
    if (measured_ >= options_.duration) return;
    Record(client);
    SendPipeline(fd, client);
  }

  // The measurement ends with a reply, so a stall at its end counts in full.
  void Record(const Client& client) {
    const Clock::time_point now = Clock::now();
    measured_ = now - started_ - kWarmUp;
    if (measured_ > Seconds::zero() && !client.has_failed) {
      latencies_ms_.push_back(Seconds(now - client.sent_at).count() * 1000);
    }
  }

  Options options_;
  Pipeline pipeline_;
  Poller poller_;
  std::unordered_map<int, Client> clients_;
  Clock::time_point started_;
  Seconds measured_{};
  std::vector<double> latencies_ms_;
  std::string unexpected_;
  // These count pipelines.
  long sent_ = 0;
  long in_flight_ = 0;
  long failed_ = 0;
};

Options ParseOptions(int argc, char** argv) {
  if (argc != 8) Fail("usage: resp_load PORT MODE CLIENTS PIPELINE SECONDS KEYS VALUE_BYTES");
  const Options options{.port = std::atoi(argv[1]),
                        .mode = argv[2],
                        .clients = std::atoi(argv[3]),
                        .pipeline = std::atoi(argv[4]),
                        .duration = Seconds(std::atof(argv[5])),
                        .keys = std::atol(argv[6]),
                        .value_bytes = std::atoi(argv[7])};
  if (std::ranges::find(kModes, options.mode) == kModes.end()) Fail("unknown mode");
  if (options.clients < 1 || options.pipeline < 1 || options.duration <= Seconds::zero() ||
      options.keys < 1 || options.value_bytes < 1) {
    Fail("all numbers must be positive");
  }
  return options;
}

}  // namespace
}  // namespace seshat::bench

int main(int argc, char** argv) {
  seshat::bench::Load load(seshat::bench::ParseOptions(argc, argv));
  load.Run();
  load.PrintResult();
}
