// Drills for a cluster at rest. Each holds back a step of a bundle, and sends other commands
// meanwhile. Random faults rarely produce these races, because a bundle lasts a few milliseconds.
//
// A drill expects only what clients may expect of any cluster, so it also passes if its commands go
// to the coordinator instead. A new drill is a function and a table row in bundle_drills.cc.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "network.h"
#include "node.h"
#include "simulation.h"

namespace seshat {

// Returns what went wrong, if anything did. It runs the scheduler, which updates `counts`.
// Pre: no slots are moving, and no other client sends commands.
std::optional<std::string> DrillBundles(SimScheduler& scheduler, SimNetwork& network,
                                        const std::vector<SimNode*>& nodes, const ClusterState& map,
                                        ShardCounts& counts);

}  // namespace seshat
