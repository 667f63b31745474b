// QuorumReach: whether a node reaches a quorum at this moment, judged from outside the nodes.
#pragma once

#include <vector>

#include "memberships.h"
#include "network.h"
#include "node.h"

namespace seshat {

// True if `node` runs and is connected in both directions to a leader of `group`, which is
// likewise connected to a majority of `members` whose disks work. A node with a replica must also
// know that leader. `nodes` is in ascending order of id, from 1.
bool ReachesQuorum(SimNode& node, GroupId group, const MemberLists& members,
                   const std::vector<SimNode*>& nodes, const SimNetwork& network);

}  // namespace seshat
