// GroupHost: the Raft groups that this node has replicas of, and the threads they run on.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/replica_steward.h"
#include "seshat/config/node_config.h"
#include "seshat/ports/rng.h"
#include "seshat/raft/control_batcher.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/group_driver.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/heartbeat_repeater.h"
#include "seshat/raft/proposal_gatherer.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/raft/snapshot_sender.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/replica/state_reports.h"
#include "seshat/runtime/clock_lag_file.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/runtime/throttled_executor.h"
#include "seshat/telemetry/metric_registry.h"

namespace seshat {

// What the groups stand on. Lifetime: all of it outlives the host.
class NodeMemory;

struct GroupHostPorts {
  Clock* clock = nullptr;
  Rng* rng = nullptr;
  LogStore* log = nullptr;
  SnapshotStore* snapshots = nullptr;
  StateStore* state = nullptr;
  Transport* transport = nullptr;
  FatalHandler* fatal = nullptr;
  MetricRegistry* metrics = nullptr;
  const NodeMemory* memory = nullptr;
  Tracer* tracer = nullptr;                      // null: nothing is traced
  std::function<Status()> may_take_snapshot;     // as SnapshotKeeperPorts::may_take
  std::function<Duration(GroupId)> write_delay;  // as StorageEngine::WriteDelay
  const std::atomic<MonotonicTime>* input_current_until = nullptr;  // as in GroupPorts
  // As in FitnessPorts.
  DiskMeter* disk = nullptr;
  std::function<std::map<NodeId, PeerLink>()> links;
  std::function<bool()> is_low_on_space;
  LogRetention* retention = nullptr;                                      // null without an archive
  std::function<void(GroupId, bool is_leader, Term)> on_leadership = {};  // may be empty
};

// For ServicePorts::log_of_shards.
void LogOfShard(LogLevel level, GroupId shard, std::string_view text);

// Threads: groups are opened and the host is stopped by one thread at a time; the registry is
// thread-safe.
class GroupHost {
 public:
  GroupHost(const NodeConfig& config, const GroupHostPorts& ports);
  // Stops.
  ~GroupHost();

  // Opens the system group and starts it; on a new node `voters` found it. What it has applied is
  // published in `source` at return; `on_odd`: as SystemStateMachine::Open.
  // Errors: as GroupDriver::Open and LogStore::CreateGroup.
  Status OpenSystemGroup(const std::vector<NodeId>& voters, ClusterStateSource& source,
                         StateReports::Listener on_odd);
  // As ReplicaStewardPorts::open and on_closed.
  Result<HostedDataGroup> OpenDataGroup(GroupId group, const ReplicatedLimits& limits);
  void OnClosed(GroupId group);

  GroupRegistry& registry() { return registry_; }
  FitnessMonitor& fitness() { return *fitness_; }
  SnapshotKeeper& snapshot_keeper() { return *keeper_; }
  Executor& system_lane() { return *raft_lanes_.front(); }  // never blocks
  Executor& snapshot_worker() { return *snapshot_worker_; }
  // For what other nodes ask about snapshots.
  SnapshotSender& snapshot_sender() { return *sender_; }

  // As ClockLagFile::Record.
  void RecordClockLags();

  // Hands over the leadership of every group that this node leads, where another node can take it.
  // Waits until that is done or has failed, some seconds at most.
  void HandOverLeadership();
  // Stops every driver, which answers what waits, then the threads. May be called twice.
  void Stop();

 private:
  void StartFitnessMonitor();
  void RepeatHeartbeatsIfBehind();
  void Start(GroupId group, const std::shared_ptr<GroupDriver>& driver);
  Status CreateIfMissing(GroupId group, const std::vector<NodeId>& voters);
  Result<std::shared_ptr<GroupDriver>> OpenDriver(GroupId group,
                                                  std::unique_ptr<StateMachine> state_machine,
                                                  std::function<bool()> may_delay_apply);

  const NodeConfig config_;
  const GroupHostPorts ports_;
  ClockLagFile clock_lags_{config_.data_dir, ports_.clock->WallNow()};
  const ClusterStateSource* cluster_ = nullptr;  // set when the system group opens
  std::atomic<std::size_t> data_groups_{0};      // that are open
  Mutex large_commands_;                         // see DataStateMachineOptions
  // Each group's way to its apply lane. Kept when the group closes, for the next time it opens.
  std::map<GroupId, ThrottledExecutor> appliers_;
  // One raft and one apply thread for each lane. The first lane is the system group's; a shard's
  // id picks one of the others.
  std::vector<std::unique_ptr<ThreadExecutor>> raft_lanes_;
  std::vector<std::unique_ptr<ThreadExecutor>> apply_lanes_;
  // Reads old entries for followers that lag, so that appliers do not wait for the disk.
  std::unique_ptr<ThreadExecutor> log_reader_;
  // Takes snapshots and writes those that come in; and reads those that others ask for.
  std::unique_ptr<ThreadExecutor> snapshot_worker_;
  std::unique_ptr<ThreadExecutor> snapshot_reader_;
  std::unique_ptr<ThreadExecutor> disk_prober_;
  std::atomic<bool> is_probing_{false};
  std::shared_ptr<FitnessMonitor> fitness_;
  ControlBatcher control_{*ports_.transport};
  HeartbeatRepeater repeater_;
  std::unique_ptr<ThreadExecutor> heartbeats_;  // runs `repeater_`
  std::shared_ptr<ProposalGatherer> gatherer_;
  GroupRegistry registry_;
  std::unique_ptr<SnapshotKeeper> keeper_;
  std::unique_ptr<SnapshotSender> sender_;
  bool is_stopped_ = false;
};

}  // namespace seshat
