// Drives a Redis-protocol server on 127.0.0.1 for a fixed time, and prints the result as JSON.
//
//   resp_load PORT MODE CLIENTS PIPELINE SECONDS KEYS VALUE_BYTES RATE
//
// Each client sends PIPELINE commands on random keys and waits for all their replies. A pipeline
// counts only if every reply is the expected one. MODE is one of:
//
//   get                every key must exist
//   set
//   set-waitaof        each pipeline ends with a WAITAOF for the primary and one replica
//   set-wait-waitaof   the same, with a WAIT before the WAITAOF
//   ycsb-a, ycsb-b     50% or 5% are SETs, and the others GETs; PIPELINE must be 1
//   ycsb-f             50% are GETs, and the others a GET and then a SET of its key
//
// The YCSB modes use Zipfian keys, and values that do not compress. If RATE is not 0, that many
// pipelines start each second, and their latency includes any wait for a free client.

#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <deque>
#include <optional>
#include <random>
#include <unordered_map>
#include <utility>
#include <vector>

#include "loopback.h"
#include "resp_length.h"
#include "zipfian_keys.h"

namespace seshat::bench {
namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr Seconds kWarmUp{0.1};
constexpr std::chrono::duration<int, std::milli> kReplyTimeout{30'000};
constexpr std::string_view kKeyTemplate = "key:000000000000";

struct LoadMode {
  std::string_view name;
  double write_share = 1;
  bool reads_before_write = false;

  bool IsYcsb() const { return name.starts_with("ycsb"); }
};
constexpr std::array<LoadMode, 7> kModes{{{"get", 0},
                                          {"set"},
                                          {"set-waitaof"},
                                          {"set-wait-waitaof"},
                                          {"ycsb-a", 0.5},
                                          {"ycsb-b", 0.05},
                                          {"ycsb-f", 0.5, true}}};

struct Options {
  int port = 0;
  LoadMode mode;
  int clients = 0;
  int pipeline = 0;
  Seconds duration{};
  long keys = 0;
  int value_bytes = 0;
  long rate = 0;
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
  Pipeline(const Options& options, bool is_read)
      : is_read_(is_read),
        commands_(options.pipeline),
        replies_(options.pipeline),
        value_bytes_(static_cast<size_t>(options.value_bytes)) {
    const std::string value(value_bytes_, 'x');
    const std::string command =
        is_read_ ? Encode({"GET", kKeyTemplate}) : Encode({"SET", kKeyTemplate, value});
    for (int i = 0; i < commands_; ++i) {
      key_ends_.push_back(bytes_.size() + command.find(kKeyTemplate) + kKeyTemplate.size());
      bytes_ += command;
    }
    if (options.mode.name == "set-wait-waitaof") {
      bytes_ += Encode({"WAIT", "1", "0"});
      ++replies_;
    }
    if (options.mode.name.ends_with("waitaof")) {
      bytes_ += Encode({"WAITAOF", "1", "1", "0"});
      ++replies_;
    }
  }

  // Pre: it is one SET.
  void RandomizeValue(std::mt19937_64& random) {
    const size_t end = bytes_.size() - 2;
    for (size_t at = end - value_bytes_; at < end; at += sizeof(uint64_t)) {
      const uint64_t word = random();
      std::memcpy(&bytes_[at], &word, std::min(sizeof word, end - at));
    }
  }

  // Lifetime: until the next call.
  std::string_view WithKeys(const auto& next_key) {
    for (const size_t end : key_ends_) {
      long key = next_key();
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
  size_t value_bytes_;
};

class Load {
 public:
  explicit Load(const Options& options)
      : options_(options), reads_(options, true), writes_(options, false) {
    if (options.mode.IsYcsb()) zipfian_.emplace(options.keys);
    for (int i = 0; i < options.clients; ++i) {
      const int fd = Connect(options.port);
      poller_.Add(fd);
      clients_[fd] = {};
      idle_.push_back(fd);
    }
  }

  // Returns when the time is over and no reply is outstanding.
  void Run() {
    started_ = Clock::now();
    const int timer = options_.rate > 0 ? StartTimer() : -1;
    StartOperations();
    while (measured_ < options_.duration || idle_.size() < clients_.size()) {
      const auto events = poller_.Wait(kReplyTimeout.count());
      if (events.empty() || Clock::now() - started_ > options_.duration + kReplyTimeout)
        Fail("timed out waiting for a reply");
      for (const epoll_event& event : events) {
        if (event.data.fd == timer) {
          uint64_t ticks = 0;
          OrExit(read(timer, &ticks, sizeof ticks), "read");
        } else {
          ReadReplies(event.data.fd);
        }
        StartOperations();
      }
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
    const Pipeline* pipeline = nullptr;  // in flight
    bool writes_next = false;
    long key = 0;  // in the YCSB modes
  };

  std::chrono::nanoseconds Interval() const {
    return std::chrono::nanoseconds(std::chrono::seconds(1)) / options_.rate;
  }

  int StartTimer() {
    const int fd = OrExit(timerfd_create(CLOCK_MONOTONIC, 0), "timerfd_create");
    const timespec interval{.tv_sec = Interval() / std::chrono::seconds(1),
                            .tv_nsec = (Interval() % std::chrono::seconds(1)).count()};
    const itimerspec schedule{.it_interval = interval, .it_value = interval};
    OrExit(timerfd_settime(fd, 0, &schedule, nullptr), "timerfd_settime");
    poller_.Add(fd);
    return fd;
  }

  void StartOperations() {
    for (; !idle_.empty() && measured_ < options_.duration; idle_.pop_front(), ++sent_) {
      const Clock::time_point now = Clock::now();
      const Clock::time_point due_at = options_.rate > 0 ? started_ + sent_ * Interval() : now;
      if (due_at > now) return;
      const bool writes = std::bernoulli_distribution(options_.mode.write_share)(random_);
      Client& client = clients_.at(idle_.front());
      client.sent_at = due_at;
      client.has_failed = false;
      client.writes_next = writes && options_.mode.reads_before_write;
      if (zipfian_) client.key = zipfian_->Next(random_);
      SendPipeline(idle_.front(), client, writes && !client.writes_next);
    }
  }

  void SendPipeline(int fd, Client& client, bool writes) {
    Pipeline& pipeline = writes ? writes_ : reads_;
    if (writes && zipfian_) pipeline.RandomizeValue(random_);
    client.pipeline = &pipeline;
    client.replies = 0;
    const auto next_key = [&] { return zipfian_ ? client.key : uniform_(random_); };
    if (!Send(fd, pipeline.WithKeys(next_key))) Fail("the server closed a connection");
  }

  void ReadReplies(int fd) {
    Client& client = clients_.at(fd);
    if (!Receive(fd, client.input)) Fail("the server closed a connection");
    std::string_view rest = client.input;
    while (const size_t length = RespLength(rest)) {
      if (!client.pipeline->IsExpected(client.replies++, rest.substr(0, length))) {
        client.has_failed = true;
        unexpected_ = rest.substr(0, length);
      }
      rest.remove_prefix(length);
    }
    client.input.erase(0, client.input.size() - rest.size());
    if (client.replies < client.pipeline->Replies()) return;
    if (std::exchange(client.writes_next, false)) return SendPipeline(fd, client, true);
    idle_.push_back(fd);
    if (client.has_failed) ++failed_;
    if (measured_ < options_.duration) Record(client);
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
  Pipeline reads_;
  Pipeline writes_;
  std::mt19937_64 random_{std::random_device{}()};
  std::uniform_int_distribution<long> uniform_{0, options_.keys - 1};
  std::optional<ZipfianKeys> zipfian_;  // in the YCSB modes
  Poller poller_;
  std::unordered_map<int, Client> clients_;
  std::deque<int> idle_;
  Clock::time_point started_;
  Seconds measured_{};
  std::vector<double> latencies_ms_;
  std::string unexpected_;
  // These count pipelines.
  long sent_ = 0;
  long failed_ = 0;
};

Options ParseOptions(int argc, char** argv) {
  if (argc != 9) Fail("usage: resp_load PORT MODE CLIENTS PIPELINE SECONDS KEYS VALUE_BYTES RATE");
  const auto mode = std::ranges::find(kModes, std::string_view(argv[2]), &LoadMode::name);
  if (mode == kModes.end()) Fail("unknown mode");
  const Options options{.port = std::atoi(argv[1]),
                        .mode = *mode,
                        .clients = std::atoi(argv[3]),
                        .pipeline = std::atoi(argv[4]),
                        .duration = Seconds(std::atof(argv[5])),
                        .keys = std::atol(argv[6]),
                        .value_bytes = std::atoi(argv[7]),
                        .rate = std::atol(argv[8])};
  if (mode->IsYcsb() && options.pipeline != 1) Fail("the YCSB modes need a PIPELINE of 1");
  if (options.clients < 1 || options.pipeline < 1 || options.duration <= Seconds::zero() ||
      options.keys < 1 || options.value_bytes < 1 || options.rate < 0) {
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
