#include "seshat/service/memory_limit.h"

#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "clients/process_usage.h"

namespace seshat {
namespace {

struct CgroupMount {
  std::filesystem::path group = "/";  // the cgroup that is at the mount point
  std::filesystem::path point = {};
};

bool ListsController(const std::string& list, const std::string& controller) {
  return ("," + list + ",").contains("," + controller + ",");
}

// An empty `controller` stands for cgroup v2. Source: proc_pid_mountinfo(5).
std::vector<CgroupMount> CgroupMounts(const std::filesystem::path& root,
                                      const std::string& controller) {
  std::vector<CgroupMount> mounts;
  std::ifstream lines(root / "proc/self/mountinfo");
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    std::string skipped, type, options;
    CgroupMount mount;
    fields >> skipped >> skipped >> skipped >> mount.group >> mount.point;
    while (fields && skipped != "-") fields >> skipped;
    fields >> type >> skipped >> options;
    if (controller.empty() ? type == "cgroup2"
                           : type == "cgroup" && ListsController(options, controller)) {
      mounts.push_back(mount);
    }
  }
  if (mounts.empty()) mounts.push_back({.point = "/sys/fs/cgroup/" + controller});
  return mounts;
}

// The directories of the process's cgroup and its visible ancestors, of both versions.
std::vector<std::filesystem::path> CgroupDirectories(const std::filesystem::path& root,
                                                     const std::string& controller) {
  std::vector<std::filesystem::path> directories;
  std::ifstream lines(root / "proc/self/cgroup");
  std::string id, controllers, group;
  while (std::getline(lines, id, ':') && std::getline(lines, controllers, ':') &&
         std::getline(lines, group)) {
    if (!controllers.empty() && !ListsController(controllers, controller)) continue;
    for (const CgroupMount& mount : CgroupMounts(root, controllers.empty() ? "" : controller)) {
      directories.push_back(root / mount.point.relative_path());
      for (const auto& name : std::filesystem::path(group).lexically_relative(mount.group)) {
        if (name == "..") break;
        directories.push_back(directories.back() / name);
      }
    }
  }
  return directories;
}

// The next number. Nothing for "max" and -1, which both mean that there is no limit.
std::optional<std::uint64_t> ReadCgroupLimit(std::istream& file) {
  std::int64_t number = 0;
  if (file >> number && number > 0) return static_cast<std::uint64_t>(number);
  return std::nullopt;
}

}  // namespace

std::uint64_t MemoryLimit(const std::filesystem::path& root) {
  auto limit = static_cast<std::uint64_t>(sysconf(_SC_PHYS_PAGES)) *
               static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  for (const std::filesystem::path& directory : CgroupDirectories(root, "memory")) {
    for (const char* name : {"memory.max", "memory.high", "memory.limit_in_bytes"}) {
      std::ifstream file(directory / name);
      limit = std::min(limit, ReadCgroupLimit(file).value_or(limit));
    }
    // In v1 this also covers the ancestors that a container cannot see.
    std::ifstream statistics(directory / "memory.stat");
    for (std::string word; statistics >> word;) {
      if (word != "hierarchical_memory_limit") continue;
      limit = std::min(limit, ReadCgroupLimit(statistics).value_or(limit));
    }
  }
  for (const auto resource : {RLIMIT_DATA, RLIMIT_AS}) {
    rlimit bytes{};
    if (getrlimit(resource, &bytes) == 0) limit = std::min<std::uint64_t>(limit, bytes.rlim_cur);
  }
  return limit;
}

std::size_t CpuLimit(const std::filesystem::path& root) {
  std::size_t cpus = std::max(1U, std::thread::hardware_concurrency());
  if (cpu_set_t mask; sched_getaffinity(0, sizeof mask, &mask) == 0) {
    cpus = static_cast<std::size_t>(CPU_COUNT(&mask));
  }
  const auto apply = [&](std::istream& quota_file, std::istream& period_file) {
    const std::optional<std::uint64_t> quota = ReadCgroupLimit(quota_file);
    const std::optional<std::uint64_t> period = ReadCgroupLimit(period_file);
    if (quota && period) cpus = std::min<std::size_t>(cpus, (*quota + *period - 1) / *period);
  };
  for (const std::filesystem::path& directory : CgroupDirectories(root, "cpu")) {
    std::ifstream both(directory / "cpu.max");
    apply(both, both);
    std::ifstream quota(directory / "cpu.cfs_quota_us");
    std::ifstream period(directory / "cpu.cfs_period_us");
    apply(quota, period);
  }
  return cpus;
}

std::uint64_t MeasureAndTrimMemory(std::uint64_t limit_bytes) {
  constexpr std::uint64_t kTrimBytesMin = 64 << 20;
  const std::uint64_t allocated = ReadAllocatedBytes();
  const std::uint64_t unused = ReadUnusedBytes();
  if (unused > std::max(kTrimBytesMin, limit_bytes / 16) &&
      allocated + unused > limit_bytes / 8 * 5) {
    ReturnUnusedMemory();
  }
  return allocated;
}

}  // namespace seshat
