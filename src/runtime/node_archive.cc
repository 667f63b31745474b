#include "seshat/runtime/node_archive.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <string_view>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/objects/open_store.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/runtime/group_host.h"
#include "seshat/runtime/retry.h"
#include "seshat/telemetry/log.h"

namespace seshat {

Result<std::unique_ptr<NodeArchive>> NodeArchive::Open(const ArchiveSettings& settings,
                                                       const Clock& clock) {
  if (!settings.IsEnabled()) return nullptr;
  SESHAT_TRY_ASSIGN(std::shared_ptr<ObjectStore> store, OpenObjectStore(settings.store));
  return std::make_unique<NodeArchive>(settings, clock, std::move(store));
}

NodeArchive::NodeArchive(const ArchiveSettings& settings, const Clock& clock,
                         std::shared_ptr<ObjectStore> store)
    : settings_(settings),
      clock_(clock),
      store_(std::move(store)),
      retention_(settings.held_log_bytes_max) {}

void NodeArchive::Start(NodeId self, const NodeArchivePorts& ports) {
  const ArchiverOptions options{.interval = std::chrono::milliseconds(settings_.interval_ms),
                                .retention = std::chrono::seconds(settings_.retention_seconds)};
  const auto log = [](LogLevel level, std::string_view text) { Log(level, "archive", text); };
  archiver_ = Archiver::Start(self, options,
                              {.clock = &clock_,
                               .executor = &executor_,
                               .log_worker = &log_worker_,
                               .base_worker = &base_worker_,
                               .store = store_.get(),
                               .transport = ports.transport,
                               .logs = &ports.engine->log(),
                               .state = &ports.engine->state(),
                               .groups = &ports.groups->registry(),
                               .cluster = ports.cluster,
                               .service = ports.service,
                               .retention = &retention_,
                               .log = log});
  cuts_ = CutCollector::Start(self, {.interval = std::min(CutOptions().interval, options.interval)},
                              {.clock = &clock_,
                               .executor = &ports.groups->system_lane(),
                               .transport = ports.transport,
                               .groups = &ports.groups->registry(),
                               .cluster = ports.cluster,
                               .metrics = ports.metrics,
                               .on_cut = std::bind_front(&Archiver::OnCut, archiver_)});
  RunPeriodically(executor_, clock_, std::chrono::seconds(1), [this, ports] {
    FitBudgetToDisk(*ports.engine, *ports.disk);
    return true;
  });
}

// Held logs may take half of the room above the limit at which writes are refused.
void NodeArchive::FitBudgetToDisk(const StorageEngine& engine, const DiskGuard& disk) {
  const Result<DiskSpace> space = engine.MeasureDisk();
  if (!space) return;
  const std::uint64_t room = disk.CanSpare(0, *space)
                                 ? space->free_bytes - disk.Needed(*space) + retention_.HeldBytes()
                                 : 0;
  retention_.SetBudget(std::min(settings_.held_log_bytes_max, room / 2));
}

// The whole cluster may be stopping, to be restored elsewhere.
void NodeArchive::AwaitUploads() {
  // An age does not include the time that the cut and the notice took to arrive.
  const MonotonicTime wanted = clock_.Now() + std::chrono::milliseconds(200);
  archiver_->PrepareToStop();
  Retry poll({.delay = std::chrono::milliseconds(10), .timeout = std::chrono::seconds(5)});
  for (ArchiveStatus status = archiver_->GetStatus(); clock_.Now() - status.age < wanted;
       status = archiver_->GetStatus()) {
    // Also after a problem, which may have ended since the last attempt.
    if (status.newest != UnixMillis() && poll.Wait()) continue;
    return Log(LogLevel::kWarn, "archive", "stopping; the latest writes may not be archived yet");
  }
}

void NodeArchive::Stop() {
  if (archiver_) {
    AwaitUploads();
    archiver_->Stop();
  }
  executor_.Stop();
  store_->Cancel();
  log_worker_.Stop();
  base_worker_.Stop();
}

}  // namespace seshat
