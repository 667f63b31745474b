// The resources that this process uses, and its limits (seshat/service/memory_limit.h).
#include "seshat/clients/process_usage.h"

#include <malloc.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <cstddef>
#include <fstream>
#include <optional>
#include <sstream>
#include <thread>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/clients/memory_limit.h"

// jemalloc's; null where the program is not linked with it, as tests are.
extern "C" __attribute__((weak)) int mallctl(const char* name, void* old_value,
                                             std::size_t* old_bytes, void* new_value,
                                             std::size_t new_bytes);
extern "C" __attribute__((weak)) void malloc_stats_print(void (*write)(void* to, const char* text),
                                                         void* to, const char* options);
// A sanitizer's, which has an allocator of its own.
// NOLINTNEXTLINE(bugprone-reserved-identifier): the name is given
extern "C" __attribute__((weak)) std::size_t __sanitizer_get_current_allocated_bytes();

namespace seshat {
namespace {

std::atomic<std::uint64_t> sampled_memory_limit{0};

double Seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

// One of jemalloc's figures. Pre: the program is linked with it.
std::uint64_t ReadFigure(const char* name) {
  std::size_t figure = 0;
  std::size_t bytes = sizeof(figure);
  mallctl(name, &figure, &bytes, nullptr, 0);
  return figure;
}

// Less is not worth the page faults that follow a purge.
constexpr std::uint64_t kTrimBytesMin = 64 << 20;

// The free pages that jemalloc keeps, as of the last ReadAllocatedBytes. Pre: as ReadFigure.
std::uint64_t ReadUnusedBytes() {
  return ReadFigure("stats.arenas.4096.pdirty") * ReadFigure("arenas.page");
}

// Counts the bytes that the calling thread has freed. Null without jemalloc.
const std::uint64_t* FindFreedBytesOfThread() {
  std::uint64_t* counter = nullptr;
  std::size_t bytes = sizeof(counter);
  if (mallctl != nullptr) {
    mallctl("thread.deallocatedp", static_cast<void*>(&counter), &bytes, nullptr, 0);
  }
  return counter;
}

// True once for each `bytes` that the threads which call this have freed together.
bool HaveThreadsFreed(std::uint64_t bytes) {
  constexpr std::uint64_t kReportBytesMin = 1 << 20;  // small requests touch nothing shared
  static std::atomic<std::uint64_t> freed_by_all{0};
  thread_local const std::uint64_t* const freed = FindFreedBytesOfThread();
  thread_local std::uint64_t reported = 0;
  if (freed == nullptr || *freed - reported < kReportBytesMin) return false;
  const std::uint64_t more = *freed - reported;
  reported += more;
  const std::uint64_t before = freed_by_all.fetch_add(more, std::memory_order_relaxed);
  return (before + more) / bytes != before / bytes;
}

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

std::uint64_t ReadAllocatedBytes() {
  if (__sanitizer_get_current_allocated_bytes != nullptr) {
    return __sanitizer_get_current_allocated_bytes();
  }
  if (mallctl == nullptr) {
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
  }
  // Its figures are those of when the epoch was last set.
  std::uint64_t epoch = 1;
  mallctl("epoch", nullptr, nullptr, &epoch, sizeof(epoch));
  return ReadFigure("stats.allocated");
}

std::string ReadAllocatorStatistics() {
  std::string text;
  if (malloc_stats_print == nullptr) return text;
  malloc_stats_print([](void* to, const char* more) { *static_cast<std::string*>(to) += more; },
                     &text, "");
  return text;
}

void ReturnUnusedMemory() {
  if (mallctl == nullptr) {
    malloc_trim(0);
    return;
  }
  // jemalloc skips an arena that another thread is purging, so the caller would go on filling it.
  static Mutex mutex;
  const MutexLock lock(mutex);
  mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);  // 4096: all (MALLCTL_ARENAS_ALL)
}

ProcessUsage ReadProcessUsage() {
  ProcessUsage usage;
  usage.allocator = mallctl == nullptr ? "libc" : "jemalloc";
  const bool is_sampled = mallctl != nullptr && __sanitizer_get_current_allocated_bytes == nullptr;
  usage.allocated_bytes = is_sampled ? ReadFigure("stats.allocated") : ReadAllocatedBytes();
  usage.active_bytes = mallctl == nullptr ? usage.allocated_bytes : ReadFigure("stats.active");
  usage.held_bytes = mallctl == nullptr ? usage.allocated_bytes : ReadFigure("stats.resident");
  const auto page_bytes = static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  usage.memory_total_bytes = sampled_memory_limit.load(std::memory_order_relaxed);
  if (usage.memory_total_bytes == 0) usage.memory_total_bytes = SampleMemoryLimit();
  std::uint64_t virtual_pages = 0;
  std::uint64_t resident_pages = 0;
  std::ifstream statm("/proc/self/statm");
  if (statm >> virtual_pages >> resident_pages) usage.resident_bytes = resident_pages * page_bytes;
  rusage times{};
  if (getrusage(RUSAGE_SELF, &times) == 0) {
    usage.user_seconds = Seconds(times.ru_utime);
    usage.system_seconds = Seconds(times.ru_stime);
    usage.resident_bytes_max = static_cast<std::uint64_t>(times.ru_maxrss) * 1024;
  }
  if (getrusage(RUSAGE_CHILDREN, &times) == 0) {
    usage.children_user_seconds = Seconds(times.ru_utime);
    usage.children_system_seconds = Seconds(times.ru_stime);
  }
  return usage;
}

const ProcessIdentity& IdentifyProcess() {
  static const ProcessIdentity identity = [] {
    utsname name{};
    uname(&name);
    return ProcessIdentity{getpid(),
                           std::string(name.sysname) + " " + name.release + " " + name.machine};
  }();
  return identity;
}

std::uint64_t SampleMemoryLimit() {
  return sampled_memory_limit = MemoryLimit();
}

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

double CpuQuota(const std::filesystem::path& root) {
  double cpus = std::max(1U, std::thread::hardware_concurrency());
  if (cpu_set_t mask; sched_getaffinity(0, sizeof mask, &mask) == 0) {
    cpus = CPU_COUNT(&mask);
  }
  const auto apply = [&](std::istream& quota_file, std::istream& period_file) {
    const std::optional<std::uint64_t> quota = ReadCgroupLimit(quota_file);
    const std::optional<std::uint64_t> period = ReadCgroupLimit(period_file);
    if (!quota || !period) return;
    cpus = std::min(cpus, static_cast<double>(*quota) / static_cast<double>(*period));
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

std::size_t CpuLimit(const std::filesystem::path& root) {
  return static_cast<std::size_t>(std::ceil(CpuQuota(root)));
}

std::uint64_t MeasureAndTrimMemory(std::uint64_t limit_bytes) {
  const std::uint64_t allocated = ReadAllocatedBytes();
  if (mallctl == nullptr) return allocated;
  const std::uint64_t unused = ReadUnusedBytes();
  if (unused > std::max(kTrimBytesMin, limit_bytes / 16) &&
      allocated + unused > limit_bytes / 8 * 5) {
    ReturnUnusedMemory();
  }
  return allocated;
}

void TrimMemoryInBurst(std::uint64_t limit_bytes) {
  const std::uint64_t unused_max = std::max(kTrimBytesMin, limit_bytes / 8);
  if (!HaveThreadsFreed(unused_max / 4)) return;
  const std::uint64_t allocated = ReadAllocatedBytes();
  const std::uint64_t unused = ReadUnusedBytes();
  if (unused > unused_max && allocated + unused > limit_bytes / 4 * 3) ReturnUnusedMemory();
}

}  // namespace seshat
