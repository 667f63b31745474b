// How a node divides its memory, and the thread that keeps the account up to date.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "seshat/config/node_config.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/metrics.h"
#include "seshat/resp/memory_account.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/storage/storage_engine.h"

namespace seshat {

struct MemoryPlan {
  StorageMemory storage = {};
  std::size_t log_cache_bytes = 0;  // applied entries kept for followers, of all shards together
  std::size_t client_bytes = 0;
};

// Unless configured, caches and memtables get 5/16 of `memory_bytes` at most, and clients 1/8. That
// leaves 1/3 for the command being applied, and the rest for scripts, queues and thread stacks.
MemoryPlan PlanMemory(const NodeConfig& config, std::uint64_t memory_bytes);

// RLIMIT_DATA and RLIMIT_AS count whole stacks. Only Lua recurses deeply.
inline constexpr std::size_t kThreadStackBytes = 2 << 20;
inline constexpr std::size_t kScriptStackBytes = 8 << 20;
// For all threads that the process starts from now on, those of libraries too.
void SetThreadStackBytes(std::size_t bytes);

// Applies the plan for the lesser of MemoryLimit() and maxmemory, also when either changes.
// Threads: thread-safe. Lifetime: the arguments outlive it.
class NodeMemory {
 public:
  NodeMemory(const NodeConfig& config, StorageEngine& engine, Clock& clock, Metrics& metrics);

  // 0: none. Never blocks.
  void SetMaxMemory(std::uint64_t bytes);
  void Stop() { executor_.Stop(); }

  const std::shared_ptr<MemoryAccount>& account() const { return account_; }
  const std::atomic<std::size_t>& log_cache_bytes() const { return log_cache_bytes_; }

 private:
  void FollowLimit();
  bool Tick();  // always true, for RunPeriodically
  void ExportMetrics();

  const NodeConfig& config_;
  StorageEngine& engine_;
  Metrics& metrics_;
  const std::shared_ptr<MemoryAccount> account_;
  std::atomic<std::size_t> log_cache_bytes_{0};

  // Owned by the executor.
  std::uint64_t max_memory_ = 0;
  std::uint64_t limit_ = 0;
  std::uint64_t ticks_ = 0;
  std::uint64_t allocated_ = 0;
  std::uint64_t evictions_exported_ = 0;
  ThreadExecutor executor_;  // last: its thread uses the members above
};

}  // namespace seshat
