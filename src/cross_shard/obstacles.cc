#include "seshat/cross_shard/obstacles.h"

#include <fmt/format.h>

#include <array>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

constexpr Duration kProbePause = std::chrono::milliseconds(5);
// Only a write shows whether there is room again.
constexpr Duration kFullFor = std::chrono::milliseconds(200);
constexpr Duration kPeekAgainAfter = std::chrono::milliseconds(200);

using PeekPromise = std::optional<Future<CallResult<Reply>>::Promise>;

// Fulfills `promise` with the first answer. A call to a node that has gone silent may hang long
// after the shard is back, and a shard that is only slow answers none of the later calls sooner.
void Peek(const ShardCalls& calls, GroupId shard, std::shared_ptr<PeekPromise> promise) {
  const std::array<std::string_view, 2> fetch = {kFetch, ""};
  calls.lane().PushAt(calls.Now() + kPeekAgainAfter, [calls, shard, weak = std::weak_ptr(promise)] {
    if (const auto open = weak.lock(); open && *open) Peek(calls, shard, open);
  });
  calls.Request(shard, ForwardKind::kReads, fetch)
      .Then([promise = std::move(promise)](CallResult<Reply> reply) {
        if (*promise) (*std::exchange(*promise, std::nullopt))(std::move(reply));
      });
}

}  // namespace

SlotSet Obstacles::SlotsOf(GroupId shard) const {
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  const ShardPlacement* const placement = table->state().FindShard(shard);
  return placement != nullptr ? placement->slots : SlotSet();
}

void Obstacles::Add(GroupId shard, const CallFailure& why) {
  const bool is_full = why.kind == CallFailure::Kind::kDiskFull;
  const Obstacle obstacle{
      .kind = is_full ? Obstacle::Kind::kFull : Obstacle::Kind::kUnreachable,
      .slots = SlotsOf(shard),
      .why = is_full ? why.reply
                     : NotApplied(fmt::format("no leader for shard {} answers", shard.value())),
      .since = calls_.Now()};
  if (by_shard_.try_emplace(shard, obstacle).second) Watch(shard);
}

void Obstacles::AddLeaderless() {
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  for (const ShardRoute& shard : table->shards()) {
    const bool is_leaderless = HasCurrentReplica(shard, calls_.env().options.node) &&
                               shard.replica.group->Leader() == kNoNode;
    if (is_leaderless && !by_shard_.contains(shard.id)) Add(shard.id, {});
  }
}

bool Obstacles::IsDown(GroupId shard, bool grows) const {
  const auto obstacle = by_shard_.find(shard);
  if (obstacle == by_shard_.end()) return false;
  const Obstacle::Kind kind = obstacle->second.kind;
  return kind == Obstacle::Kind::kUnreachable || (grows && kind == Obstacle::Kind::kFull);
}

const Obstacle* Obstacles::Find(const BatchCommand& command) const {
  for (const auto& [shard, obstacle] : by_shard_) {
    if (obstacle.kind == Obstacle::Kind::kFull && !command.needs_space) continue;
    if (obstacle.slots.Overlaps(command.scope.slots)) return &obstacle;
  }
  return nullptr;
}

AvoidedSlots Obstacles::Avoided() const {
  AvoidedSlots avoided;
  for (const auto& [shard, obstacle] : by_shard_) {
    avoided.by_growth.Add(obstacle.slots);
    if (obstacle.kind != Obstacle::Kind::kFull) avoided.by_all.Add(obstacle.slots);
  }
  return avoided;
}

std::set<GroupId> Obstacles::FullShards() const {
  std::set<GroupId> shards;
  for (const auto& [shard, obstacle] : by_shard_) {
    if (obstacle.kind == Obstacle::Kind::kFull) shards.insert(shard);
  }
  return shards;
}

Future<CallStatus> Obstacles::Watch(GroupId shard) {
  const std::shared_ptr<Obstacles> self = shared_from_this();
  const bool is_full = by_shard_.at(shard).kind == Obstacle::Kind::kFull;
  bool is_gone = is_full;
  do {
    co_await calls_.SleepUntil(calls_.Now() + (is_full ? kFullFor : kProbePause));
    if (!is_full) is_gone = co_await Probe(shard);
  } while (!is_gone && !calls_.is_stopping());
  by_shard_.erase(shard);
  on_change_();
  co_return CallStatus();
}

Future<bool> Obstacles::Probe(GroupId shard) {
  const Future<CallResult<Reply>> answer;
  Peek(calls_, shard, std::make_shared<PeekPromise>(PromiseOf(answer)));
  const CallResult<Reply> reply = co_await answer;
  // It has ended.
  if (!reply && reply.error().IsTurnedAway()) co_return true;
  Obstacle& obstacle = by_shard_.at(shard);
  v1::FetchReply state;
  if (!reply || !state.ParseFromString(reply->text)) {
    obstacle.kind = Obstacle::Kind::kUnreachable;
    obstacle.slots = SlotsOf(shard);
    co_return false;
  }
  const SlotSet moved =
      SlotSet::Decode(state.foreign_slots()).value_or(SlotSet()).Intersection(SlotsOf(shard));
  const SlotSet locked = SlotSet::Decode(state.locked_slots()).value_or(SlotSet());
  obstacle.kind = Obstacle::Kind::kInUse;
  obstacle.slots = locked.Intersection(SlotsOf(shard));
  obstacle.slots.Add(moved);
  on_change_();
  CallStatus unlocked;
  if (!locked.empty()) unlocked = co_await AwaitLocks(calls_, shard, locked);
  co_return unlocked&& moved.empty();
}

}  // namespace seshat
