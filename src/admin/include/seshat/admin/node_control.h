// What operators have a node do, and what came of it. The node implements it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "seshat/base/ids.h"

namespace seshat {

enum class ControlOutcome {
  kDone,
  kNotLeader,  // nothing was done: ask the group's leader
  kTryAgain,   // nothing was done: another change is under way
  kRefused,    // nothing was done, and asking again changes nothing as things are
  kFailed,     // it is not done, and may work later
  kUnknown,    // it may have been done: look at the status
};

// One node's answer to a request for a transfer.
struct TransferAnswer {
  ControlOutcome outcome = ControlOutcome::kFailed;
  NodeId node;                      // who answers
  NodeId leader = {};               // who leads now; kNoNode: unknown
  std::string leader_address = {};  // kNotLeader: its internal address; empty: unknown
  std::string problem = {};         // in words; empty exactly when done
};

// One node's answer to a request for a snapshot of what it holds.
struct SnapshotAnswer {
  ControlOutcome outcome = ControlOutcome::kFailed;
  NodeId node;  // who answers
  // kDone: it is on the disk, for good.
  std::string name = {};
  std::uint64_t size_bytes = 0;
  std::uint64_t took_ms = 0;
  bool is_behind = false;    // the node could not catch up, so acknowledged writes may be missing
  std::string problem = {};  // in words; empty exactly when done
};

// One node's answer to a change of the cluster's members or shards. A change that is done is
// decided, and goes on by itself: the status tells how far it has come.
struct MemberAnswer {
  ControlOutcome outcome = ControlOutcome::kFailed;
  std::string problem = {};  // in words; empty exactly when done
  GroupId new_shard = {};    // of a split
  GroupId source = {};       // of the move that is to be canceled
  std::uint64_t move = 0;    // the id of that move, or of a new one unless it has finished
};

// A change of a shard by hand. The requests of cluster.proto explain the fields.
struct ShardRequest {
  enum class Kind { kSplit, kMoveSlots, kMoveReplica };
  Kind kind = Kind::kSplit;
  GroupId shard = {};
  std::string slots = {};
  GroupId to_shard = {};
  NodeId from = {};
  NodeId to = {};
};

// Threads: thread-safe; blocks. Each of the three kinds of requests lets one caller wait at a time.
class NodeControl {
 public:
  virtual ~NodeControl() = default;

  // Hands the leadership of `group` to `to` (kNoNode: to whom it suits best), if this node has it.
  // Waits until that is done or has failed, some seconds at most.
  virtual TransferAnswer Transfer(GroupId group, NodeId to) = 0;

  // Takes a snapshot on this node and waits until it is kept or has failed: for seconds, for
  // minutes when there is much to write; not for ever.
  virtual SnapshotAnswer TakeSnapshot() = 0;

  // These wait until the cluster has decided, some seconds at most.
  // `node` may join from now on. `internal_address` ("host:port") may be empty: it will tell
  // itself.
  virtual MemberAnswer AddMember(NodeId node, const std::string& internal_address) = 0;
  // `by`, which is no voter yet, may join, and `node` leaves once it has.
  virtual MemberAnswer ReplaceMember(NodeId node, NodeId by) = 0;
  // `node` is to leave: refused where too few of those that would remain can be reached.
  virtual MemberAnswer RemoveMember(NodeId node) = 0;
  virtual MemberAnswer ChangeShard(const ShardRequest& request) = 0;
  // `shard` is the source or the target of the move.
  virtual MemberAnswer CancelMove(GroupId shard) = 0;
  virtual MemberAnswer CorrectClock() = 0;
  // Without `value`, the cluster setting is removed.
  virtual MemberAnswer ChangeSetting(const std::string& name,
                                     const std::optional<std::string>& value) = 0;
};

}  // namespace seshat
