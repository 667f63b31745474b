#include "member_changes.h"

#include <algorithm>
#include <optional>
#include <string>

#include <fmt/format.h>

#include "seshat/cluster/system_state_machine.h"

namespace seshat {
namespace {

Reply Refusal(std::string_view why) {
  return RefusalReply(SystemRefusal::kRejected, why);
}

Reply OneAtATime(const std::string& other) {
  return RefusalReply(SystemRefusal::kTryAgain, "one change of members at a time: " + other);
}

// Why no change of members may begin now.
std::optional<std::string> ChangeUnderWay(const ClusterState& state) {
  for (const ClusterMember& member : state.members) {
    // That takes long, and may need a new member to take them.
    if (member.is_leaving && state.HasShardsToGiveAway(member.id)) continue;
    if (member.is_leaving) return fmt::format("node {} is leaving", member.id.value());
    if (!state.IsPlaced(member.id)) {
      return fmt::format("node {0} is joining; wait, or cancel that by `seshat node remove {0}`",
                         member.id.value());
    }
  }
  return std::nullopt;
}

// Why `node` cannot be at its address, or with its version.
std::optional<std::string> Clash(const ClusterMember& node, const ClusterState& state) {
  for (const ClusterMember& other : state.members) {
    const bool is_taken = other.id != node.id && !node.internal_address.empty() &&
                          other.internal_address == node.internal_address;
    if (!is_taken) continue;
    return fmt::format("{} is the internal address of node {}", node.internal_address,
                       other.id.value());
  }
  if (node.store_id.empty() || node.feature_level_max >= state.feature_level) return std::nullopt;
  return fmt::format(
      "node {} knows feature levels up to {}, the cluster is at {}: run a version that knows it",
      node.id.value(), node.feature_level_max.value(), state.feature_level.value());
}

// Has those leave whose place has been taken.
void RetireReplaced(ClusterState& state) {
  for (ClusterMember& member : state.members) {
    if (member.replaces == kNoNode || member.is_leaving || !state.IsPlaced(member.id)) continue;
    const auto former = std::ranges::find(state.members, member.replaces, &ClusterMember::id);
    if (former != state.members.end()) former->is_leaving = true;
    member.replaces = kNoNode;
    ++state.membership_version;
  }
}

// An older release ignores the zone in a command, and all replicas must store the same record.
ClusterMember RecordOf(ClusterMember member, const ClusterState& state) {
  if (state.feature_level < kFeatureLevelZones) member.zone.clear();
  return member;
}

// What a member says of itself, for the first time or again.
Reply Update(ClusterMember& member, ClusterMember reported, ClusterState& state) {
  const std::uint64_t id = member.id.value();
  if (member.store_id.empty()) {
    if (member.is_leaving) {
      return Refusal(
          fmt::format("node {} is leaving this cluster, and ids are not used again", id));
    }
    if (const auto clash = Clash(reported, state)) return Refusal(*clash);
  } else if (member.store_id != reported.store_id) {
    return Refusal(
        fmt::format("node id {} belongs to a node with other data: choose another id; if that "
                    "node's disk was wiped or exchanged, replace node {} by one with a new id",
                    id, id));
  }
  reported.is_leaving = member.is_leaving;
  reported.replaces = member.replaces;
  // A repeated join request has no budget in it.
  if (reported.command_bytes_max == 0) reported.command_bytes_max = member.command_bytes_max;
  if (member == reported) return Reply::Ok();
  member = std::move(reported);
  ++state.membership_version;
  RetireReplaced(state);
  return Reply::Ok();
}

// Settles a request that `added` take the place of another member, unless it is a new node's and
// may go on as any other. `known`: what there is of it, or the end.
std::optional<Reply> Replace(std::vector<ClusterMember>::iterator known, const ClusterMember& added,
                             ClusterState& state) {
  const std::uint64_t old = added.replaces.value();
  const std::uint64_t id = added.id.value();
  const bool is_voter = known != state.members.end() && state.IsPlaced(added.id);
  const ClusterMember* const former = state.FindMember(added.replaces);
  if (is_voter && (state.WasRemoved(added.replaces) || (former && former->is_leaving))) {
    return Reply::Ok();
  }
  if (former == nullptr || old == id) {
    return Refusal(fmt::format(
        "node {} cannot replace node {}: allowed: a new node in the place of a member", id, old));
  }
  if (is_voter) {
    return Refusal(fmt::format(
        "node {} is a voter already, and would replace nobody: to go on without node {}, remove it",
        id, old));
  }
  if (known == state.members.end()) return std::nullopt;
  if (known->replaces == added.replaces) return Reply::Ok();
  known->replaces = added.replaces;
  ++state.membership_version;
  return Reply::Ok();
}

}  // namespace

Reply RegisterMember(const ClusterMember& reported, ClusterState& state) {
  const auto member = std::ranges::find(state.members, reported.id, &ClusterMember::id);
  if (member != state.members.end()) return Update(*member, RecordOf(reported, state), state);
  return Refusal(fmt::format("node {} is not a member of this cluster", reported.id.value()));
}

Reply AddMember(const ClusterMember& added, ClusterState& state) {
  const NodeId id = added.id;
  if (!state.IsBootstrapped()) {
    return RefusalReply(SystemRefusal::kTryAgain, "the cluster is being founded");
  }
  if (id == kNoNode) return Refusal("node id 0: allowed: 1 and above");
  if (state.WasRemoved(id)) {
    return Refusal(fmt::format(
        "node {} was removed from this cluster, and ids are not used again: choose another",
        id.value()));
  }
  const auto known = std::ranges::find(state.members, id, &ClusterMember::id);
  if (added.replaces != kNoNode) {
    if (std::optional<Reply> settled = Replace(known, added, state)) return *std::move(settled);
  }
  if (known != state.members.end()) {
    // What the node has said of itself counts for more than an operator's word.
    return added.store_id.empty() ? Reply::Ok() : Update(*known, RecordOf(added, state), state);
  }
  if (const auto clash = Clash(added, state)) return Refusal(*clash);
  if (const auto other = ChangeUnderWay(state)) return OneAtATime(*other);
  state.members.insert(std::ranges::upper_bound(state.members, id, {}, &ClusterMember::id),
                       RecordOf(added, state));
  ++state.membership_version;
  return Reply::Ok();
}

Reply RemoveMember(NodeId node, ClusterState& state) {
  if (state.WasRemoved(node)) return Reply::Ok();
  const auto member = std::ranges::find(state.members, node, &ClusterMember::id);
  if (member == state.members.end()) {
    return Refusal(fmt::format("node {} is not a member of this cluster", node.value()));
  }
  if (member->is_leaving) return Reply::Ok();
  if (state.DesiredVoters().size() == 1) {
    return Refusal(fmt::format("node {} is the only member of this cluster", node.value()));
  }
  // One that is joining may always be called back. There are several when a voter has left and no
  // learner answers to take its place, and they must not wait for each other.
  const std::optional<std::string> other = ChangeUnderWay(state);
  if (other && state.IsPlaced(node)) return OneAtATime(*other);
  member->is_leaving = true;
  ++state.membership_version;
  return Reply::Ok();
}

Reply PlaceReplicas(const ReplicaPlacement& placement, ClusterState& state) {
  const auto shard = std::ranges::find(state.shards, placement.group, &ShardPlacement::group);
  if (shard == state.shards.end()) {
    return Refusal(fmt::format("no shard {}", placement.group.value()));
  }
  if (placement.replicas.empty() || placement.index <= shard->placed_at) return Reply::Ok();
  if (shard->founders.empty()) shard->founders = shard->replicas;
  shard->replicas = placement.replicas;
  shard->learners = placement.learners;
  shard->placed_at = placement.index;
  ++state.shard_map_version;
  RetireReplaced(state);
  return Reply::Ok();
}

Reply ForgetMember(NodeId node, ClusterState& state) {
  const auto member = std::ranges::find(state.members, node, &ClusterMember::id);
  if (member == state.members.end()) return Reply::Ok();
  if (!member->is_leaving || state.HasReplica(node)) {
    return Refusal(fmt::format("node {} has replicas of this cluster's shards", node.value()));
  }
  state.members.erase(member);
  state.removed.insert(std::ranges::upper_bound(state.removed, node), node);
  ++state.membership_version;
  return Reply::Ok();
}

}  // namespace seshat
