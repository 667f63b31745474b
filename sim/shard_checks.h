// ShardChecks: what must hold between shards.
//
//   - every slot is served, and by two shards only while the one that gives it away has it locked;
//   - slots arrive with exactly the keys, revisions, expiries and pages that they had;
//   - a decided transaction has its locks until each shard has its part, and is kept until then;
//   - a lock never grows into another;
//   - the revision of a key never goes back, wherever it moves;
//   - at rest no lock, decision, part, order or foreign key is left, no key is overdue, no page is
//     without its key, and the shard map agrees with the shards.
// It reads the rows as docs/formats.md describes them, from the first replica that applies an
// entry.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "rows.h"
#include "seshat/base/slot_set.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/v1/shard.pb.h"
#include "simulation.h"

namespace seshat {

// Threads: owned by the simulation's thread. Lifetime: `counts` outlives it.
class ShardChecks {
 public:
  // `fail` is told of each violation.
  ShardChecks(const ClusterState& founded, ShardCounts& counts,
              std::function<void(std::string)> fail);

  // What a shard has committed, before OnState shows the result.
  void OnStep(GroupId group, const v1::ShardStep& step);
  // The newest state of a shard. True: a move has just begun or ended in it.
  bool OnState(GroupId group, const Rows& rows);
  // Pre: `target` has just taken `slots` and done nothing since.
  void CheckCopy(const SlotSet& slots, const Rows& source, const Rows& target) const;
  // Whether it has no lock and no decision.
  bool IsIdle(GroupId group) const;
  // What is not at rest in a shard, if anything. `now` is its time.
  std::optional<std::string> FindUnrest(const ShardPlacement& placement, const Rows& rows,
                                        UnixMillis now) const;

 private:
  struct Shard {
    SlotSet served = {};
    SlotSet leaving = {};  // of these: another shard has taken them
    std::set<TransactionId> decisions = {};
    std::map<TransactionId, SlotLock> locks = {};
    bool is_importing = false;
    SlotSet locked = {};
  };

  void OnDecided(const TransactionId& id, const Rows& rows);
  void CheckExtensions(GroupId group, const Shard& before, const Shard& now) const;
  void CheckUndelivered() const;
  void OnTaken(GroupId group, const SlotSet& slots);
  void CheckRevisions(GroupId group, const Shard& shard, const Rows& rows);

  ShardCounts& counts_;
  const std::function<void(std::string)> fail_;
  std::map<GroupId, Shard> shards_;
  std::set<std::pair<TransactionId, GroupId>> undelivered_;  // parts of decisions
  std::map<std::string, std::uint64_t> revisions_;           // by row key, of database 0
  v1::AppliedState applied_;                                 // that OnState was given last
};

}  // namespace seshat
