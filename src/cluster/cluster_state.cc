#include "seshat/cluster/cluster_state.h"
#include "seshat/base/size_limits.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

namespace seshat {

bool ShardPlacement::Names(NodeId node) const {
  return std::ranges::binary_search(replicas, node) || std::ranges::binary_search(wanted, node) ||
         std::ranges::binary_search(learners, node);
}

bool SlotMove::Preloads(NodeId node) const {
  return std::ranges::binary_search(founders, node);
}

const ClusterMember* ClusterState::FindMember(NodeId node) const {
  const auto it = std::ranges::find(members, node, &ClusterMember::id);
  return it == members.end() ? nullptr : &*it;
}

bool ClusterState::WasRemoved(NodeId node) const {
  return std::ranges::binary_search(removed, node);
}

const ShardPlacement* ClusterState::FindShard(GroupId group) const {
  const auto it = std::ranges::lower_bound(shards, group, {}, &ShardPlacement::group);
  return it == shards.end() || it->group != group ? nullptr : &*it;
}

bool ClockCorrection::Awaits(GroupId shard) const {
  return std::ranges::count(waiting, shard) > 0;
}

const SlotMove* ClusterState::MoveOf(GroupId group) const {
  const auto it = std::ranges::find_if(
      moves, [&](const SlotMove& move) { return move.from == group || move.to == group; });
  return it == moves.end() ? nullptr : &*it;
}

bool ClusterState::Wants(const SlotMove& move) const {
  const SlotMove* const listed = MoveOf(move.from);
  return listed != nullptr && listed->id == move.id && !listed->is_canceling;
}

bool ClusterState::HasEnded(GroupId group) const {
  return group <= last_group && FindShard(group) == nullptr && MoveOf(group) == nullptr;
}

FeatureLevel ClusterState::SupportedLevel() const {
  if (members.empty()) return kFeatureLevelMin;
  return std::ranges::min_element(members, {}, &ClusterMember::feature_level_max)
      ->feature_level_max;
}

EntryRules ClusterState::Rules() const {
  std::uint64_t lowest = UINT64_MAX;
  for (const ClusterMember& member : members) {
    if (member.command_bytes_max != 0) lowest = std::min(lowest, member.command_bytes_max);
  }
  return {.level = feature_level,
          .command_bytes_max = lowest == UINT64_MAX ? kCommandBytesFloor : lowest};
}

std::size_t ClusterState::VotersMax() const {
  const ShardPlacement* const first = FindShard(kFirstDataGroup);
  if (first == nullptr) return kMembersMax;
  std::map<std::string_view, std::size_t> zone_sizes;
  std::size_t candidates = 0;
  for (const ClusterMember& member : members) {
    // A node that was added but has not started cannot vote.
    const bool is_absent =
        member.store_id.empty() && !std::ranges::binary_search(first->replicas, member.id);
    if (member.is_leaving || is_absent) continue;
    ++candidates;
    ++zone_sizes[member.zone];
  }
  const std::size_t all = std::min(candidates, kMembersMax);
  for (std::size_t voters = all; voters >= 3; --voters) {
    const std::size_t minority = (voters - 1) / 2;
    std::size_t usable = 0;
    for (const auto& [zone, size] : zone_sizes) {
      usable += zone.empty() ? size : std::min(size, minority);
    }
    if (usable >= voters) return voters == all ? kMembersMax : voters;
  }
  return kMembersMax;
}

std::size_t ClusterState::ReplicasOfAShard(std::size_t configured) const {
  constexpr std::size_t kUsual = 3;
  if (configured != 0) return configured;
  std::size_t most = replicas_to_regain;
  for (const ShardPlacement& shard : shards) most = std::max(most, shard.wanted.size());
  const ShardPlacement* const first = FindShard(kFirstDataGroup);
  if (first == nullptr || (most > 0 && most <= kUsual)) return kUsual;
  // An even number survives no more than the odd number below it.
  const std::size_t founders = first->Founders().size();
  return std::max({kUsual, most, founders - (founders > 0 && founders % 2 == 0 ? 1 : 0)});
}

bool ClusterState::IsPlaced(NodeId node) const {
  const ShardPlacement* const first = FindShard(kFirstDataGroup);
  if (first == nullptr) return false;
  if (std::ranges::binary_search(first->replicas, node)) return true;
  // One that an operator has added is a learner before it has come.
  const ClusterMember* const member = FindMember(node);
  return first->Names(node) && member != nullptr && !member->store_id.empty() &&
         first->replicas.size() >= VotersMax();
}

bool ClusterState::HasReplica(NodeId node) const {
  return HasShardsToGiveAway(node) || std::ranges::any_of(shards, [&](const ShardPlacement& shard) {
           return shard.Names(node);
         });
}

bool ClusterState::HasShardsToGiveAway(NodeId node) const {
  const auto names = [&](const ShardPlacement& shard) {
    return !shard.IsOnEveryNode() && shard.Names(node);
  };
  return std::ranges::any_of(shards, names) ||
         std::ranges::any_of(moves, [&](const SlotMove& move) { return move.Preloads(node); });
}

std::vector<NodeId> ClusterState::DesiredVoters() const {
  std::vector<NodeId> desired;
  for (const ClusterMember& member : members) {
    if (!member.is_leaving) desired.push_back(member.id);
  }
  return desired;
}

bool ClusterState::operator==(const ClusterState& other) const {
  return cluster_id == other.cluster_id && membership_version == other.membership_version &&
         members == other.members && removed == other.removed &&
         shard_map_version == other.shard_map_version && shards == other.shards &&
         last_group == other.last_group && moves == other.moves && correction == other.correction &&
         replicas_to_regain == other.replicas_to_regain && feature_level == other.feature_level &&
         settings == other.settings && limits.key_bytes_max == other.limits.key_bytes_max &&
         limits.value_bytes_max == other.limits.value_bytes_max;
}

ClusterState InitialClusterState(std::string cluster_id, std::vector<ClusterMember> members,
                                 const ReplicatedLimits& limits) {
  std::ranges::sort(members, {}, &ClusterMember::id);
  ShardPlacement shard;
  shard.slots = SlotSet::All();
  for (const ClusterMember& member : members) shard.replicas.push_back(member.id);
  ClusterState state{.cluster_id = std::move(cluster_id),
                     .membership_version = 1,
                     .members = std::move(members),
                     .removed = {},
                     .shard_map_version = 1,
                     .shards = {std::move(shard)},
                     .limits = limits};
  state.feature_level = std::max(state.SupportedLevel(), kFeatureLevelLiveMin);
  return state;
}

ClusterState RefoundedClusterState(const ClusterState& former, std::string cluster_id,
                                   std::vector<ClusterMember> members, std::size_t replicas) {
  ClusterState state;
  state.cluster_id = std::move(cluster_id);
  state.membership_version = former.membership_version + 1;
  state.members = std::move(members);
  std::ranges::sort(state.members, {}, &ClusterMember::id);
  state.shard_map_version = former.shard_map_version + 1;
  state.last_group = former.last_group;
  const std::size_t count = state.members.size();
  for (const ShardPlacement& shard : former.shards) {
    ShardPlacement placed{.group = shard.group, .slots = shard.slots, .replicas = {}};
    if (shard.group == kFirstDataGroup) {
      for (const ClusterMember& member : state.members) {
        (placed.replicas.size() < kMembersMax ? placed.replicas : placed.learners)
            .push_back(member.id);
      }
    } else {
      const std::size_t first = (shard.group.value() - 2) * replicas;
      for (std::size_t i = 0; i < replicas; ++i) {
        placed.replicas.push_back(state.members[(first + i) % count].id);
      }
      std::ranges::sort(placed.replicas);
      placed.wanted = placed.replicas;
    }
    state.last_group = std::max(state.last_group, shard.group);
    state.shards.push_back(std::move(placed));
    // The default depends on shard 1, which comes first.
    if (shard.group == kFirstDataGroup)
      replicas = std::min(state.ReplicasOfAShard(replicas), count);
  }
  state.feature_level = former.feature_level;
  state.limits = former.limits;
  state.settings = former.settings;
  return state;
}

ClusterStateSource::ClusterStateSource()
    : state_(std::make_shared<const ClusterState>()), latest_(state_) {}

std::shared_ptr<const ClusterState> ClusterStateSource::Get() const {
  MutexLock lock(mutex_);
  return state_;
}

std::shared_ptr<const ClusterState> ClusterStateSource::GetAtAnyLevel() const {
  MutexLock lock(mutex_);
  return latest_;
}

void ClusterStateSource::Subscribe(Listener listener) {
  MutexLock lock(mutex_);
  listeners_.push_back(std::make_shared<const Listener>(std::move(listener)));
}

void ClusterStateSource::Publish(ClusterState state) {
  auto published = std::make_shared<const ClusterState>(std::move(state));
  std::vector<std::shared_ptr<const Listener>> listeners;
  {
    MutexLock lock(mutex_);
    latest_ = published;
    if (published->feature_level < kFeatureLevelLiveMin) return;
    state_ = published;
    version_.fetch_add(1, std::memory_order_release);
    listeners = listeners_;
  }
  for (const auto& listener : listeners) (*listener)(published);
}

bool IsDeparting(const ClusterState& state, NodeId node) {
  const ClusterMember* const member = state.FindMember(node);
  if (member == nullptr) return state.WasRemoved(node);
  return member->is_leaving && !state.HasReplica(node);
}

}  // namespace seshat
