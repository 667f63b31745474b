// Obstacles: the slots that batches must leave out for now, so that one shard's trouble delays only
// the commands that need it. Each is watched, without a lock, until it is gone.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>

#include "seshat/cross_shard/batch_run.h"

namespace seshat {

struct Obstacle {
  enum class Kind {
    kUnreachable,  // the shard has no quorum, or does not answer
    kInUse,        // the slots are locked by another transaction, or moving
    kFull,         // the shard refuses commands that need space
  };
  Kind kind = Kind::kInUse;
  SlotSet slots = {};
  Reply why = {};
  MonotonicTime since = {};
};

// Threads: owned by the lane's executor.
class Obstacles : public std::enable_shared_from_this<Obstacles> {
 public:
  // `on_change` is called when one has shrunk or gone.
  Obstacles(ShardCalls calls, std::function<void()> on_change)
      : calls_(std::move(calls)), on_change_(std::move(on_change)) {}

  // A step of a batch has failed in this shard.
  void Add(GroupId shard, const CallFailure& why);
  // Adds the shards whose replica here knows no leader.
  void AddLeaderless();

  // Whether the shard does not answer, or refuses what `grows`.
  bool IsDown(GroupId shard, bool grows) const;
  // Null: there is none.
  const Obstacle* Find(const BatchCommand& command) const;
  AvoidedSlots Avoided() const;
  std::set<GroupId> FullShards() const;

 private:
  Future<CallStatus> Watch(GroupId shard);
  // True: the obstacle is gone.
  Future<bool> Probe(GroupId shard);
  SlotSet SlotsOf(GroupId shard) const;

  const ShardCalls calls_;
  const std::function<void()> on_change_;
  std::map<GroupId, Obstacle> by_shard_;
};

}  // namespace seshat
