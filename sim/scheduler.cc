#include "scheduler.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include <fmt/format.h>

namespace seshat {
namespace {

std::uint64_t Mix(std::uint64_t hash, std::uint64_t value) {
  return (hash ^ value) * 0x9e3779b97f4a7c15u ^ (hash >> 29);
}

}  // namespace

SimScheduler::SimScheduler(std::uint64_t seed, bool prints_trace)
    : random_(seed), prints_trace_(prints_trace), trace_hash_(seed) {}

void SimScheduler::At(SimTime when, UniqueFunction<void()> task) {
  if (free_tasks_.empty()) {
    free_tasks_.push_back(tasks_.size());
    tasks_.emplace_back();
  }
  const std::size_t place = free_tasks_.back();
  free_tasks_.pop_back();
  tasks_[place] = std::move(task);
  EventQueue& queue = when < now_ + std::chrono::milliseconds(2) ? soon_ : later_;
  queue.push({std::max(when, now_), next_number_++, place});
}

Duration SimScheduler::Between(Duration low, Duration high) {
  const auto span = static_cast<std::uint64_t>((high - low).count());
  return low + Duration(static_cast<std::int64_t>(random_.Below(span + 1)));
}

void SimScheduler::RunUntil(SimTime until) {
  while (!is_halted_) {
    const bool is_later_first = soon_.empty() || (!later_.empty() && soon_.top() > later_.top());
    EventQueue& queue = is_later_first ? later_ : soon_;
    if (queue.empty() || queue.top().when > until) break;
    const Event event = queue.top();
    queue.pop();
    UniqueFunction<void()> task = std::move(tasks_[event.task]);
    free_tasks_.push_back(event.task);
    now_ = event.when;
    ++events_run_;
    task();
  }
  if (!is_halted_) now_ = std::max(now_, until);
}

bool SimScheduler::RunUntil(const std::function<bool()>& is_done, SimTime deadline) {
  while (!is_halted_ && now_ < deadline) {
    RunUntil(now_ + std::chrono::milliseconds(1));
    if (is_done()) return true;
  }
  return false;
}

void SimScheduler::Note(std::string_view what, NodeId node, std::uint64_t a, std::uint64_t b,
                        GroupId group) {
  for (const char c : what) trace_hash_ = Mix(trace_hash_, static_cast<unsigned char>(c));
  for (const std::uint64_t value : {static_cast<std::uint64_t>(now_.count()), node.value(), a, b}) {
    trace_hash_ = Mix(trace_hash_, value);
  }
  if (!prints_trace_) return;
  const std::string where =
      group == kFirstDataGroup ? "" : fmt::format(" in group {}", group.value());
  Print(fmt::format("{} {} {}{}", what, a, b, where), node);
}

void SimScheduler::Print(std::string_view what, NodeId node) const {
  fmt::print("{:>12.6f} node {} {}\n", static_cast<double>(now_.count()) / 1e9, node.value(), what);
}

void SimScheduler::Clear() {
  // What is dropped may schedule more.
  while (!tasks_.empty()) {
    soon_ = {};
    later_ = {};
    free_tasks_.clear();
    std::exchange(tasks_, {}).clear();
  }
}

}  // namespace seshat
