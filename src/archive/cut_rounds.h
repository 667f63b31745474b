// CutRounds: the rule that says whether two rounds of reports make a cut. It does no I/O.
//
// Let M be a moment after the last report of round 1 and before the first request of round 2. A
// leader that reports the same term and index in both rounds had that log at M. If a quorum then
// reports no higher term, no later leader existed at M, so that log held every committed entry.
#pragma once

#include <map>
#include <set>
#include <span>
#include <vector>

#include "seshat/archive/cut_collector.h"
#include "seshat/base/ids.h"
#include "seshat/raft/configuration.h"

namespace seshat {

// What a node reports of one of its replicas.
struct CutReplica {
  GroupId group;
  Term term;
  LogIndex last_index = {};          // 0 unless it leads
  Configuration configuration = {};  // the newest in the leader's log
};

// Reports may be lost, repeated and reordered.
// Threads: owned by its user.
class CutRounds {
 public:
  enum class State { kFirstRound, kSecondRound, kValid, kLogGrew, kLeaderChanged };

  explicit CutRounds(const std::vector<GroupId>& shards);

  // Each is ignored outside its round. A round ends as soon as the reports suffice.
  void OnFirstReport(NodeId from, std::span<const CutReplica> replicas);
  // Pre: it was requested after the state had become kSecondRound.
  void OnSecondReport(NodeId from, std::span<const CutReplica> replicas);

  State state() const { return state_; }
  // Pre: the state is kValid.
  std::map<GroupId, CutPosition> Positions() const;

 private:
  struct Shard {
    bool IsConfirmed() const;

    CutReplica first = {};  // round 1 of the leader with the highest term
    NodeId leader = {};
    std::set<NodeId> confirmed_by = {};
  };

  std::map<GroupId, Shard> shards_;
  State state_ = State::kFirstRound;
};

// The time of a cut, from the wall `clocks` of the nodes that have answered, including the
// collector's `own`. That one was read at the exact moment, so it is preferred unless it is far
// from the median. `group_time` decides between two medians.
UnixMillis ChooseCutTime(UnixMillis own, std::vector<UnixMillis> clocks, UnixMillis group_time);

}  // namespace seshat
