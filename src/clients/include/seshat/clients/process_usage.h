// What the operating system and the allocator say of this process.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace seshat {

struct ProcessIdentity {
  std::int64_t process_id = 0;
  std::string os = {};  // "Linux 6.1.0 x86_64"
};

// Threads: thread-safe.
const ProcessIdentity& IdentifyProcess();

struct ProcessUsage {
  std::string_view allocator;         // "jemalloc" or "libc"
  std::uint64_t allocated_bytes = 0;  // by the program, from the allocator
  std::uint64_t active_bytes = 0;     // in pages of the allocator that hold some of them
  std::uint64_t held_bytes = 0;       // that the allocator has from the operating system
  std::uint64_t resident_bytes = 0;
  std::uint64_t resident_bytes_max = 0;
  std::uint64_t memory_total_bytes = 0;  // MemoryLimit()
  double user_seconds = 0;
  double system_seconds = 0;
  double children_user_seconds = 0;  // of processes that it started and that have ended
  double children_system_seconds = 0;
};

// The figures that are costly to get are as of the last ReadAllocatedBytes and SampleMemoryLimit,
// which a node calls on a timer. Threads: thread-safe.
ProcessUsage ReadProcessUsage();

// ProcessUsage::allocated_bytes as of now. Threads: thread-safe.
std::uint64_t ReadAllocatedBytes();

// What the allocator counts, for people. Empty: it tells nothing.
// Threads: thread-safe. Takes the locks of all threads' memory, one after the other.
std::string ReadAllocatorStatistics();

// Has the allocator give back to the operating system what the program does not use. May take long.
// Threads: thread-safe.
void ReturnUnusedMemory();

}  // namespace seshat
