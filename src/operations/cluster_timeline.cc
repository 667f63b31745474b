#include "seshat/operations/cluster_timeline.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace seshat {
namespace {

std::string ReplicaNodesText(const std::vector<NodeId>& nodes) {
  std::string text = nodes.size() == 1 ? "node" : "nodes";
  for (const NodeId node : nodes) {
    text += fmt::format("{} {}", node == nodes.front() ? "" : ",", node.value());
  }
  return text;
}

const SlotMove* FindSameMove(const ClusterState& state, const SlotMove& move) {
  const auto found = std::ranges::find(state.moves, move.id, &SlotMove::id);
  return found == state.moves.end() ? nullptr : &*found;
}

}  // namespace

void ClusterTimeline::OnLeadership(GroupId group, bool is_leader, Term term) {
  if (group == kSystemGroup) leads_system_group_ = is_leader;
  if (!is_leader) return;
  const std::string name =
      group == kSystemGroup ? "the system group" : fmt::format("shard {}", group.value());
  timeline_.Add(TimelineKind::kElection, fmt::format("node {} became leader of {} in term {}",
                                                     self_.value(), name, term.value()));
}

void ClusterTimeline::OnState(const std::shared_ptr<const ClusterState>& state, bool is_starting) {
  const std::shared_ptr<const ClusterState> before = std::exchange(previous_, state);
  if (before == nullptr || is_starting || !leads_system_group_) return;
  CompareMembers(*before, *state);
  CompareSlots(*before, *state);
  CompareReplicas(*before, *state);
}

void ClusterTimeline::CompareMembers(const ClusterState& before, const ClusterState& after) {
  const auto add = [&](NodeId node, std::string_view what) {
    timeline_.Add(TimelineKind::kMembership, fmt::format("node {} {}", node.value(), what));
  };
  for (const ClusterMember& member : after.members) {
    const ClusterMember* const old = before.FindMember(member.id);
    if (old == nullptr) {
      add(member.id, "was added");
    } else if (member.is_leaving && !old->is_leaving) {
      add(member.id, "is leaving");
    }
  }
  for (const ClusterMember& member : before.members) {
    if (after.FindMember(member.id) == nullptr) add(member.id, "was removed");
  }
}

void ClusterTimeline::CompareReplicas(const ClusterState& before, const ClusterState& after) {
  for (const ShardPlacement& shard : after.shards) {
    const ShardPlacement* const old = before.FindShard(shard.group);
    if (old == nullptr) continue;
    const auto add = [&](std::string_view what, const std::vector<NodeId>& nodes) {
      timeline_.Add(TimelineKind::kMove, fmt::format("shard {} is {} {}", shard.group.value(), what,
                                                     ReplicaNodesText(nodes)));
    };
    const bool is_placed = shard.IsOnEveryNode() || shard.replicas == shard.wanted;
    if (!is_placed && shard.wanted != old->wanted) add("moving to", shard.wanted);
    if (is_placed && shard.replicas != old->replicas) add("now on", shard.replicas);
  }
}

void ClusterTimeline::CompareSlots(const ClusterState& before, const ClusterState& after) {
  const auto add = [&](const SlotMove& move, std::string_view what) {
    timeline_.Add(TimelineKind::kMove,
                  fmt::format("move from shard {} to shard {} {}: slots {}", move.from.value(),
                              move.to.value(), what, move.slots.ToString()));
  };
  for (const SlotMove& move : before.moves) {
    if (FindSameMove(after, move) != nullptr) continue;
    const ShardPlacement* const source = after.FindShard(move.from);
    const bool has_stayed = source != nullptr && source->slots.Overlaps(move.slots);
    add(move, has_stayed ? "was canceled" : "finished");
  }
  for (const SlotMove& move : after.moves) {
    if (FindSameMove(before, move) == nullptr) add(move, "started");
  }
}

}  // namespace seshat
