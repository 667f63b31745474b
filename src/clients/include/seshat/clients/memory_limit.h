// The memory and the CPUs that this process may use.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>

namespace seshat {

// Bytes: the least of the machine's memory, the limits of the process's cgroup and its ancestors
// (v1 and v2), RLIMIT_DATA and RLIMIT_AS. `root`: tests have a /proc and a /sys of their own.
std::uint64_t MemoryLimit(const std::filesystem::path& root = "/");
// MemoryLimit, which ReadProcessUsage reports from then on.
std::uint64_t SampleMemoryLimit();

// The CPUs in the affinity mask, or the cgroup's quota (v1 and v2) if that is less. Above 0.
double CpuQuota(const std::filesystem::path& root = "/");
// CpuQuota, rounded up.
std::size_t CpuLimit(const std::filesystem::path& root = "/");

// Returns the bytes that the process has allocated. Near `limit_bytes` it also makes the allocator
// return its free pages to the system.
std::uint64_t MeasureAndTrimMemory(std::uint64_t limit_bytes);

// For the threads that serve clients, which can leave free pages behind faster than a timer returns
// them. It is cheap enough for each request, since it measures only after much has been freed. Its
// thresholds are above those of MeasureAndTrimMemory, so that clients rarely wait for a purge.
void TrimMemoryInBurst(std::uint64_t limit_bytes);

}  // namespace seshat
