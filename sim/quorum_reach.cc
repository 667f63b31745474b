#include "quorum_reach.h"

#include <algorithm>
#include <chrono>
#include <set>

namespace seshat {
namespace {

// A slower disk uses up much of the shortest wait for a leader.
constexpr Duration kSyncLatencyMax = std::chrono::milliseconds(100);

bool AreConnected(const SimNode& one, const SimNode& other, const SimNetwork& network) {
  return one.is_serving() && other.is_serving() &&
         (&one == &other || network.IsSound(one.id(), other.id()));
}

bool HasMajority(SimNode& leader, const std::set<NodeId>& voters,
                 const std::vector<SimNode*>& nodes, const SimNetwork& network) {
  const auto acknowledges = [&](NodeId id) {
    SimNode& voter = *nodes[id.value() - 1];
    return AreConnected(leader, voter, network) && voter.disk().SyncsWithin(kSyncLatencyMax);
  };
  return voters.empty() || 2 * std::ranges::count_if(voters, acknowledges) > std::ssize(voters);
}

}  // namespace

bool ReachesQuorum(SimNode& node, GroupId group, const MemberLists& members,
                   const std::vector<SimNode*>& nodes, const SimNetwork& network) {
  const GroupDriver* const replica = node.FindDriver(group);
  return std::ranges::any_of(nodes, [&](SimNode* leader) {
    if (replica != nullptr && NodeId(replica->view().leader.load()) != leader->id()) return false;
    return leader->TakesWrites(group) && AreConnected(node, *leader, network) &&
           leader->disk().SyncsWithin(kSyncLatencyMax) &&
           HasMajority(*leader, members.voters, nodes, network) &&
           HasMajority(*leader, members.outgoing, nodes, network);
  });
}

}  // namespace seshat
