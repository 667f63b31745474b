#include "archiver.h"

#include <chrono>

#include "seshat/base/check.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/ports/periodic_task.h"

namespace seshat {

Result<std::unique_ptr<StateView>> MidEntryViews::View(GroupId group) const {
  const auto kept = kept_.find(group);
  if (kept == kept_.end() || scheduler_.now() >= kept->second.until) return disk_.View(group);
  return std::make_unique<RowsView>(kept->second.rows);
}

void MidEntryViews::OnWritten(GroupId group) {
  Kept& kept = kept_[group];
  if (scheduler_.now() < kept.until) return;
  if (ReadAppliedState(disk_, group).value().next_entry_commands == 0) return;
  kept = {scheduler_.now() + std::chrono::milliseconds(20), disk_.CopyRows(group)};
}

SimArchiver::SimArchiver(SimScheduler& scheduler, const SimClock& clock, SimDisk& disk,
                         const SimArchiveOptions& options)
    : scheduler_(scheduler), clock_(clock), disk_(disk), options_(options) {
  if (options.splits_entries)
    disk.OnShardWrite(std::bind_front(&MidEntryViews::OnWritten, &views_));
}

SimArchiver::~SimArchiver() {
  disk_.OnShardWrite({});
}

void SimArchiver::Start(NodeId self, CutCollectorPorts ports, const ShardHost& service) {
  const auto log = [this, self](LogLevel level, std::string_view text) {
    scheduler_.Note(text, self);
    SESHAT_CHECK(!text.contains(" was lost;"));  // the simulated store loses no object
    if (level == LogLevel::kError) options_.on_lost_log();
  };
  archiver_ = Archiver::Start(self, options_.archiver,
                              {.clock = &clock_,
                               .executor = &executor_,
                               .log_worker = &log_worker_,
                               .base_worker = &base_worker_,
                               .store = options_.store,
                               .transport = ports.transport,
                               .logs = &disk_,
                               .state = &views_,
                               .groups = ports.groups,
                               .cluster = ports.cluster,
                               .service = &service,
                               .retention = &retention_,
                               .log = log});
  ports.clock = this;
  ports.on_cut = [this, self](CollectedCut cut) {
    for (const auto& [shard, end] : cut.positions) {
      scheduler_.Note("cut at", self, end.index.value(), end.term.value(), shard);
    }
    options_.on_cut(self, cut);
    archiver_->OnCut(std::move(cut));
  };
  collector_ = CutCollector::Start(self, options_.cuts, std::move(ports));

  // A simulated call of the store cannot block, so its thread waits between the calls instead.
  if (options_.stall_max == Duration(0)) return;
  RunPeriodically(executor_, clock_, options_.stall_max, [this] {
    SimExecutor& worker = scheduler_.random().Chance(1, 4) ? log_worker_ : base_worker_;
    worker.Stall(scheduler_.Between(Duration(0), options_.stall_max));
    return true;
  });
}

Status SimArchiver::OnCutMessage(NodeId from, const std::string& payload) {
  if (options_.message_delay_max == Duration(0) || !scheduler_.random().Chance(1, 4)) {
    return collector_->OnMessage(from, payload);
  }
  executor_.PostAt(Now() + scheduler_.Between(Duration(0), options_.message_delay_max),
                   [this, from, payload] { collector_->OnMessage(from, payload).value(); });
  return {};
}

}  // namespace seshat
