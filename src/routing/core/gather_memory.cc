#include "seshat/routing/gather_memory.h"

#include <algorithm>

namespace seshat {

bool GatherMemory::BeginAttempt() {
  const MutexLock lock(mutex_);
  if (is_refused_) {
    admitted_bytes_ = 0;
    charge_.Set(kept_bytes_);
    if (!client_->memory.Admit(gathered_bytes_)) return false;
    is_refused_ = false;
    // A slow read outlasts its turn. With no more than it had, it would be refused there again.
    admitted_bytes_ = 2 * gathered_bytes_;
    charge_.Set(kept_bytes_ + admitted_bytes_);
  }
  gathered_bytes_ = 0;
  return true;
}

bool GatherMemory::Add(std::size_t bytes) {
  const MutexLock lock(mutex_);
  gathered_bytes_ += bytes;
  return !is_refused_ && AdmitGathered();
}

bool GatherMemory::Set(std::size_t bytes) {
  const MutexLock lock(mutex_);
  if (is_refused_) return false;
  gathered_bytes_ = bytes;
  return AdmitGathered();
}

bool GatherMemory::AdmitGathered() {
  // A small step, such as the validation, must not cost the read all that it has gathered.
  if (gathered_bytes_ <= admitted_bytes_ + kSmallClientBytes) return true;
  is_refused_ = !client_->memory.Admit(gathered_bytes_ - admitted_bytes_);
  if (is_refused_) return false;
  admitted_bytes_ = gathered_bytes_;
  charge_.Set(kept_bytes_ + admitted_bytes_);
  return true;
}

void GatherMemory::Keep(std::size_t bytes) {
  const MutexLock lock(mutex_);
  kept_bytes_ += bytes;
  admitted_bytes_ -= std::min(admitted_bytes_, bytes);
  charge_.Set(kept_bytes_ + admitted_bytes_);
}

void GatherMemory::EndRead() {
  const MutexLock lock(mutex_);
  is_refused_ = false;
  admitted_bytes_ = gathered_bytes_ = 0;
  charge_.Set(kept_bytes_);
}

std::size_t GatherMemory::refused_bytes() const {
  const MutexLock lock(mutex_);
  return is_refused_ ? gathered_bytes_ : 0;
}

}  // namespace seshat
