// ArchiveChecks: the faulty object store of a run in mode `archive`, and what must hold for it.
//
// A standby replays every cut, and other restores start from bases, both with the real code.
//   - Every moment that the catalog lists can be restored.
//   - A restored shard has exactly the rows that the cluster had at that entry.
//   - A cut has all that was applied before it, nothing sent after it, and no half transaction.
//   - Each slot is then served by one shard, as the restored map or one of its moves says.
//   - Within its budget, no replica discards entries that are not archived.
//   - Splits, merges and outages of the store cause no gap by themselves.
//   - After the faults the archive catches up.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "archiver.h"
#include "node.h"
#include "seshat/archive/catalog.h"
#include "seshat/objects/memory_object_store.h"
#include "simulation.h"
#include "timed_writes.h"

namespace seshat {

// Threads: owned by the simulation's thread. Lifetime: `counts` outlives it.
class ArchiveChecks {
 public:
  // `is_calm`: only the store has faults.
  ArchiveChecks(SimScheduler& scheduler, const ClusterState& founded, bool is_calm,
                ShardCounts& counts, std::function<void(std::string)> fail);

  SimArchiveOptions& options() { return options_; }
  // `uses_mset`: see TimedWrites.
  void Start(const std::vector<SimNode*>& nodes, bool uses_mset);
  // Ends the faults of the store, and the writes.
  void Heal();

  // When the first replica applies an entry.
  void OnCommitted(const AppliedFact& fact);
  void OnMap(const ClusterState& map);
  void OnCut(const CollectedCut& cut);
  // Before a log is compacted. It holds the entries from `first` on, and will from `next_first` on.
  void OnCompaction(GroupId shard, LogIndex first, LogIndex next_first);

  // How far each shard has committed.
  std::map<GroupId, LogIndex> Committed() const;
  // Whether a cut has been restored that reaches these positions in all its shards.
  bool HasRestored(const std::map<GroupId, LogIndex>& positions) const;

 private:
  struct Commit {
    AppliedFact fact;
    UnixMillis time;
  };

  ObjectFault DrawFault();
  void Poll();
  Status CheckCatalog();
  Status CheckGaps();
  Status Restore(UnixMillis time, SimDisk& disk);
  Status CheckShards(const RestorableCut& cut, const SimDisk& disk) const;
  Status CheckKeys(const RestorableCut& cut, const SimDisk& disk) const;

  SimScheduler& scheduler_;
  ShardCounts& counts_;
  const std::function<void(std::string)> fail_;
  const SimClock true_clock_{scheduler_, {}, 0};
  MemoryObjectStore store_;
  SimArchiveOptions options_;
  std::uint64_t fault_permille_ = 0;
  SimTime outage_until_{0};
  bool is_checking_ = false;  // the store has no faults meanwhile
  bool allows_gaps_ = true;
  bool holds_all_logs_ = false;
  std::vector<SimNode*> nodes_;
  bool is_starting_ = true;  // a node knows of no cut yet, as of the last poll
  std::uint64_t last_early_move_ = 0;
  std::map<std::uint64_t, bool> canceled_moves_;  // and whether the map of a cut has shown that
  UnixMillis gapless_from_{INT64_MAX};

  TimedWrites writes_{scheduler_, true_clock_};
  std::map<GroupId, std::map<LogIndex, Commit>> commits_;
  std::map<std::uint64_t, UnixMillis> map_times_;  // when each version was first applied
  ArchiveCatalog catalog_;
  SimDisk standby_{scheduler_, kNoNode};
  std::optional<RestorableCut> followed_;  // where the standby is
};

}  // namespace seshat
