#include "io_executor.h"

#include <pthread.h>

#include <algorithm>
#include <asio/post.hpp>
#include <chrono>
#include <utility>

#include "seshat/ports/turn.h"

namespace seshat {

IoExecutor::IoExecutor(const std::string& thread_name, const Clock& clock) : clock_(clock) {
  thread_ = std::thread([this] { RunInTurns(context_, clock_); });
  pthread_setname_np(thread_.native_handle(), thread_name.substr(0, 15).c_str());
}

IoExecutor::~IoExecutor() {
  Stop();
}

void IoExecutor::Post(UniqueFunction<void()> task) {
  {
    const MutexLock lock(mutex_);
    if (stopped_) return;
    tasks_.push_back(std::move(task));
    if (woken_) return;
  }
  if (context_.get_executor().running_in_this_thread()) return Wake();
  Turn::Defer(Turn::Step::kOutput, this, [this] { Wake(); });
}

void IoExecutor::Wake() {
  {
    const MutexLock lock(mutex_);
    if (tasks_.empty() || std::exchange(woken_, true)) return;
  }
  asio::post(context_, [this] { RunTasks(); });
}

void IoExecutor::PostAt(MonotonicTime when, UniqueFunction<void()> task) {
  Post([this, when, task = std::move(task)]() mutable {
    timed_.emplace(when, std::move(task));
    if (timed_.begin()->first < armed_for_) ArmTimer();
  });
}

void IoExecutor::Stop() {
  if (!thread_.joinable()) return;
  Post([this] { context_.stop(); });
  thread_.join();
  const MutexLock lock(mutex_);
  stopped_ = true;
}

void IoExecutor::RunTasks() {
  std::vector<UniqueFunction<void()>> tasks;
  {
    const MutexLock lock(mutex_);
    tasks.swap(tasks_);
    woken_ = false;
  }
  for (UniqueFunction<void()>& task : tasks) task();
  EndTurn();
}

void IoExecutor::ArmTimer() {
  if (timed_.empty()) {
    armed_for_ = kNever;
    return;
  }
  armed_for_ = timed_.begin()->first;
  // A long wait is cut up: the loop's clock stands still while the machine sleeps, ours does not.
  constexpr Duration kWaitMax = std::chrono::seconds(10);
  timer_.expires_after(std::clamp(armed_for_ - clock_.Now(), Duration(0), kWaitMax));
  timer_.async_wait([this](asio::error_code error) {
    if (!error) RunDue();
  });
}

void IoExecutor::RunDue() {
  // Taken out first: a task that posts for a time already past gets the next turn.
  std::vector<UniqueFunction<void()>> due;
  const auto end = timed_.upper_bound(clock_.Now());
  for (auto it = timed_.begin(); it != end; ++it) due.push_back(std::move(it->second));
  timed_.erase(timed_.begin(), end);
  for (UniqueFunction<void()>& task : due) task();
  ArmTimer();
  EndTurn();
}

void IoExecutor::EndTurn() {
  if (at_turn_end_) at_turn_end_();
}

}  // namespace seshat
