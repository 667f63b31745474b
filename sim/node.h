// SimNode: one machine with its disk and clock, and the process on it that comes and goes: the real
// drivers of its groups, their state machines, and the service that clients and other nodes ask.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "connection.h"
#include "disk.h"
#include "machine_clock.h"
#include "network.h"
#include "observed_machine.h"
#include "seshat/balance/balance_options.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/fatal.h"
#include "seshat/raft/fitness.h"
#include "seshat/raft/group_driver.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/service/service.h"
#include "snapshots.h"

namespace seshat {

class Archiver;
struct SimArchiveOptions;

inline constexpr GroupId kSimGroup = kFirstDataGroup;

struct SimNodeOptions {
  NodeId id;
  Configuration configuration;  // of the group at first; a node that is to join knows none
  std::size_t nodes = 0;        // of the cluster, members or not: 1, 2, ...
  std::uint64_t seed = 0;
  std::int64_t clock_drift_ppm = 0;
  MonotonicTime clock_at_start;
  std::size_t append_bytes_max = 2048;
  std::size_t inflight_messages_max = 8;
  std::size_t cached_bytes_max = 8 << 10;
  Duration election_spread =
      CoreOptions().election_timeout_max - CoreOptions().election_timeout_min;
  bool leases = true;
  bool has_slow_apply = false;  // see SlowApply
  SnapshotPolicy snapshots;
  std::uint64_t log_tail_bytes = 0;
  std::size_t snapshot_chunk_bytes = 256;
  std::uint64_t disk_full_one_in = 0;  // of the steps of snapshots; 0: never
  // A node may come back with another configuration than it had: each start draws its own.
  Duration stickiness_min = CoreOptions().stickiness;
  Duration stickiness_max = CoreOptions().stickiness;
  FitnessOptions fitness;
  std::size_t job_bytes_max = 0;  // the limits leave room for one such job
  bool has_small_limits = false;  // a burst of commands fills the queues of the service
  // What the system group begins with; `configuration` is then that group's. Null: there is no
  // system group, and kSimGroup is the only one.
  std::shared_ptr<const ClusterState> founded;
  FeatureLevel feature_level = kFeatureLevelMax;  // without a system group
  std::size_t move_chunk_bytes = ServiceOptions().move_chunk_bytes;
  std::uint64_t move_bytes_per_second_max = 0;
  std::size_t move_changes_bytes_max = ServiceOptions().move_changes_bytes_max;
  // Calls arrive in order, and a step overtakes another only when that has to be sent again. This
  // makes it common: the node holds each incoming step of a shard for up to so long.
  Duration step_delay_max{0};
  // Transactions across shards are usually over before anything can happen between their steps.
  // The node holds some of their calls and replies for up to so long, and drops some of the
  // questions whether a transaction is still open.
  Duration lag_max{0};
  std::optional<BalanceOptions> balance;       // empty: it has no balancer
  const SimArchiveOptions* archive = nullptr;  // null: it has none
};

// Whether a forwarded call asks if a transaction or bundle is still open.
bool IsTransactionQuestion(const std::string& call);

ClusterMember SimulatedMember(NodeId id);
// A new cluster of the nodes 1, 2, ...: founding is not simulated.
ClusterState FoundedCluster(std::size_t nodes);

// What the world outside wants to know of a node.
struct SimNodeObserver {
  // `commit`: the commit index as its term begins.
  std::function<void(NodeId node, GroupId group, Term term, LogIndex commit)> on_leader;
  std::function<void(NodeId node, const AppliedFact& fact)> on_applied;
  std::function<void()> on_resumed;                  // goes on after a pause
  std::function<void(std::string what)> on_failure;  // a bug: the node could not go on
  std::function<void()> before_crash = {};           // optional
};

// Must not be crashed from within its own tasks: use the scheduler.
// Threads: owned by the simulation's thread.
class SimNode : public FatalHandler {
 public:
  SimNode(SimScheduler& scheduler, SimNetwork& network, SimNodeOptions options,
          SimNodeObserver observer);
  ~SimNode() override;

  // Starts the process on what the disk holds. Pre: not running.
  void Start();
  // The process dies at once. `loses_unsynced`: the machine loses its power with it.
  void Crash(bool loses_unsynced);
  // Asks the process to stop and takes it down once it has.
  void StopGracefully();
  // SIGSTOP and SIGCONT; or the machine is suspended, which CLOCK_BOOTTIME counts.
  void SetPaused(bool is_paused);
  // For good, so that the shards come to rest.
  void StopBalancing();
  // Only without a system group, which would otherwise tell the node.
  void RaiseFeatureLevel();
  void StopLagging() { options_.lag_max = {}; }
  // It was removed from the cluster: the process ends, and Start does nothing from now on.
  void Retire();

  bool is_running() const { return process_ != nullptr; }
  bool is_paused() const { return is_paused_; }
  // Whether the process of that start runs, and has not been asked to stop.
  bool StillRuns(std::uint64_t start) const {
    return start == starts_ && is_running() && !is_stopping_;
  }
  bool is_serving() const { return StillRuns(starts_) && !is_paused_; }
  std::uint64_t starts() const { return starts_; }
  // How long the commands of the latest process wait for a leader.
  Duration leader_wait() const;
  NodeId id() const { return options_.id; }
  SimDisk& disk() { return disk_; }
  // Takes a snapshot, if the process runs and takes none already.
  void TakeSnapshot();
  SimClock& clock() { return clock_; }
  // Pre: is_running().
  GroupDriver& driver();  // of kSimGroup
  Service& service();
  const Archiver& archiver();  // only with an archive
  std::shared_ptr<const ClusterState> cluster() const;
  // Null: no replica of it runs here.
  GroupDriver* FindDriver(GroupId group);
  bool Leads(GroupId group);
  // A leader that hands over takes no writes until it has succeeded, or has given up.
  bool TakesWrites(GroupId group);
  // A client's connection; null when no process listens, or the node has not joined yet. It breaks
  // when the process dies.
  std::shared_ptr<SimConnection> Connect(ConnectionListener listener);

  void StopNode(const Error& why) override;

 private:
  class Process;

  void OnCall(NodeId from, CallKind kind, std::string request, SimNetwork::Replier reply);

  SimScheduler& scheduler_;
  SimNetwork& network_;
  SimNodeOptions options_;
  bool is_retired_ = false;
  const SimNodeObserver observer_;
  SimClock clock_;
  SimDisk disk_;
  SimSnapshots snapshots_;
  bool is_paused_ = false;
  bool is_stopping_ = false;
  std::uint64_t starts_ = 0;
  std::unique_ptr<Process> process_;
};

}  // namespace seshat
