#include "seshat/replica/expiry_schedule.h"

#include <utility>

namespace seshat {

void ExpirySchedule::Lower(std::optional<UnixMillis> at) {
  if (!at) return;
  UniqueFunction<void()> wake;
  {
    MutexLock lock(mutex_);
    if (earliest_ && *earliest_ <= *at) return;
    earliest_ = at;
    if (wake_ && *at < wake_below_) wake = std::exchange(wake_, nullptr);
  }
  if (wake) wake();
}

void ExpirySchedule::Clear() {
  MutexLock lock(mutex_);
  earliest_.reset();
}

std::optional<UnixMillis> ExpirySchedule::Earliest() const {
  MutexLock lock(mutex_);
  return earliest_;
}

std::optional<UnixMillis> ExpirySchedule::TakeDue(UnixMillis now) {
  MutexLock lock(mutex_);
  if (!earliest_ || *earliest_ > now) return std::nullopt;
  return std::exchange(earliest_, std::nullopt);
}

void ExpirySchedule::WakeWhenEarlier(UnixMillis than, UniqueFunction<void()> wake) {
  {
    MutexLock lock(mutex_);
    wake_ = nullptr;
    if (!earliest_ || *earliest_ >= than) {
      wake_below_ = than;
      wake_ = std::move(wake);
      return;
    }
  }
  wake();
}

}  // namespace seshat
