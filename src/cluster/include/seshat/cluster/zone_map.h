// ZoneMap: the zones of a cluster's members, for those who choose replicas and voters.
//
// A set of nodes is spread best when the fewest pairs of them share a zone. Adding the node with
// the fewest peers, again and again, gives such a set. Source: docs/design.md#zones.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/cluster/cluster_state.h"

namespace seshat {

// A node without a zone shares it with no other node.
// Threads: a value type.
class ZoneMap {
 public:
  ZoneMap() = default;
  explicit ZoneMap(const ClusterState& state);

  std::size_t CountZones() const;
  // Empty: it has none, or is not a member. Lifetime: that of this object.
  std::string_view ZoneOf(NodeId node) const;
  // The number of other nodes in `nodes` that are in the zone of `node`.
  std::size_t CountPeers(NodeId node, const std::vector<NodeId>& nodes) const;
  // How the number of pairs in `nodes` that share a zone changes if `to` replaces `from`. Below 0
  // the spread improves, above 0 it gets worse.
  // Pre: `from` is in `nodes`, and `to` is not.
  std::ptrdiff_t CostOfMove(const std::vector<NodeId>& nodes, NodeId from, NodeId to) const;

 private:
  std::map<NodeId, std::string> zones_;  // of the members that have one
};

}  // namespace seshat
