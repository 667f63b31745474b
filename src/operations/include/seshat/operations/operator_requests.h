// OperatorRequests: what operators ask of this node: leadership handed over, a snapshot taken,
// members added and removed, shards changed.
//
// Nothing depends on it: a node that stops hands over by itself (GroupHost::HandOverLeadership),
// the SnapshotKeeper decides when a snapshot is due, and the groups follow the members that are
// wanted (MemberSteward).
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <future>
#include <map>
#include <optional>
#include <string>

#include "seshat/admin/node_control.h"
#include "seshat/balance/balancer.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/shard_changes.h"
#include "seshat/raft/group_driver.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Errors: kInvalidArgument, when no majority of the shard's voters can be reached.
Status CheckMajority(const ShardPlacement& shard, const std::function<bool(NodeId)>& is_reachable);

// Turns what an operator asks of a shard into the command of the system group that does it.
// A new shard gets `replicas` of the reachable members: in different zones, then those that
// have the fewest, and then the least busy by `cpu`. A move of a replica that makes the spread over
// zones worse is refused. Errors: kInvalidArgument, saying what is allowed. The system group checks
// the rest.
Result<ShardChange> ResolveShardRequest(const ShardRequest& request, const ClusterState& state,
                                        std::size_t replicas,
                                        const std::function<bool(NodeId)>& is_reachable,
                                        const std::map<NodeId, CpuUse>& cpu);

// Lifetime: all of it outlives the requests.
struct OperatorRequestPorts {
  const GroupRegistry* groups = nullptr;
  SnapshotKeeper* keeper = nullptr;
  const ClusterStateSource* cluster = nullptr;
  // Whether this node can send to `peer`.
  std::function<bool(NodeId peer)> is_connected = {};
  // A command to the system group; `done` runs once, or never where the node stops.
  std::function<void(std::string command, UniqueFunction<void(Result<Reply>)> done)> propose = {};
  const Balancer* balancer = nullptr;
  std::function<std::size_t()> replicas = {};  // shards.replicas
  // As RequestSettingChange.
  std::function<void(const std::string& name, const std::optional<std::string>& value,
                     UniqueFunction<void(Status)> done)>
      change_setting = {};

  // Beyond it a snapshot goes on, but nobody waits for it.
  Duration snapshot_wait_max = std::chrono::minutes(5);
  // Beyond it the outcome of a change of members is unknown.
  Duration member_wait_max = std::chrono::seconds(10);
};

// Threads: thread-safe; blocks. Each who waits has a thread: so one transfer, one snapshot and one
// change of members at a time.
class OperatorRequests final : public NodeControl {
 public:
  OperatorRequests(NodeId self, OperatorRequestPorts ports)
      : self_(self), ports_(std::move(ports)) {}

  TransferAnswer Transfer(GroupId group, NodeId to) override;
  SnapshotAnswer TakeSnapshot() override;
  MemberAnswer AddMember(NodeId node, const std::string& internal_address) override;
  MemberAnswer ReplaceMember(NodeId node, NodeId by) override;
  MemberAnswer RemoveMember(NodeId node) override;
  MemberAnswer ChangeShard(const ShardRequest& request) override;
  MemberAnswer CancelMove(GroupId shard) override;
  MemberAnswer CorrectClock() override;
  MemberAnswer ChangeSetting(const std::string& name,
                             const std::optional<std::string>& value) override;

  // Nobody waits for a snapshot or a decision any more, now or later. Before those stop who would
  // bring them, which tells nobody.
  void Stop() { is_stopping_ = true; }

 private:
  // Whether `word` comes within `max`, and before the node stops.
  template <typename Word>
  bool Await(const std::future<Word>& word, Duration max) const;

  TransferAnswer HandOver(GroupDriver& driver, GroupId group, NodeId to);
  TransferAnswer PointToLeader(GroupId group, NodeId leader) const;
  TransferAnswer AnswerTransfer(ControlOutcome outcome, NodeId leader, std::string problem) const;

  // Why `node` may not leave; empty: it may.
  std::string RemovalRefusal(NodeId node, const ClusterState& state) const;
  // Waits until this node knows all that the system group has decided. False: not in time.
  bool CatchUp() const;
  // What the cluster makes of the command.
  MemberAnswer Decide(std::string command);
  // The same, and this node's status shows the change when it is done.
  MemberAnswer DecideVisibly(const ShardChange& change);
  MemberAnswer AwaitDecision(std::string command) const;

  const NodeId self_;
  const OperatorRequestPorts ports_;
  std::atomic<bool> is_transferring_{false};
  std::atomic<bool> is_deciding_{false};
  std::atomic<bool> is_stopping_{false};
};

}  // namespace seshat
