#include "seshat/clients/cpu_meter.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <fstream>
#include <sstream>
#include <string_view>
#include <system_error>

#include "seshat/clients/memory_limit.h"

namespace seshat {
namespace {

constexpr Duration kCpuInterval = std::chrono::seconds(5);
// The threads of a process that uses fewer cores than this are not worth reading.
constexpr double kCoresForThreadsMin = 0.15;
// The threads through which all work of a shard passes. Source: docs/threads.md.
constexpr std::array<std::string_view, 6> kSerialThreads = {"raft-",      "apply-", "scripts",
                                                            "log-writer", "calls",  "transport"};

struct TaskTime {
  std::string name;
  double seconds = 0;
};

// Source: proc_pid_stat(5).
std::optional<TaskTime> ReadTaskTime(const std::filesystem::path& stat) {
  constexpr int kFieldsBeforeTimes = 11;  // after the name
  std::ifstream file(stat);
  std::string line;
  std::getline(file, line);
  const std::size_t open = line.find('(');
  const std::size_t close = line.rfind(')');
  if (close == std::string::npos || open > close) return std::nullopt;
  std::istringstream fields(line.substr(close + 1));
  std::string skipped;
  for (int i = 0; i < kFieldsBeforeTimes; ++i) fields >> skipped;
  double user_ticks = 0;
  double system_ticks = 0;
  if (!(fields >> user_ticks >> system_ticks)) return std::nullopt;
  return TaskTime{line.substr(open + 1, close - open - 1),
                  (user_ticks + system_ticks) / static_cast<double>(sysconf(_SC_CLK_TCK))};
}

// Source: the kernel's sched-stats documentation.
double SecondsWaitedForCore(const std::filesystem::path& schedstat) {
  double running_ns = 0;
  double waiting_ns = 0;
  std::ifstream(schedstat) >> running_ns >> waiting_ns;
  return waiting_ns / 1e9;
}

}  // namespace

CpuUse CpuMeter::Read(MonotonicTime now) {
  if (measured_at_ && now - *measured_at_ < kCpuInterval) return use_;
  const std::optional<TaskTime> process = ReadTaskTime(root_ / "proc/self/stat");
  if (!process) return use_;
  const double used = process->seconds - std::exchange(process_seconds_, process->seconds);
  const std::optional<MonotonicTime> before = std::exchange(measured_at_, now);
  if (!before) return use_;
  const double seconds = std::chrono::duration<double>(now - *before).count();
  use_ = {.of_quota = used / seconds / CpuQuota(root_)};
  if (used / seconds >= kCoresForThreadsMin) {
    MeasureThreads(seconds);
  } else {
    thread_seconds_.clear();
  }
  return use_;
}

void CpuMeter::MeasureThreads(double seconds) {
  const std::map<std::string, double> before = std::exchange(thread_seconds_, {});
  std::error_code error;
  for (std::filesystem::directory_iterator task(root_ / "proc/self/task", error), end;
       !error && task != end; task.increment(error)) {
    const std::optional<TaskTime> time = ReadTaskTime(task->path() / "stat");
    const auto is_named = [&](std::string_view name) { return time->name.starts_with(name); };
    if (!time || std::ranges::none_of(kSerialThreads, is_named)) continue;
    const std::string id = task->path().filename();
    // Other programs may leave a saturated thread much less than a core.
    const double busy = time->seconds + SecondsWaitedForCore(task->path() / "schedstat");
    thread_seconds_[id] = busy;
    const double use = before.contains(id) ? (busy - before.at(id)) / seconds : 0;
    if (use <= use_.of_thread) continue;
    use_.of_thread = use;
    use_.thread = time->name;
  }
}

}  // namespace seshat
