// Converts one replica of a group from data format 1 (proto/seshat/v1/format1.proto).
//
// The result includes the replica's whole log, committed or not, as if the replica had won an
// election. Which replica to convert is decided in migration.cc.
#pragma once

#include <utility>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/keyspace/replicated_limits.h"
#include "seshat/ports/state_store.h"
#include "seshat/raft/configuration.h"
#include "seshat/storage/directory_reader.h"

namespace seshat {

struct Format1Log {
  // Term and index of the last entry. The greater pair is more up to date (Raft paper, §5.4.1).
  std::pair<Term, LogIndex> last = {};
  Configuration configuration = {};  // the latest in the log
};

// Reads and checks all of a group's log. Pre: `directory` has the group. Errors: kCorruption, kIo.
Result<Format1Log> ReadFormat1Log(const DirectoryReader& directory, GroupId group);

// Each writes the converted group into `target`, in batches of bounded size. `log` is the directory
// that `rows` belong to, or null for a snapshot.
// Pre: the group exists in `target` and is empty. Errors: kCorruption, kIo.
Result<ClusterState> ConvertSystemGroup(const StateView& rows, const DirectoryReader* log,
                                        StateStore& target);
Status ConvertDataGroup(const StateView& rows, const DirectoryReader* log,
                        const ReplicatedLimits& limits, StateStore& target);

}  // namespace seshat
