#include "seshat/runtime/real_ports.h"

#include <pthread.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/ports/completion_batch.h"
#include "seshat/ports/turn.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

constexpr unsigned kLastWordsSeconds = 2;

// A third of the processor's time where a thread of usual priority wants it too: what runs behind
// clients must not come to a stop under them, or logs would grow and followers stay behind.
constexpr int kBackgroundNice = 5;

// Of this thread alone: Linux knows no priority of a whole process.
void StandBack() {
  ::setpriority(PRIO_PROCESS, 0, ::getpriority(PRIO_PROCESS, 0) + kBackgroundNice);
}

// std's heaps keep the greatest first.
constexpr auto kLater = [](const auto& a, const auto& b) {
  return std::pair(a.when, a.number) > std::pair(b.when, b.number);
};

}  // namespace

MonotonicTime SystemClock::Now() const {
  timespec time{};
  ::clock_gettime(CLOCK_BOOTTIME, &time);
  return {std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec)};
}

Duration SystemClock::ThreadCpuTime() const {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

UnixMillis SystemClock::WallNow() const {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {std::chrono::duration_cast<std::chrono::milliseconds>(now).count()};
}

std::uint64_t SystemRng::Next() {
  std::uint64_t value = 0;
  // Up to 256 bytes come whole or not at all; interrupted only before the pool is ready at boot.
  while (::getrandom(&value, sizeof value, 0) != sizeof value) SESHAT_CHECK(errno == EINTR);
  return value;
}

void ProcessFatalHandler::StopNode(const Error& why) {
  ::alarm(kLastWordsSeconds);  // whoever reads the log may have stopped reading: end all the same
  Log(LogLevel::kFatal, "node", "stopping at once: " + why.message(),
      {{"error", ToString(why.code())}});
  FlushLog();
  ::_exit(kExitStatus);
}

void ProcessFatalHandler::AwaitStop() {
  while (true) ::pause();
}

ThreadExecutor::ThreadExecutor(std::string name, const Clock& clock, ThreadPriority priority,
                               TaskBatching batching)
    : name_(std::move(name)),
      clock_(clock),
      priority_(priority),
      batching_(batching),
      thread_([this] { Run(); }) {
  SESHAT_CHECK_MSG(name_.size() <= 15, name_);
}

ThreadExecutor::~ThreadExecutor() {
  Stop();
}

void ThreadExecutor::Post(UniqueFunction<void()> task) {
  {
    MutexLock lock(mutex_);
    if (is_stopping_) return;
    posted_.push_back(std::move(task));
    if (is_dispatching_ || !is_asleep_) return;
  }
  WakeAfterTurn();
}

// Not under the lock: the thread would wake only to wait for it, a second hand-over.
void ThreadExecutor::WakeAfterTurn() {
  Turn::Defer(Turn::Step::kOutput, this, [this] { wake_.NotifyOne(); });
}

void ThreadExecutor::Dispatch(UniqueFunction<void()> task) {
  if (!BeginDispatch()) return Post(std::move(task));
  task();
  task = nullptr;
  EndDispatch();
}

bool ThreadExecutor::BeginDispatch() {
  MutexLock lock(mutex_);
  // Asleep: the thread runs nothing.
  if (!is_asleep_ || is_dispatching_ || is_stopping_ || !posted_.empty()) return false;
  is_dispatching_ = true;
  busy_since_ = clock_.Now();
  return true;
}

void ThreadExecutor::EndDispatch() {
  {
    MutexLock lock(mutex_);
    is_dispatching_ = false;
    if (posted_.empty() && !wakes_after_dispatch_) return;
    wakes_after_dispatch_ = false;
  }
  WakeAfterTurn();
}

void ThreadExecutor::PostAt(MonotonicTime when, UniqueFunction<void()> task) {
  {
    MutexLock lock(mutex_);
    if (is_stopping_) return;
    const bool is_earliest = timers_.empty() || when < timers_.front().when;
    timers_.push_back({when, ++timers_posted_, std::move(task)});
    std::push_heap(timers_.begin(), timers_.end(), kLater);
    if (!is_earliest) return;
    if (is_dispatching_) wakes_after_dispatch_ = true;
    if (is_dispatching_ || !is_asleep_) return;
  }
  WakeAfterTurn();
}

Duration ThreadExecutor::BusyFor() {
  MutexLock lock(mutex_);
  return is_asleep_ && !is_dispatching_ ? Duration(0) : clock_.Now() - busy_since_;
}

void ThreadExecutor::Stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    wake_.NotifyOne();
  }
  if (!thread_.joinable()) return;
  SESHAT_CHECK_MSG(thread_.get_id() != std::this_thread::get_id(), name_);
  thread_.join();
}

void ThreadExecutor::Run() {
  ::pthread_setname_np(::pthread_self(), name_.c_str());
  if (priority_ == ThreadPriority::kBackground) StandBack();
  std::vector<UniqueFunction<void()>> batch;
  while (TakeBatch(batch)) RunBatch(batch);
}

void ThreadExecutor::RunBatch(std::vector<UniqueFunction<void()>>& batch) {
  std::optional<Turn> turn;
  std::optional<CompletionBatch> completions;
  if (batching_ == TaskBatching::kTurn) turn.emplace();
  if (batching_ == TaskBatching::kCompletions) completions.emplace(clock_);
  // Each is destroyed before the next one runs.
  for (UniqueFunction<void()>& task : batch) std::exchange(task, nullptr)();
  batch.clear();
}

bool ThreadExecutor::TakeBatch(std::vector<UniqueFunction<void()>>& batch) {
  MutexLock lock(mutex_);
  while (true) {
    if (is_dispatching_) {
      wakes_after_dispatch_ = true;
    } else {
      busy_since_ = clock_.Now();
      MoveDueTimers(batch, busy_since_);
      std::ranges::move(posted_, std::back_inserter(batch));
      posted_.clear();
      if (!batch.empty()) return true;
      if (is_stopping_) return false;
    }
    is_asleep_ = true;
    if (timers_.empty() || is_dispatching_) {
      wake_.Wait(mutex_);
    } else {
      // The condition's clock stands still while the machine sleeps; waking then is no hurry.
      (void)wake_.WaitFor(mutex_, timers_.front().when - clock_.Now());
    }
    is_asleep_ = false;
  }
}

void ThreadExecutor::MoveDueTimers(std::vector<UniqueFunction<void()>>& batch, MonotonicTime now) {
  while (!timers_.empty() && timers_.front().when <= now) {
    std::pop_heap(timers_.begin(), timers_.end(), kLater);
    batch.push_back(std::move(timers_.back().task));
    timers_.pop_back();
  }
}

}  // namespace seshat
