#include "seshat/operations/fault_tolerance.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace seshat {
namespace {

struct ZoneVoters {
  std::string_view zone = {};
  std::ptrdiff_t live = 0;
};

// The zone with the most live voters comes first.
std::vector<ZoneVoters> LiveVotersByZone(const VoterSet& set, const ZoneMap& zones) {
  std::map<std::string_view, std::ptrdiff_t> counts;
  for (const NodeId node : set.live) ++counts[zones.ZoneOf(node)];
  std::vector<ZoneVoters> sorted;
  for (const auto& [zone, live] : counts) {
    if (!zone.empty()) sorted.push_back({zone, live});
  }
  std::ranges::sort(sorted, {},
                    [](const ZoneVoters& each) { return std::pair(-each.live, each.zone); });
  return sorted;
}

// SIZE_MAX: the voters without a zone are a majority. Pre: the set has its majority.
std::size_t ZoneMargin(const VoterSet& set, const ZoneMap& zones) {
  std::ptrdiff_t margin = set.Margin();
  std::size_t lost = 0;
  for (const ZoneVoters& each : LiveVotersByZone(set, zones)) {
    margin -= each.live;
    if (margin < 0) return lost;
    ++lost;
  }
  return SIZE_MAX;
}

std::string GroupInSummary(GroupId group) {
  return group == kSystemGroup ? "the system group" : fmt::format("shard {}", group.value());
}

std::string LiveVotersText(const VoterSet& set) {
  return fmt::format("{} has {} of {} voters up and needs {}", GroupInSummary(set.group),
                     set.live.size(), set.voters, set.Majority());
}

std::string AnyText(std::uint64_t count, std::string_view noun) {
  return fmt::format("any {} {}{}", count, noun, count == 1 ? "" : "s");
}

}  // namespace

void AppendVoterSets(GroupId group, const Configuration& configuration,
                     const std::function<bool(NodeId)>& is_live, std::vector<VoterSet>& sets) {
  for (const std::vector<NodeId>* voters :
       {&configuration.voters, &configuration.voters_outgoing}) {
    if (voters->empty()) continue;
    sets.push_back({.group = group, .voters = voters->size()});
    std::ranges::copy_if(*voters, std::back_inserter(sets.back().live), is_live);
  }
}

v1::FaultTolerance FaultToleranceOf(const std::vector<VoterSet>& sets, const ZoneMap& zones,
                                    std::size_t replicas) {
  v1::FaultTolerance tolerance;
  tolerance.set_replicas(replicas);
  if (sets.empty()) {
    tolerance.set_summary("This node has not loaded a cluster's state yet.");
    return tolerance;
  }
  const VoterSet& weakest = *std::ranges::min_element(sets, {}, &VoterSet::Margin);
  if (weakest.Margin() < 0) {
    tolerance.set_summary(fmt::format("A majority is lost: {}.", LiveVotersText(weakest)));
    return tolerance;
  }
  const VoterSet& most_crowded = *std::ranges::min_element(
      sets, {}, [&](const VoterSet& set) { return ZoneMargin(set, zones); });
  const std::size_t after_split = (replicas - 1) / 2;
  tolerance.set_nodes(std::min(static_cast<std::size_t>(weakest.Margin()), after_split));
  tolerance.set_zones(std::min({ZoneMargin(most_crowded, zones), zones.CountZones(), after_split}));
  if (tolerance.nodes() == 0) {
    tolerance.set_summary(fmt::format("Cannot afford to lose a node: {}.",
                                      weakest.Margin() == 0
                                          ? LiveVotersText(weakest)
                                          : fmt::format("shards.replicas is {}", replicas)));
    return tolerance;
  }
  std::string summary = "Survives the loss of " + AnyText(tolerance.nodes(), "node");
  if (tolerance.zones() > 0) {
    summary += " or " + AnyText(tolerance.zones(), "zone");
  } else if (zones.CountZones() > 0) {
    const ZoneVoters largest = LiveVotersByZone(most_crowded, zones).front();
    summary += fmt::format(", but not of zone {}: {} would have {} of {} voters up and needs {}",
                           largest.zone, GroupInSummary(most_crowded.group),
                           std::ssize(most_crowded.live) - largest.live, most_crowded.voters,
                           most_crowded.Majority());
  }
  tolerance.set_summary(summary + ".");
  return tolerance;
}

}  // namespace seshat
