// MemberSteward: what this node does, for the groups that it leads, about members who join and
// leave.
//
// The system group says who the members are to be; each group's leader moves its Raft configuration
// there (MemberReconciler) and reports who its members are now; once nobody has a replica on a
// leaving member, the system group's leader has it forgotten. Each step is one that may be
// repeated, and whoever leads next goes on from what it finds.
//
// The other nodes hang up on a member that is forgotten, which would lose the replies on their way
// to it. So a leaving member stays a learner of shard 1, and hence a member, until it has answered
// its clients and stopped. It does that by itself once it is IsReadyToStop, and the leader of
// shard 1 sees it fall silent. A member that is dead is silent already.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/replica_steward.h"
#include "seshat/cluster/zone_map.h"
#include "seshat/raft/core_values.h"
#include "seshat/raft/group_registry.h"

namespace seshat {

struct WantedMembers {
  std::vector<NodeId> voters = {};    // ascending
  std::vector<NodeId> learners = {};  // ascending
  ZoneMap zones = {};
};

// Whom the leader, `status`, wants in a group that is on every node. Up to
// ClusterState::VotersMax vote. A voter stays one unless it leaves, a learner would spread the
// voters better over the zones, or it has been silent since `silent_since` while a learner answers.
// A leaving member stays a learner: of shard 1 until it has given its other shards away,
// and of the system group until the end, because it needs the map to hand over.
WantedMembers WantedOnEveryNode(GroupId group, const ClusterState& state, const CoreStatus& status,
                                MonotonicTime silent_since);

// Whether the group's configuration is committed, and `node` has no vote in it.
bool IsSettledWithoutVoter(const CoreStatus& status, NodeId node);
// Whether `node` is leaving, votes in no group, and has no shards left to give away.
bool IsReadyToStop(NodeId node, const ClusterState& state, const GroupRegistry& groups);

struct MembersStep {
  enum class Kind {
    kNone,      // nothing to do, or nothing yet
    kChange,    // the group's members are to be `voters` and `learners`
    kHandOver,  // this leader is to leave: another first has to lead
  };
  Kind kind = Kind::kNone;
  std::vector<NodeId> voters = {};    // ascending
  std::vector<NodeId> learners = {};  // ascending

  bool operator==(const MembersStep&) const = default;
};

// Moves a group's Raft members towards those that the cluster is to have, one small step after
// another, so that it can go on from wherever it was left. One for each group that this node leads,
// for as long as it does.
//
// A node that joins is fed as a learner first, and votes once it has caught up: a voter that still
// lacks most of the log would be missed by every quorum that it is needed for. A leader that is to
// leave hands over first. In a cluster with zones one change swaps the new voter for the old one,
// because with both of them a zone could hold half of the voters. Source: Raft thesis, section 4.2.
// Threads: owned by one thread.
class MemberReconciler {
 public:
  // A learner votes when it was level twice with what the log held when the round began, the last
  // round took no longer than `round_max`, and it lacks fewer than `lag_max` entries. After 20
  // rounds they may be slow.
  MemberReconciler(Duration round_max, std::uint64_t lag_max)
      : round_max_(round_max), lag_max_(lag_max) {}

  // What this leader, `status`, does next so that the members become those that are wanted.
  MembersStep Next(const WantedMembers& wanted, const CoreStatus& status, MonotonicTime now);

 private:
  // How a learner comes along.
  struct CatchUp {
    LogIndex mark;  // where the log ended as the round began
    MonotonicTime began_at;
    int rounds = 0;  // ended
    bool was_quick = false;
  };

  bool HasCaughtUp(const FollowerStatus& learner, const CoreStatus& status, MonotonicTime now);

  const Duration round_max_;
  const std::uint64_t lag_max_;
  std::map<NodeId, CatchUp> learners_;
};

// Threads: owned by ports.executor. Lifetime: options and ports outlive it.
class MemberSteward : public std::enable_shared_from_this<MemberSteward> {
 public:
  MemberSteward(const ReplicaStewardOptions& options, const ReplicaStewardPorts& ports)
      : options_(options), ports_(ports) {}

  // Looks at every group that this node leads. To be called many times a second.
  void Round(const ClusterState& state);

 private:
  // A group during one term of this node's leadership.
  struct Led {
    Led(Term its_term, Duration round_max);

    const Term term;
    MemberReconciler reconciler;
    MonotonicTime not_before;           // kNever while a step or a command is in flight
    LogIndex committed;                 // after the last step: a status with less is too old
    std::uint64_t settled_version = 0;  // of a shard map that leaves nothing to do
    std::map<NodeId, MonotonicTime> ready_to_stop_since;
  };

  // `driver` is null if the group is not open.
  void Visit(GroupId group, GroupDriver* driver, const ClusterState& state);
  void Lead(GroupId group, Led& led, GroupDriver& driver, const ClusterState& state);
  // Adds to the learners of shard 1 the leaving members that may still have clients.
  void KeepUntilStopped(Led& led, const ClusterState& state, const CoreStatus& status,
                        WantedMembers& wanted) const;
  void Take(GroupId group, Led& led, GroupDriver& driver, const MembersStep& step);
  void Propose(GroupId group, Led& led, std::string command);
  // Marks `led` as busy until what this gives is called, on any thread.
  UniqueFunction<void(Status)> Begin(GroupId group, Led& led, Duration pause);
  void OnDone(GroupId group, Duration pause, const Status& status);
  void ForgetWhoHasLeft(Led& system, const ClusterState& state);
  bool IsMemberOfCommonGroup(NodeId node) const;

  const ReplicaStewardOptions& options_;
  const ReplicaStewardPorts& ports_;
  std::map<GroupId, Led> led_;
  std::uint64_t settled_version_ = 0;  // of a shard map that leaves nothing to do for any shard
  MonotonicTime next_scan_at_;
};

}  // namespace seshat
