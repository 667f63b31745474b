// The settings that CONFIG SET changes on this node.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

#include "seshat/base/log_level.h"
#include "seshat/base/time.h"
#include "seshat/clients/process_usage.h"
#include "seshat/keyspace/encoding_limits.h"
#include "seshat/resp/connection.h"

namespace seshat {

// Redis's levels debug, verbose, notice and warning, in this order, as levels of this node's log.
inline constexpr std::array kLogLevelsOfRedis = {LogLevel::kDebug, LogLevel::kDebug,
                                                 LogLevel::kInfo, LogLevel::kWarn};

// The classes of client-output-buffer-limit.
enum class ClientClass { kNormal, kReplica, kPubSub };
inline constexpr std::array<std::string_view, 3> kClientClassNames = {"normal", "slave", "pubsub"};

// The values in use, as ParameterLayers has chosen them.
// Threads: thread-safe. Each value is read and written by itself.
class RuntimeSettings {
 public:
  using Value = std::atomic<std::uint64_t>;

  // As of the last MeasureMemory(): to ask the allocator is dear.
  bool IsOutOfMemory() const {
    const std::uint64_t limit = memory_bytes_max.load(std::memory_order_relaxed);
    return limit != 0 && memory_bytes_used_.load(std::memory_order_relaxed) > limit;
  }
  void MeasureMemory() {
    memory_bytes_used_.store(ReadAllocatedBytes(), std::memory_order_relaxed);
  }

  bool IsLate(Duration took) const {
    const std::uint64_t above = latency_above_ms.load(std::memory_order_relaxed);
    return above != 0 && std::cmp_greater_equal(took / std::chrono::milliseconds(1), above);
  }
  bool IsSlow(Duration took) const {
    const auto above = static_cast<std::int64_t>(slow_above_us.load(std::memory_order_relaxed));
    return above >= 0 && took / std::chrono::microseconds(1) >= above;
  }

  Duration BusyThreshold() const {
    constexpr std::uint64_t kMsMax = std::uint64_t{1} << 40;  // fits in nanoseconds
    const std::uint64_t ms = busy_after_ms.load();
    return std::chrono::milliseconds(ms == 0 ? kMsMax : std::min(ms, kMsMax));
  }

  EncodingLimits Encodings() const {
    return {.hash_entries = hash_entries.load(std::memory_order_relaxed),
            .hash_value_bytes = hash_value_bytes.load(std::memory_order_relaxed),
            .set_entries = set_entries.load(std::memory_order_relaxed),
            .sorted_set_entries = sorted_set_entries.load(std::memory_order_relaxed),
            .sorted_set_value_bytes = sorted_set_value_bytes.load(std::memory_order_relaxed),
            .set_listpack_entries = set_listpack_entries.load(std::memory_order_relaxed),
            .set_listpack_value_bytes = set_listpack_value_bytes.load(std::memory_order_relaxed),
            .list_listpack_size =
                static_cast<std::int64_t>(list_block_size.load(std::memory_order_relaxed))};
  }

  OutputLimits OutputLimitsOf(ClientClass of) const {
    // Redis does not count a client's first buffer, so a tiny limit locks nobody out.
    const auto bytes = [](const Value& value) {
      const std::uint64_t limit = value.load(std::memory_order_relaxed);
      return limit == 0 ? limit : std::max<std::uint64_t>(limit, 16 << 10);
    };
    const ClassLimits& limits = output_limits[static_cast<std::size_t>(of)];
    return {bytes(limits.hard_bytes), bytes(limits.soft_bytes),
            std::chrono::seconds(limits.soft_seconds.load(std::memory_order_relaxed))};
  }

  struct ClassLimits {
    Value hard_bytes{0};
    Value soft_bytes{0};
    Value soft_seconds{0};
  };
  std::array<ClassLimits, kClientClassNames.size()> output_limits;
  Value idle_timeout_seconds{0};  // 0: never

  Value memory_bytes_max{0};  // 0: no limit
  Value busy_after_ms{5000};  // a longer script makes others get BUSY; 0: never
  Value keyspace_events{0};   // ParseEventKinds
  Value latency_above_ms{0};  // LATENCY knows of what takes so long; 0: of nothing
  // SLOWLOG. Here a command's time includes the disks of a majority, so Redis's 10 ms would be too
  // few. A negative time: nothing is noted.
  Value slow_above_us{100'000};
  Value slow_log_entries{128};
  Value access_log_entries{128};
  Value tracked_keys_max{1'000'000};
  Value samples_per_second{1000};  // of commands, on each lane; 0: none
  Value redirects{0};              // 1: MOVED for connections that have not said CLIENT REDIRECT
  Value orders_by_key{0};          // likewise for CLIENT PIPELINE-ORDER
  Value log_level{0};              // of kLogLevelsOfRedis

  Value list_blocks_not_compressed{0};  // changes nothing here
  Value list_block_size{static_cast<std::uint64_t>(EncodingLimits{}.list_listpack_size)};
  Value hash_entries{EncodingLimits{}.hash_entries};
  Value hash_value_bytes{EncodingLimits{}.hash_value_bytes};
  Value set_entries{EncodingLimits{}.set_entries};
  Value set_listpack_entries{EncodingLimits{}.set_listpack_entries};
  Value set_listpack_value_bytes{EncodingLimits{}.set_listpack_value_bytes};
  Value sorted_set_entries{EncodingLimits{}.sorted_set_entries};
  Value sorted_set_value_bytes{EncodingLimits{}.sorted_set_value_bytes};

 private:
  Value memory_bytes_used_{0};
};

}  // namespace seshat
