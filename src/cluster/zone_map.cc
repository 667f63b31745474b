#include "seshat/cluster/zone_map.h"

#include <algorithm>
#include <set>

namespace seshat {

ZoneMap::ZoneMap(const ClusterState& state) {
  for (const ClusterMember& member : state.members) {
    if (!member.zone.empty()) zones_.emplace(member.id, member.zone);
  }
}

std::size_t ZoneMap::CountZones() const {
  std::set<std::string_view> names;
  for (const auto& [node, zone] : zones_) names.insert(zone);
  return names.size();
}

std::string_view ZoneMap::ZoneOf(NodeId node) const {
  const auto found = zones_.find(node);
  return found == zones_.end() ? std::string_view() : found->second;
}

std::size_t ZoneMap::CountPeers(NodeId node, const std::vector<NodeId>& nodes) const {
  if (zones_.empty()) return 0;
  const std::string_view zone = ZoneOf(node);
  if (zone.empty()) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(
      nodes, [&](NodeId other) { return other != node && ZoneOf(other) == zone; }));
}

std::ptrdiff_t ZoneMap::CostOfMove(const std::vector<NodeId>& nodes, NodeId from, NodeId to) const {
  if (zones_.empty() || ZoneOf(from) == ZoneOf(to)) return 0;
  return static_cast<std::ptrdiff_t>(CountPeers(to, nodes)) -
         static_cast<std::ptrdiff_t>(CountPeers(from, nodes));
}

}  // namespace seshat
