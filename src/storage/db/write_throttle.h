// WriteThrottle: slows down one group while its flushes or compactions lag behind.
//
// It replaces RocksDB's write stalls, which apply to the whole database and so would delay the logs
// and votes of all groups. Source: docs/design.md#rocksdb.
#pragma once

#include <rocksdb/db.h>

#include <cstdint>

#include "seshat/base/time.h"

namespace seshat {

enum class Backlog : std::uint8_t {
  kNone,
  kSlow,  // writes are spaced out
  kFull,  // writes wait
};

// Takes the database's mutex for a moment.
Backlog MeasureBacklog(rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* family);

// Threads: owned by the thread that applies the group's log.
class WriteThrottle {
 public:
  // As StorageEngine::WriteDelay. `measure` returns the group's Backlog; it is called at most once
  // in kRecheckInterval.
  template <typename Measure>
  Duration Delay(MonotonicTime now, const Measure& measure) {
    if (now >= measure_at_) {
      backlog_ = measure();
      measure_at_ = now + kRecheckInterval;
    }
    if (backlog_ == Backlog::kFull) return kRecheckInterval;
    if (backlog_ == Backlog::kSlow && now < next_write_at_) return next_write_at_ - now;
    next_write_at_ = now + kSlowWriteInterval;
    return Duration(0);
  }

 private:
  static constexpr Duration kRecheckInterval = std::chrono::milliseconds(10);
  static constexpr Duration kSlowWriteInterval = std::chrono::milliseconds(100);

  Backlog backlog_ = Backlog::kNone;
  MonotonicTime measure_at_;
  MonotonicTime next_write_at_;
};

}  // namespace seshat
