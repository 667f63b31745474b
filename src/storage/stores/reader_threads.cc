#include "stores/reader_threads.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "seshat/base/check.h"

namespace seshat {
namespace {

// Small, because stacks count against a limit of the address space.
constexpr std::size_t kStackBytes = 512 << 10;
constexpr std::size_t kReadsPerThread = 3;
constexpr std::size_t kWidthMin = 10;

template <void (ReaderThreads::*kBody)()>
bool StartThread(pthread_t& thread, ReaderThreads& pool) {
  const auto run = [](void* self) -> void* {
    ::pthread_setname_np(::pthread_self(), "read-ahead");
    (static_cast<ReaderThreads*>(self)->*kBody)();
    return nullptr;
  };
  pthread_attr_t attributes;
  ::pthread_attr_init(&attributes);
  ::pthread_attr_setstacksize(&attributes, kStackBytes);
  const bool has_started = ::pthread_create(&thread, &attributes, run, &pool) == 0;
  ::pthread_attr_destroy(&attributes);
  return has_started;
}

}  // namespace

struct ReaderThreads::FanOut {
  const std::size_t count = 0;
  const std::size_t width = 0;
  const std::function<void(std::size_t)>& read;
  std::atomic<std::size_t> next = 0;
  std::atomic<std::size_t> woken = 1;  // with the caller
  std::size_t helpers = 0;             // guarded by the pool's mutex
  CondVar has_no_helpers = {};
};

ReaderThreads::ReaderThreads() {
  SESHAT_CHECK_MSG(StartThread<&ReaderThreads::RunFirst>(first_, *this), "cannot start a thread");
}

void ReaderThreads::RunAll(std::size_t count, const std::function<void(std::size_t)>& read) {
  if (count == 0) return;
  if (count == 1) return read(0);
  // Waking a thread costs much of the CPU time of a read, so in a large call each makes several.
  const std::size_t width =
      std::clamp(count / kReadsPerThread, std::min(count, kWidthMin), kWidthMax);
  FanOut fan_out{.count = count, .width = width, .read = read};
  {
    const MutexLock lock(mutex_);
    fan_outs_.push_back(&fan_out);
  }
  TakePart(fan_out);
  const MutexLock lock(mutex_);
  std::erase(fan_outs_, &fan_out);
  while (fan_out.helpers > 0) fan_out.has_no_helpers.Wait(mutex_);
}

// Each thread wakes two more, so few are woken if the reads return quickly.
void ReaderThreads::TakePart(FanOut& fan_out) {
  for (int i = 0; i < 2 && fan_out.next + 1 < fan_out.count; ++i) {
    if (fan_out.woken++ < fan_out.width) WakeOne();
  }
  for (std::size_t i = fan_out.next++; i < fan_out.count; i = fan_out.next++) fan_out.read(i);
}

void ReaderThreads::Post(UniqueFunction<void()> task) {
  {
    const MutexLock lock(mutex_);
    if (is_stopping_) return;
    tasks_.push_back(std::move(task));
  }
  WakeOne();
}

void ReaderThreads::WakeOne() {
  CondVar* wake = nullptr;
  {
    const MutexLock lock(mutex_);
    if (idle_.empty()) return;
    wake = idle_.back();
    idle_.pop_back();
  }
  wake->NotifyOne();
}

void ReaderThreads::Stop() {
  {
    const MutexLock lock(mutex_);
    if (std::exchange(is_stopping_, true)) return;
  }
  for (CondVar& wake : wakes_) wake.NotifyOne();
  ::pthread_join(first_, nullptr);
}

bool ReaderThreads::AwaitWork(CondVar& wake) {
  while (fan_outs_.empty() && tasks_.empty()) {
    if (is_stopping_) return false;
    idle_.push_back(&wake);
    wake.Wait(mutex_);
    std::erase(idle_, &wake);
  }
  return true;
}

void ReaderThreads::RunFirst() {
  {
    const MutexLock lock(mutex_);
    if (!AwaitWork(wakes_[0])) return;
  }
  std::vector<pthread_t> others;
  pthread_t thread = {};
  // Fewer threads will do if the system refuses more.
  while (others.size() + 1 < kThreads && StartThread<&ReaderThreads::RunOther>(thread, *this)) {
    others.push_back(thread);
  }
  Run(wakes_[0]);
  for (const pthread_t other : others) ::pthread_join(other, nullptr);
}

void ReaderThreads::Run(CondVar& wake) {
  while (true) {
    FanOut* fan_out = nullptr;
    UniqueFunction<void()> task;
    bool passes_over_task = false;
    {
      const MutexLock lock(mutex_);
      if (!AwaitWork(wake)) return;
      if (fan_outs_.empty()) {
        task = std::move(tasks_.front());
        tasks_.pop_front();
      } else {
        fan_out = fan_outs_.front();
        if (++fan_out->helpers + 1 == fan_out->width) std::erase(fan_outs_, fan_out);
        passes_over_task = !tasks_.empty();
      }
    }
    if (fan_out == nullptr) {
      task();
      continue;
    }
    if (passes_over_task) WakeOne();  // this thread may have been woken for it
    TakePart(*fan_out);
    const MutexLock lock(mutex_);
    std::erase(fan_outs_, fan_out);
    if (--fan_out->helpers == 0) fan_out->has_no_helpers.NotifyOne();
  }
}

}  // namespace seshat
