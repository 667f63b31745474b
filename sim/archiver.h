// SimArchiver: the real archiver and cut collector of one simulated process, with their threads.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "disk.h"
#include "executor.h"
#include "seshat/archive/archiver.h"
#include "seshat/archive/cut_collector.h"
#include "seshat/raft/log_retention.h"

namespace seshat {

// The same on all nodes of a run.
struct SimArchiveOptions {
  ObjectStore* store = nullptr;
  ArchiverOptions archiver = {};
  CutOptions cuts = {};
  std::uint64_t held_log_bytes_max = UINT64_MAX;
  Duration stall_max{0};          // of the threads that wait for the store
  Duration message_delay_max{0};  // of some messages about cuts, so that much can happen in a round
  const Clock* true_clock = nullptr;  // gives cuts their times; null: the nodes' wall clocks do
  bool splits_entries = false;        // each command of an entry is written by itself
  std::function<void()> on_lost_log = {};  // no replica has entries that the archive needs
  std::function<void(NodeId collector, const CollectedCut& cut)> on_cut = {};
};

// Passes all calls on to a disk. A simulated task applies whole entries, but a real thread can take
// its view in the middle of one. So View returns such a state, if there was one a moment ago.
// Threads: owned by the simulation's thread.
class MidEntryViews final : public StateStore {
 public:
  MidEntryViews(const SimScheduler& scheduler, SimDisk& disk)
      : scheduler_(scheduler), disk_(disk) {}

  Result<Lookup> Get(GroupId group, std::string_view key, ReadTier tier) const override {
    return disk_.Get(group, key, tier);
  }
  Result<std::unique_ptr<StateView>> View(GroupId group) const override;
  void Write(GroupId group, StateBatch batch) override { disk_.Write(group, std::move(batch)); }
  // Call it after each write of the disk's state.
  void OnWritten(GroupId group);

 private:
  struct Kept {
    SimTime until{0};
    std::shared_ptr<const Rows> rows = {};
  };

  const SimScheduler& scheduler_;
  SimDisk& disk_;
  std::map<GroupId, Kept> kept_;
};

// Threads: owned by the simulation's thread. Lifetime: its arguments outlive it.
class SimArchiver final : private Clock {
 public:
  SimArchiver(SimScheduler& scheduler, const SimClock& clock, SimDisk& disk,
              const SimArchiveOptions& options);
  ~SimArchiver() override;

  // `ports` lacks only the clock and `on_cut`.
  void Start(NodeId self, CutCollectorPorts ports, const ShardHost& service);

  std::vector<SimExecutor*> Executors() { return {&executor_, &log_worker_, &base_worker_}; }
  LogRetention& retention() { return retention_; }
  // Pre: it is started.
  Archiver& archiver() { return *archiver_; }
  Status OnCutMessage(NodeId from, const std::string& payload);

 private:
  // The collector's clock.
  MonotonicTime Now() const override { return clock_.Now(); }
  UnixMillis WallNow() const override {
    return options_.true_clock != nullptr ? options_.true_clock->WallNow() : clock_.WallNow();
  }

  SimScheduler& scheduler_;
  const SimClock& clock_;
  SimDisk& disk_;
  const SimArchiveOptions& options_;
  SimExecutor executor_{scheduler_, clock_};
  SimExecutor log_worker_{scheduler_, clock_};
  SimExecutor base_worker_{scheduler_, clock_};
  MidEntryViews views_{scheduler_, disk_};
  LogRetention retention_{options_.held_log_bytes_max};
  std::shared_ptr<Archiver> archiver_;
  std::shared_ptr<CutCollector> collector_;
};

}  // namespace seshat
