// RecentLog: the latest events in memory, in a form that may be given to outsiders.
//
// Any text that is built at run time may quote a key, a value or a credential. So only numbers and
// the shareable part of each LogText are kept.
#pragma once

#include <cstddef>
#include <deque>
#include <string>

#include "seshat/base/mutex.h"
#include "seshat/telemetry/log.h"

namespace seshat {

// Threads: thread-safe.
class RecentLog {
 public:
  static constexpr std::size_t kBytesMax = 512 << 10;

  void Add(const LogEvent& event) SESHAT_EXCLUDES(mutex_);
  // JSON lines, oldest first.
  std::string Text() const SESHAT_EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::deque<std::string> lines_ SESHAT_GUARDED_BY(mutex_);
  std::size_t bytes_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
