// RequestMetrics: how many requests there were, how they ended and how long they took, and what
// went over the clients' connections.
//
// Everything is resolved by command once, at start: recording looks nothing up.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/commands/command_spec.h"
#include "seshat/commands/command_table.h"
#include "seshat/ports/metrics.h"

namespace seshat {

// How many calls took up to 1 us, up to 2 us, up to 4 us, ...; the last one: longer than all.
inline constexpr std::size_t kDurationBuckets = 26;
using CallsByDuration = std::array<std::uint64_t, kDurationBuckets>;

// One command's share, for INFO's commandstats and latencystats.
struct CommandStats {
  std::string_view name;
  std::uint64_t calls = 0;
  std::uint64_t failed_calls = 0;
  Duration total{0};
  CallsByDuration by_duration = {};

  // The bucket's upper bound below which this share of the calls lies. `share`: 0 to 1.
  std::chrono::microseconds Percentile(double share) const;
};

// Per second, over about the last two seconds.
struct RequestRates {
  double requests = 0;
  double bytes_in = 0;
  double bytes_out = 0;
};

// Threads: thread-safe.
class RequestMetrics {
 public:
  static constexpr Duration kSampleInterval = std::chrono::milliseconds(400);

  RequestMetrics(Metrics& metrics, NodeId node, const CommandTable& commands);

  // `calls` of one command were answered, and each `took` so long. Null: they named no command.
  void Record(const CommandSpec* spec, bool is_error, Duration took, std::uint32_t calls = 1);
  // Writes were forwarded to the leader, which has answered, or the call failed.
  void RecordForward(Duration took);
  // An error reply of these words left. Only for its first word, and only so many different ones.
  void RecordError(std::string_view prefix) SESHAT_EXCLUDES(mutex_);
  void AddInFlight(std::size_t requests);
  void RemoveInFlight(std::size_t requests);
  // Bytes read from clients, and written to them.
  void AddTraffic(std::size_t bytes_in, std::size_t bytes_out);
  // CONFIG RESETSTAT. What Prometheus sees stays.
  void Reset() SESHAT_EXCLUDES(mutex_);
  // Notes how much there has been, for RatesAt. Call it every kSampleInterval.
  void Sample(MonotonicTime now) SESHAT_EXCLUDES(mutex_);

  std::uint64_t total() const { return total_.load(std::memory_order_relaxed); }
  std::uint64_t errors() const { return errors_.load(std::memory_order_relaxed); }
  std::uint64_t bytes_in() const { return bytes_in_.load(std::memory_order_relaxed); }
  std::uint64_t bytes_out() const { return bytes_out_.load(std::memory_order_relaxed); }
  std::size_t in_flight() const { return in_flight_.load(std::memory_order_relaxed); }
  RequestRates RatesAt(MonotonicTime now) const SESHAT_EXCLUDES(mutex_);
  std::vector<CommandStats> ByCommand() const;  // those that were called, ascending by name
  std::vector<std::pair<std::string, std::uint64_t>> ByError() const SESHAT_EXCLUDES(mutex_);

 private:
  struct PerCommand {
    std::string_view name;
    Counter* ok = nullptr;
    Counter* error = nullptr;
    Histogram* seconds = nullptr;
    std::atomic<std::uint64_t> calls{0};
    std::atomic<std::uint64_t> failed{0};
    std::atomic<std::int64_t> nanoseconds{0};
    std::array<std::atomic<std::uint64_t>, kDurationBuckets> by_duration{};
  };
  struct Totals {
    MonotonicTime at;
    std::uint64_t requests = 0;
    std::uint64_t bytes_in = 0;
    std::uint64_t bytes_out = 0;
  };
  static constexpr std::size_t kErrorPrefixesMax = 64;
  static constexpr std::size_t kSamplesMax = 5;

  void Resolve(Metrics& metrics, const std::string& node, std::string_view name,
               PerCommand& command);

  std::unordered_map<const CommandSpec*, PerCommand> by_command_;  // not changed after construction
  PerCommand unknown_;
  Gauge& in_flight_gauge_;
  Histogram& forward_seconds_;
  std::atomic<std::uint64_t> total_{0};
  std::atomic<std::uint64_t> errors_{0};
  std::atomic<std::uint64_t> bytes_in_{0};
  std::atomic<std::uint64_t> bytes_out_{0};
  std::atomic<std::size_t> in_flight_{0};

  mutable Mutex mutex_;
  std::map<std::string, std::uint64_t, std::less<>> by_error_ SESHAT_GUARDED_BY(mutex_);
  std::deque<Totals> samples_ SESHAT_GUARDED_BY(mutex_);  // the oldest first
};

}  // namespace seshat
