#include "seshat/runtime/node_memory.h"

#include <pthread.h>

#include <algorithm>
#include <string>
#include <utility>

#include "seshat/clients/memory_limit.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/telemetry/log.h"

namespace seshat {

MemoryPlan PlanMemory(const NodeConfig& config, std::uint64_t memory_bytes) {
  const auto part = [&](std::uint64_t divisor, std::uint64_t mib_min, std::uint64_t mib_max) {
    return std::clamp(memory_bytes / divisor, mib_min << 20, mib_max << 20);
  };
  const auto chosen = [](std::uint64_t configured, std::uint64_t otherwise) {
    return configured == 0 ? otherwise : configured;
  };
  const std::uint64_t buffer = part(16, 8, 256);
  const std::uint64_t log_cache = part(64, 4, 16);
  const std::uint64_t caches = memory_bytes / 16 * 5;
  const std::uint64_t left = caches - std::min(caches, 2 * buffer + log_cache);
  const std::uint64_t rows = std::min(left, memory_bytes / 4);
  return {.storage = {.block_cache_bytes = chosen(config.block_cache_bytes, buffer),
                      .row_cache_bytes = chosen(config.row_cache_bytes, rows),
                      .write_buffer_bytes = chosen(config.write_buffer_bytes, buffer)},
          .log_cache_bytes = log_cache,
          .client_bytes = std::max<std::uint64_t>(memory_bytes / 8, 32 << 20)};
}

void SetThreadStackBytes(std::size_t bytes) {
  pthread_attr_t attributes;
  if (pthread_getattr_default_np(&attributes) != 0) return;
  pthread_attr_setstacksize(&attributes, bytes);
  pthread_setattr_default_np(&attributes);
  pthread_attr_destroy(&attributes);
}

NodeMemory::NodeMemory(const NodeConfig& config, StorageEngine& engine, Clock& clock,
                       Metrics& metrics)
    : config_(config),
      engine_(engine),
      metrics_(metrics),
      account_(std::make_shared<MemoryAccount>(TrimMemoryInBurst)),
      executor_("memory", clock) {
  FollowLimit();
  executor_.Post([this] { Tick(); });
  RunPeriodically(executor_, clock, MemoryAccount::kTickInterval, [this] { return Tick(); });
}

void NodeMemory::SetMaxMemory(std::uint64_t bytes) {
  executor_.Post([this, bytes] {
    max_memory_ = bytes;
    FollowLimit();
  });
}

void NodeMemory::FollowLimit() {
  const std::uint64_t limit =
      std::min(SampleMemoryLimit(), max_memory_ == 0 ? UINT64_MAX : max_memory_);
  if (std::exchange(limit_, limit) == limit) return;
  const MemoryPlan plan = PlanMemory(config_, limit);
  account_->SetLimits(limit, plan.client_bytes);
  log_cache_bytes_ = plan.log_cache_bytes;
  engine_.SetMemory(plan.storage);
}

bool NodeMemory::Tick() {
  constexpr std::uint64_t kTicksPerLimitCheck = 100;  // a running container can be resized
  constexpr std::uint64_t kTicksPerExport = 10;
  if (ticks_ % kTicksPerExport == 0) ExportMetrics();
  if (++ticks_ % kTicksPerLimitCheck == 0) FollowLimit();
  // Measuring is what an idle node spends most on, and far below the limit it decides nothing.
  constexpr std::uint64_t kTicksPerRelaxedMeasurement = 5;
  if (allocated_ >= limit_ / 8 || ticks_ % kTicksPerRelaxedMeasurement == 1) {
    allocated_ = MeasureAndTrimMemory(limit_);
  }
  account_->Tick(allocated_);
  return true;
}

void NodeMemory::ExportMetrics() {
  const MemoryAccount::Statistics now = account_->GetStatistics();
  const MetricLabels labels{{"node_id", std::to_string(config_.node_id.value())}};
  const auto set = [](Gauge& gauge, std::size_t value) { gauge.Set(static_cast<double>(value)); };
  set(GetMemoryGauge(metrics_, labels, "client_input"), now.usage[MemoryUse::kRequests]);
  set(GetMemoryGauge(metrics_, labels, "client_commands"),
      now.usage[MemoryUse::kWrites] + now.usage[MemoryUse::kReads]);
  set(GetMemoryGauge(metrics_, labels, "client_output"), now.usage[MemoryUse::kOutput]);
  set(metrics_.GetGauge("client_memory_limit_bytes", "Large clients wait when all hold this much.",
                        labels),
      now.bound_bytes);
  set(metrics_.GetGauge("client_connections_throttled", "Clients that wait for memory.", labels),
      now.waiting_clients);
  const std::uint64_t evicted = now.evicted_clients - evictions_exported_;
  evictions_exported_ = now.evicted_clients;
  metrics_.GetCounter("client_evictions_total", "Clients disconnected to free memory.", labels)
      .Increment(static_cast<double>(evicted));
  if (evicted == 0) return;
  Log(LogLevel::kWarn, "node", "disconnected clients to free memory",
      {{"clients", evicted}, {"client_memory_limit_bytes", now.bound_bytes}});
}

}  // namespace seshat
