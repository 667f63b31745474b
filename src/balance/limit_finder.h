// Finds what limits the cluster, from the same figures and by the same rules as the planner.
#pragma once

#include "planner.h"
#include "seshat/balance/cluster_limit.h"

namespace seshat {

// Pure. The arguments are as for PlanSteps.
ClusterLimit FindLimit(const ClusterState& state, const ClusterCondition& condition,
                       const BalanceOptions& options);

}  // namespace seshat
