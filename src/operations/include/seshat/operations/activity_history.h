// ActivityHistory: the last minutes of throughput, latency and lag, for the console's plots.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "seshat/base/time.h"
#include "seshat/service/service.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// Rates are per second, over the time since the previous sample.
struct ActivitySample {
  MonotonicTime at = {};
  double cluster_commands = 0;  // as the leaders of all shards have reported
  double reads = 0;
  double writes = 0;
  double others = 0;
  double errors = 0;
  // Empty: there was no such request.
  std::optional<double> read_p50_ms = {};
  std::optional<double> read_p99_ms = {};
  std::optional<double> write_p50_ms = {};
  std::optional<double> write_p99_ms = {};
  std::uint64_t apply_lag_entries = 0;     // of the slowest replica on this node
  std::uint64_t follower_lag_entries = 0;  // of the slowest follower of a group led here
};

// Threads: owned by its user.
class ActivityHistory {
 public:
  static constexpr Duration kInterval = std::chrono::seconds(2);
  static constexpr std::size_t kSamplesMax = 450;

  // The first call only sets the baseline. Pre: `now` is later than in the previous call.
  void Add(MonotonicTime now, RequestTotals totals, const v1::StatusReport& status);
  // The oldest first.
  const std::deque<ActivitySample>& samples() const { return samples_; }

 private:
  std::optional<MonotonicTime> previous_at_;
  RequestTotals previous_;
  std::deque<ActivitySample> samples_;
};

}  // namespace seshat
