#include "shard_operator.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <utility>

#include "seshat/cluster/system_state_machine.h"

namespace seshat {

ShardOperator::ShardOperator(SimScheduler& scheduler, std::vector<SimNode*> nodes,
                             std::size_t shards, std::function<bool(GroupId)> may_remove)
    : scheduler_(scheduler),
      nodes_(std::move(nodes)),
      may_remove_(std::move(may_remove)),
      shards_max_(shards + 1 + scheduler.random().Below(4)),
      pause_max_(std::chrono::milliseconds(60 << scheduler.random().Below(4))) {}

void ShardOperator::ChangeMembers(bool removes) {
  adds_members_ = true;
  removes_members_ = removes;
}

void ShardOperator::Start() {
  scheduler_.After(scheduler_.Between(Duration(0), pause_max_), [this] {
    if (is_stopped_) return;
    Start();
    SimNode& node = *nodes_[scheduler_.random().Below(nodes_.size())];
    if (!node.is_running() || node.is_paused()) return;
    const std::shared_ptr<const ClusterState> state = node.cluster();
    if (state->FindMember(node.id()) == nullptr) return;
    std::optional<std::string> command = DrawMemberChange(*state);
    if (state->feature_level < kFeatureLevelMax && scheduler_.random().Chance(1, 20)) {
      command = EncodeRaiseFeatureLevel(kFeatureLevelMax);
    }
    if (!command) command = EncodeShardChange(DrawChange(*state));
    node.service().ProposeSystemCommand(*std::move(command), [](const Result<Reply>&) {});
  });
}

std::optional<std::string> ShardOperator::DrawMemberChange(const ClusterState& state) {
  Random& random = scheduler_.random();
  if (!adds_members_ || state.shards.size() < 2 || !random.Chance(1, 3)) return std::nullopt;
  const auto newcomer = std::ranges::find_if(nodes_, [&](const SimNode* node) {
    return state.FindMember(node->id()) == nullptr && !state.WasRemoved(node->id());
  });
  if (newcomer != nodes_.end()) return EncodeAddNode(SimulatedMember((*newcomer)->id()));
  const std::vector<NodeId> staying = state.DesiredVoters();
  if (!removes_members_ || staying.size() < nodes_.size()) return std::nullopt;
  return EncodeRemoveNode(staying[random.Below(staying.size())]);
}

// Many are refused, which is a test too.
ShardChange ShardOperator::DrawChange(const ClusterState& state) {
  using Kind = ShardChange::Kind;
  Random& random = scheduler_.random();
  if (!state.moves.empty() && random.Chance(1, 8)) {
    return {.kind = Kind::kCancelMove, .move = state.moves[random.Below(state.moves.size())].id};
  }
  if (state.correction.waiting.empty() && random.Chance(1, 30))
    return {.kind = Kind::kCorrectClocks};
  const ShardPlacement& shard = state.shards[random.Below(state.shards.size())];
  if (shard.slots.empty() && may_remove_(shard.group))
    return {.kind = Kind::kRemove, .shard = shard.group};
  if (state.shards.size() < shards_max_ && random.Chance(1, 2)) {
    return {.kind = Kind::kSplit,
            .shard = shard.group,
            .slots = DrawSlots(shard.slots),
            .replicas = DrawReplicas(state)};
  }
  if (random.Chance(1, 6))
    return {.kind = Kind::kMoveReplicas, .shard = shard.group, .replicas = DrawReplicas(state)};
  return {.kind = Kind::kMoveSlots,
          .shard = shard.group,
          .to = state.shards[random.Below(state.shards.size())].group,
          .slots = random.Chance(1, 6) ? shard.slots : DrawSlots(shard.slots)};
}

SlotSet ShardOperator::DrawSlots(const SlotSet& slots) {
  Random& random = scheduler_.random();
  const std::size_t count = random.Below(slots.Count() + 1);
  const std::size_t above = random.Below(slots.Count() - count + 1);
  return slots.Highest(count + above).Without(slots.Highest(above));
}

std::vector<NodeId> ShardOperator::DrawReplicas(const ClusterState& state) {
  Random& random = scheduler_.random();
  const std::size_t count = random.Chance(2, 3) ? 3 : 1 + random.Below(2);
  std::set<NodeId> chosen;
  while (chosen.size() < std::min(count, state.members.size()))
    chosen.insert(state.members[random.Below(state.members.size())].id);
  return {chosen.begin(), chosen.end()};
}

}  // namespace seshat
