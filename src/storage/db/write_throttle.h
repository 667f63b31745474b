// WriteThrottle: slows down one group while its flushes or compactions lag behind.
//
// It replaces RocksDB's write stalls, which apply to the whole database and so would delay the logs
// and votes of all groups. Source: docs/design.md#rocksdb.
#pragma once

#include <rocksdb/db.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>

#include "seshat/base/time.h"

namespace seshat {

enum class Backlog : std::uint8_t {
  kNone,
  kSlow,  // writes are limited in bytes per second
  kSlower,
  kFull,  // writes wait
};

// Takes the database's mutex for a moment.
Backlog MeasureBacklog(rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* family);

// Threads: owned by the thread that applies the group's log. OnWritten is thread-safe.
class WriteThrottle {
 public:
  // Bytes count, not batches: one command can change thousands of pages.
  void OnWritten(std::uint64_t bytes) {
    written_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  }

  // As StorageEngine::WriteDelay. `measure` returns the group's Backlog; it is called at most once
  // in kRecheckInterval.
  template <typename Measure>
  Duration Delay(MonotonicTime now, const Measure& measure) {
    if (now >= measure_at_) {
      backlog_ = measure();
      measure_at_ = now + kRecheckInterval;
    }
    if (backlog_ == Backlog::kFull) return kRecheckInterval;
    if (backlog_ != Backlog::kNone) {
      const Duration per_byte = backlog_ == Backlog::kSlow ? kSlowByteTime : kSlowerByteTime;
      const auto bytes = static_cast<std::int64_t>(written_bytes_.load(std::memory_order_relaxed));
      const MonotonicTime due = admitted_at_ + std::min(bytes * per_byte, kWriteIntervalMax);
      if (now < due) return std::min(due - now, kRecheckInterval);
    }
    written_bytes_.store(0, std::memory_order_relaxed);
    admitted_at_ = now;
    return Duration(0);
  }

 private:
  static constexpr Duration kRecheckInterval = std::chrono::milliseconds(10);
  static constexpr Duration kSlowByteTime = std::chrono::nanoseconds(16);    // 62 MB/s
  static constexpr Duration kSlowerByteTime = std::chrono::nanoseconds(64);  // 16 MB/s
  static constexpr Duration kWriteIntervalMax = std::chrono::seconds(2);

  Backlog backlog_ = Backlog::kNone;
  MonotonicTime measure_at_;
  MonotonicTime admitted_at_;
  std::atomic<std::uint64_t> written_bytes_ = 0;  // since then
};

}  // namespace seshat
