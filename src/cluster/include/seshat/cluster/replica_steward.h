// ReplicaSteward: keeps the replicas on this node as the shard map says. It opens, closes and drops
// them, and moves the members of the groups that this node leads (MemberSteward).
//
// Closing a replica is as safe as a crash, so this node's own view of the map is enough for it.
// Dropping one is not: it waits for a linearizable read of the map, and leaves a tombstone.
// Source: docs/design.md#placement.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/log_level.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/log_store.h"
#include "seshat/raft/group_registry.h"

namespace seshat {

struct DataGroupInfo;
class MemberSteward;
class PreloadReceiver;
class ShardHost;

struct HostedDataGroup {
  std::shared_ptr<GroupDriver> driver = {};
  std::shared_ptr<DataGroupInfo> info = {};
};

struct ReplicaStewardOptions {
  NodeId node = {};
  // A learner votes once it catches up within this time: the shortest election timeout.
  Duration catch_up_max = std::chrono::milliseconds(500);
  // From closing a replica to dropping it, so that reads that have begun can end.
  Duration drop_delay = std::chrono::seconds(2);
  // In a group that is on every node, a learner takes the place of a voter that is silent so long.
  Duration voter_silence_max = std::chrono::seconds(30);
  // How long the removal of a node that still answers waits for it to stop (MayStopForRemoval).
  Duration stop_wait_max = std::chrono::milliseconds(1500);
};

// Lifetime: all of it outlives the steward.
struct ReplicaStewardPorts {
  const Clock* clock = nullptr;
  Executor* executor = nullptr;  // that Round is called on; may block on the disk
  LogStore* log = nullptr;
  GroupRegistry* groups = nullptr;
  const ClusterStateSource* cluster = nullptr;
  ShardHost* service = nullptr;
  SnapshotStore* snapshots = nullptr;
  Executor* snapshot_worker = nullptr;  // writes the first state of new shards
  // As ServicePorts::write_refusal. May be empty.
  std::function<std::optional<std::string>()> write_refusal = {};
  // Opens the driver of a group that `log` has, adds it to `groups` and starts it.
  std::function<Result<HostedDataGroup>(GroupId, const ReplicatedLimits&)> open = {};
  // That driver has stopped and is out of `groups`. May be empty.
  std::function<void(GroupId)> on_closed = {};
  // As ServicePorts::log_of_shards. May be empty.
  std::function<void(LogLevel, GroupId, std::string_view)> log_of_shards = {};
};

// Threads: owned by its executor.
class ReplicaSteward {
 public:
  ReplicaSteward(const ReplicaStewardOptions& options, ReplicaStewardPorts ports);
  ~ReplicaSteward();

  // Takes the next steps. Call it about every 50 ms.
  // Pre:    the system group is in `groups`.
  // Errors: those of `open` and of the log store. The node cannot go on.
  Status Round();
  // Whether this node is being removed and no group needs it any more. It should then answer its
  // clients and stop. Its removal ends once it is silent, or after `stop_wait_max`.
  bool MayStopForRemoval() const;
  // A request of the node that splits a shard (IsPreloadRequest). `reply` runs on any thread.
  void OnPreloadCall(std::string request, UniqueFunction<void(std::string)> reply);

 private:
  enum class Phase {
    kClosed,    // on the disk only
    kLearning,  // its driver runs; clients are served by other nodes
    kServing,
    kWaiting,   // for its driver to stop, or for the read of the map
    kUnwanted,  // closed, and the map has been read since
  };
  struct Replica {
    Phase phase = Phase::kClosed;
    HostedDataGroup hosted = {};
    MonotonicTime closed_at = {};
  };

  void WatchOwnRemoval(const ClusterState& state);
  Status Create(GroupId group, const std::vector<NodeId>& founders);
  Status CreatePreloaded(const ClusterState& state);
  Status Keep(const ShardPlacement& shard, const ReplicatedLimits& limits);
  Status Release(GroupId group);
  void Close(GroupId group, Replica& replica);
  void OnStopped(GroupId group);
  void ReadMap(GroupId group);
  // What any thread may call to have `step` run on the executor, if the steward still exists.
  std::function<void()> Later(std::function<void()> step) const;
  void Tell(GroupId group, std::string_view text) const;

  const ReplicaStewardOptions options_;
  const ReplicaStewardPorts ports_;
  const std::shared_ptr<MemberSteward> members_;
  const std::shared_ptr<PreloadReceiver> preloads_;
  std::map<GroupId, Replica> replicas_;
  std::shared_ptr<const ClusterState> settled_;  // with this state nothing is left to do
  std::optional<MonotonicTime> unneeded_since_;  // while this node is being removed
};

}  // namespace seshat
