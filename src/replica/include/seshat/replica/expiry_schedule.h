// ExpirySchedule: the earliest instant at which a key of a group may be due.
//
// A lower bound, held in memory only: found at start in the expiry index, lowered by the applier as
// keys get an expiry, raised by the expiry driver when a scan has shown the next one.
#pragma once

#include <cstdint>
#include <optional>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"

namespace seshat {

// Threads: thread-safe.
class ExpirySchedule {
 public:
  // A key is due at `at`, perhaps. Call after the write that makes it so.
  void Lower(std::optional<UnixMillis> at) SESHAT_EXCLUDES(mutex_);
  // Every key is gone.
  void Clear() SESHAT_EXCLUDES(mutex_);

  // Empty: no key has an expiry.
  std::optional<UnixMillis> Earliest() const SESHAT_EXCLUDES(mutex_);
  // The earliest instant, if it is at or before `now`, and forgets it: the caller scans from there
  // on, with a view taken after this call, and lowers it to what it finds left.
  std::optional<UnixMillis> TakeDue(UnixMillis now) SESHAT_EXCLUDES(mutex_);

  // Calls `wake`, once, when something earlier than `than` comes in. Replaces a former call.
  void WakeWhenEarlier(UnixMillis than, UniqueFunction<void()> wake) SESHAT_EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::optional<UnixMillis> earliest_ SESHAT_GUARDED_BY(mutex_);
  UnixMillis wake_below_ SESHAT_GUARDED_BY(mutex_);
  UniqueFunction<void()> wake_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
