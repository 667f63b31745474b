#include "seshat/cluster/shard_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "seshat/cluster/system_state_machine.h"

namespace seshat {
namespace {

// Pre: there is such a shard.
ShardPlacement& ShardToChange(GroupId group, ClusterState& state) {
  return *std::ranges::lower_bound(state.shards, group, {}, &ShardPlacement::group);
}

Reply NoSuchShard(GroupId group) {
  return Reply::Error(fmt::format("ERR there is no shard {}", group.value()));
}

// Why a shard cannot have a part in a new move.
std::optional<Reply> RefusalOfShard(GroupId group, const ClusterState& state) {
  if (state.FindShard(group) == nullptr) return NoSuchShard(group);
  const SlotMove* const move = state.MoveOf(group);
  if (move == nullptr) return std::nullopt;
  return RefusalReply(SystemRefusal::kTryAgain,
                      fmt::format("slots are moving from shard {} to shard {}", move->from.value(),
                                  move->to.value()));
}

std::optional<Reply> RefusalOfSource(const ShardChange& change, const ClusterState& state) {
  if (auto refusal = RefusalOfShard(change.shard, state)) return refusal;
  const SlotSet& slots = state.FindShard(change.shard)->slots;
  if (!change.slots.empty() && slots.Contains(change.slots)) return std::nullopt;
  return Reply::Error(fmt::format("ERR slots {}: allowed: one or more of shard {}, which has {}",
                                  change.slots.ToString(), change.shard.value(), slots.ToString()));
}

std::optional<Reply> RefusalOfReplicas(const std::vector<NodeId>& nodes,
                                       const ClusterState& state) {
  if (nodes.empty() || nodes.size() > kMembersMax ||
      std::ranges::adjacent_find(nodes, std::greater_equal()) != nodes.end()) {
    return Reply::Error(
        fmt::format("ERR a shard has replicas on 1 to {} different nodes", kMembersMax));
  }
  for (const NodeId node : nodes) {
    const ClusterMember* const member = state.FindMember(node);
    if (member != nullptr && !member->is_leaving) continue;
    return Reply::Error(fmt::format("ERR node {} is {} this cluster", node.value(),
                                    member == nullptr ? "not a member of" : "leaving"));
  }
  return std::nullopt;
}

void BeginMove(const ShardChange& change, GroupId to, ClusterState& state) {
  state.moves.push_back({.id = ++state.shard_map_version,
                         .from = change.shard,
                         .to = to,
                         .slots = change.slots,
                         .reason = change.reason});
}

void AddShard(GroupId group, const std::vector<NodeId>& replicas, ClusterState& state) {
  state.shards.insert(std::ranges::lower_bound(state.shards, group, {}, &ShardPlacement::group),
                      {.group = group, .slots = {}, .replicas = replicas, .wanted = replicas});
}

Reply SplitShard(const ShardChange& change, ClusterState& state) {
  if (auto refusal = RefusalOfSource(change, state)) return *refusal;
  if (auto refusal = RefusalOfReplicas(change.replicas, state)) return *refusal;
  state.feature_level = std::max(state.feature_level, kFeatureLevelShards);
  state.last_group = state.last_group.Next();
  BeginMove(change, state.last_group, state);
  if (state.feature_level >= kFeatureLevelBounded) {
    state.moves.back().founders = change.replicas;
  } else {
    AddShard(state.last_group, change.replicas, state);
  }
  return Reply::Integer(static_cast<std::int64_t>(state.last_group.value()));
}

Reply BeginPreload(const ShardChange& change, ClusterState& state) {
  const auto move = std::ranges::find(state.moves, change.move, &SlotMove::id);
  if (move == state.moves.end() || !move->IsPreloading()) {
    return Reply::Error("ERR the new shard has started already");
  }
  ++state.shard_map_version;
  return Reply::Integer(static_cast<std::int64_t>(++move->preload));
}

Reply FoundShard(const ShardChange& change, ClusterState& state) {
  const auto move = std::ranges::find(state.moves, change.move, &SlotMove::id);
  if (move == state.moves.end() || change.preload != move->preload) return Reply::Integer(0);
  if (move->IsPreloading()) {
    AddShard(move->to, std::exchange(move->founders, {}), state);
    ++state.shard_map_version;
  }
  return Reply::Integer(1);
}

Reply MoveSlots(const ShardChange& change, ClusterState& state) {
  if (auto refusal = RefusalOfSource(change, state)) return *refusal;
  if (auto refusal = RefusalOfShard(change.to, state)) return *refusal;
  if (change.to == change.shard) return Reply::Error("ERR slots can only move to another shard");
  BeginMove(change, change.to, state);
  return Reply::Ok();
}

// Each step may be reported more than once.
Reply AdvanceMove(const ShardChange& change, ClusterState& state) {
  const auto move = std::ranges::find(state.moves, change.move, &SlotMove::id);
  if (move == state.moves.end()) return Reply::Ok();
  if (move->IsPreloading()) return NoSuchShard(move->to);
  move->is_handed_over = true;
  move->is_canceling = false;
  SlotSet& left = ShardToChange(move->from, state).slots;
  left = left.Without(move->slots);
  ShardToChange(move->to, state).slots.Add(move->slots);
  if (change.kind == ShardChange::Kind::kFinishMove) state.moves.erase(move);
  ++state.shard_map_version;
  return Reply::Ok();
}

Reply DropMove(const ShardChange& change, ClusterState& state) {
  const auto move = std::ranges::find(state.moves, change.move, &SlotMove::id);
  if (move == state.moves.end() || !move->is_canceling) return Reply::Ok();
  ShardToChange(move->from, state).canceled_move = move->id;
  state.moves.erase(move);
  ++state.shard_map_version;
  return Reply::Ok();
}

Reply CancelMove(const ShardChange& change, ClusterState& state) {
  const auto move = std::ranges::find(state.moves, change.move, &SlotMove::id);
  if (move == state.moves.end() || move->is_handed_over) return Reply::Ok();
  move->is_canceling = true;
  ++state.shard_map_version;
  // A shard that has not started cannot have taken the slots.
  return move->IsPreloading() ? DropMove(change, state) : Reply::Ok();
}

void AwaitAllClocks(ClusterState& state) {
  for (const ShardPlacement& shard : state.shards) state.correction.waiting.push_back(shard.group);
}

void StopAwaitingClock(GroupId shard, ClusterState& state) {
  ClockCorrection& correction = state.correction;
  if (std::erase(correction.waiting, shard) == 0 || !correction.waiting.empty()) return;
  if (!std::exchange(correction.is_measured, true)) AwaitAllClocks(state);
}

Reply CorrectClocks(ClusterState& state) {
  state.correction = {.number = ++state.shard_map_version};
  AwaitAllClocks(state);
  return Reply::Ok();
}

// Reports may be late or repeated.
Reply TakeClockReport(const ShardChange& change, ClusterState& state) {
  ClockCorrection& correction = state.correction;
  const bool is_measurement = change.kind == ShardChange::Kind::kClockMeasured;
  if (change.correction != correction.number || is_measurement == correction.is_measured ||
      !correction.Awaits(change.shard)) {
    return Reply::Ok();
  }
  if (is_measurement && change.shard != kFirstDataGroup) {
    correction.offset_ms = std::min(correction.offset_ms, change.offset_ms);
  } else if (is_measurement) {
    if (correction.waiting.size() > 1) return Reply::Ok();
    correction.offset_ms += change.offset_ms;
  }
  StopAwaitingClock(change.shard, state);
  ++state.shard_map_version;
  return Reply::Ok();
}

Reply MoveReplicas(const ShardChange& change, ClusterState& state) {
  if (state.FindShard(change.shard) == nullptr) return NoSuchShard(change.shard);
  if (change.shard == kFirstDataGroup) {
    return Reply::Error("ERR shard 1 is on every node: move its slots to another shard instead");
  }
  if (auto refusal = RefusalOfReplicas(change.replicas, state)) return *refusal;
  ShardPlacement& shard = ShardToChange(change.shard, state);
  if (state.feature_level >= kFeatureLevelKeptReplies &&
      state.DesiredVoters().size() < shard.wanted.size()) {
    state.replicas_to_regain = std::max(state.replicas_to_regain, shard.wanted.size());
  }
  shard.wanted = change.replicas;
  shard.reason = change.reason;
  ++state.shard_map_version;
  return Reply::Ok();
}

Reply RemoveShard(GroupId group, ClusterState& state) {
  if (auto refusal = RefusalOfShard(group, state)) return *refusal;
  if (group == kFirstDataGroup || !state.FindShard(group)->slots.empty()) {
    return Reply::Error("ERR only a shard without slots can end, and shard 1 never does");
  }
  std::erase_if(state.shards, [&](const ShardPlacement& shard) { return shard.group == group; });
  StopAwaitingClock(group, state);
  ++state.shard_map_version;
  return Reply::Ok();
}

}  // namespace

Reply ChangeShards(const ShardChange& change, ClusterState& state) {
  if (change.kind >= ShardChange::Kind::kCancelMove &&
      state.feature_level < kFeatureLevelResilient) {
    return Reply::Error("ERR this change needs feature level 4");
  }
  switch (change.kind) {
    case ShardChange::Kind::kSplit:
      return SplitShard(change, state);
    case ShardChange::Kind::kMoveSlots:
      return MoveSlots(change, state);
    case ShardChange::Kind::kHandOver:
    case ShardChange::Kind::kFinishMove:
      return AdvanceMove(change, state);
    case ShardChange::Kind::kMoveReplicas:
      return MoveReplicas(change, state);
    case ShardChange::Kind::kBeginPreload:
      return BeginPreload(change, state);
    case ShardChange::Kind::kFound:
      return FoundShard(change, state);
    case ShardChange::Kind::kCancelMove:
      return CancelMove(change, state);
    case ShardChange::Kind::kDropMove:
      return DropMove(change, state);
    case ShardChange::Kind::kCorrectClocks:
      return CorrectClocks(state);
    case ShardChange::Kind::kClockMeasured:
    case ShardChange::Kind::kClockCorrected:
      return TakeClockReport(change, state);
    case ShardChange::Kind::kRemove:
      break;
  }
  return RemoveShard(change.shard, state);
}

}  // namespace seshat
