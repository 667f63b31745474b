// Which further losses of nodes and zones leave every Raft group a majority.
#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/zone_map.h"
#include "seshat/raft/configuration.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// A list of voters of which a group needs a majority. A joint configuration has two.
struct VoterSet {
  GroupId group = {};
  std::size_t voters = 0;
  std::vector<NodeId> live = {};

  std::size_t Majority() const { return voters / 2 + 1; }
  // How many more voters may fail. Negative: the majority is lost.
  std::ptrdiff_t Margin() const {
    return std::ssize(live) - static_cast<std::ptrdiff_t>(Majority());
  }
};

// Appends nothing for a configuration without voters.
void AppendVoterSets(GroupId group, const Configuration& configuration,
                     const std::function<bool(NodeId)>& is_live, std::vector<VoterSet>& sets);

// The summary names the first of `sets` that sets the limit. It promises no more than a shard of
// `replicas` survives, because any split may create one.
v1::FaultTolerance FaultToleranceOf(const std::vector<VoterSet>& sets, const ZoneMap& zones,
                                    std::size_t replicas = kMembersMax);

}  // namespace seshat
