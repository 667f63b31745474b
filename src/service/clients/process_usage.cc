#include "clients/process_usage.h"

#include <malloc.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <cstddef>
#include <fstream>

#include "seshat/service/memory_limit.h"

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

std::uint64_t ReadUnusedBytes() {
  if (mallctl == nullptr) return 0;
  return ReadFigure("stats.arenas.4096.pdirty") * ReadFigure("arenas.page");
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
  mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);  // 4096: all (MALLCTL_ARENAS_ALL)
}

ProcessUsage ReadProcessUsage() {
  ProcessUsage usage;
  usage.process_id = getpid();
  usage.allocator = mallctl == nullptr ? "libc" : "jemalloc";
  usage.allocated_bytes = ReadAllocatedBytes();
  usage.active_bytes = mallctl == nullptr ? usage.allocated_bytes : ReadFigure("stats.active");
  usage.held_bytes = mallctl == nullptr ? usage.allocated_bytes : ReadFigure("stats.resident");
  const auto page_bytes = static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  usage.memory_total_bytes = MemoryLimit();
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
  utsname name{};
  if (uname(&name) == 0) {
    usage.os = std::string(name.sysname) + " " + name.release + " " + name.machine;
  }
  return usage;
}

}  // namespace seshat
