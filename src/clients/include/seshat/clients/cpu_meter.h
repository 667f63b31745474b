// CpuMeter: how much of its CPU quota this process uses, and how busy its serial threads are.
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "seshat/base/time.h"
#include "seshat/cluster/load_figures.h"

namespace seshat {

// Threads: owned by one thread.
class CpuMeter {
 public:
  // `root`: as for CpuQuota.
  explicit CpuMeter(std::filesystem::path root = "/") : root_(std::move(root)) {}

  // The use between the last two measurements. It measures every five seconds, and reads the quota
  // each time, because that can change while the process runs.
  CpuUse Read(MonotonicTime now);

 private:
  void MeasureThreads(double seconds);

  const std::filesystem::path root_;
  std::optional<MonotonicTime> measured_at_;
  double process_seconds_ = 0;
  std::map<std::string, double> thread_seconds_;  // by thread id
  CpuUse use_;
};

}  // namespace seshat
