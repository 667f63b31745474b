#include "db/family_reaper.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace seshat {

FamilyReaper::~FamilyReaper() {
  {
    const MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  changed_.NotifyOne();
  thread_.join();
}

void FamilyReaper::Add(std::shared_ptr<const Family> family) {
  const MutexLock lock(mutex_);
  families_.push_back(std::move(family));
  changed_.NotifyOne();
}

void FamilyReaper::Run() {
  pthread_setname_np(pthread_self(), "reaper");
  while (std::shared_ptr<const Family> family = AwaitUnused()) family.reset();
}

std::shared_ptr<const Family> FamilyReaper::AwaitUnused() {
  constexpr std::chrono::milliseconds kPollInterval{20};
  const MutexLock lock(mutex_);
  while (!is_stopping_) {
    const auto unused =
        std::ranges::find_if(families_, [](const auto& family) { return family.use_count() == 1; });
    if (unused != families_.end()) {
      std::shared_ptr<const Family> family = std::move(*unused);
      families_.erase(unused);
      return family;
    }
    if (families_.empty()) {
      changed_.Wait(mutex_);
    } else {
      changed_.WaitFor(mutex_, kPollInterval);
    }
  }
  return nullptr;
}

}  // namespace seshat
