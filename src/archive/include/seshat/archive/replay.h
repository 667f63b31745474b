// Replay: rebuilds the state of shards at a cut from their bases and logs.
// Source: docs/design.md#restore.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/archive/catalog.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/state_store.h"

namespace seshat {

using BaseRowSink = std::function<Status(std::string_view key, std::string_view value)>;
// Passes all rows of a base to the sink, in key order.
using BaseRows = std::function<Status(const BaseRowSink&)>;

struct ReplayPorts {
  StateStore* state = nullptr;
  // Creates the shard in `state`, or replaces it. Must not install the rows if reading them fails.
  std::function<Status(GroupId shard, LogIndex index, const BaseRows& rows)> install = {};
  // Called after each part of the work, with approximate sizes. May block to slow the replay down.
  std::function<void(GroupId shard, std::uint64_t done_bytes, std::uint64_t total_bytes)> on_step =
      [](GroupId, std::uint64_t, std::uint64_t) {};
};

// Reads a base, and then checks its key count and digest. Errors: as ReplayToCut.
Status ReadCheckedBase(const ArchiveCatalog& catalog, const v1::ArchivedBase& base,
                       const BaseRowSink& sink);

// Brings `shards` to the cut, with their locks, decisions and sessions. A shard continues from the
// state that an earlier call left, even a failed one, if the archive has the entries in between.
// Pre:    `shards` are in the cut. Nothing else has written them in `ports.state`.
// Errors: those of the catalog and of `install`; kCorruption if a digest differs;
//         kFailedPrecondition for entries of a newer version.
Status ReplayToCut(const ArchiveCatalog& catalog, const RestorableCut& cut,
                   const std::vector<GroupId>& shards, const ReplayPorts& ports);

// Does what the leaders of a restored cluster would do: delivers the decided transactions, aborts
// the others, and ends clock shifts. Each slot is then served by one shard. No time passes, and no
// blocked client is served. Only shards with locks change; they cannot be replayed further.
// Pre: `state` has all shards at the cut. Errors: kCorruption.
Status FinishTransactions(const RestorableCut& cut, StateStore& state);

// A new cluster of `members` that continues the cut's shard map, moves and clock correction. A
// shard's replicas depend only on its id, so splits and merges move no other data of a standby.
ClusterState RestoredClusterState(const RestorableCut& cut, std::string cluster_id,
                                  std::vector<ClusterMember> members, std::size_t replicas);

}  // namespace seshat
