// From what an operator asks of a shard to the command of the system group that does it.
#pragma once

#include <cstddef>
#include <functional>

#include "seshat/admin/node_control.h"
#include "seshat/base/error.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/shard_changes.h"

namespace seshat {

// Errors: kInvalidArgument, when no majority of the shard's voters can be reached.
Status CheckMajority(const ShardPlacement& shard, const std::function<bool(NodeId)>& is_reachable);

// A new shard gets `replicas` of the reachable members, those that have the fewest.
// Errors: kInvalidArgument, saying what is allowed. The system group checks the rest.
Result<ShardChange> ResolveShardRequest(const ShardRequest& request, const ClusterState& state,
                                        std::size_t replicas,
                                        const std::function<bool(NodeId)>& is_reachable);

}  // namespace seshat
