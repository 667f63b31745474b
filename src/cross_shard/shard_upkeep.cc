#include "seshat/cross_shard/shard_upkeep.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <vector>

#include "bundle_calls.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/keyspace/garbage.h"
#include "seshat/ports/periodic_task.h"

namespace seshat {
namespace {

// Together less than an election. A coordinator that is taken for dead only has to begin again.
constexpr Duration kUpkeepInterval = std::chrono::milliseconds(100);
constexpr Duration kLeftoverAge = std::chrono::milliseconds(150);
// Under load a bundle takes three rounds that long, and a question costs as much as a step.
constexpr Duration kLeftoverBundleAge = std::chrono::milliseconds(500);
constexpr Duration kCoordinatorPatience = std::chrono::milliseconds(400);

constexpr std::uint64_t kGarbageStepsInFlightMax = 1024;
constexpr std::uint64_t kGarbageCatchUpRounds = 32;

// Each round has one step, plus a share of those that it takes to remove what was written since.
// So collection outpaces any steady writer, but one large write does not fill the log with steps.
Future<Reply> CollectAllGarbage(ShardCalls calls, GroupId group, GroupReplica replica) {
  v1::ShardStep step;
  step.set_collect_garbage(true);
  std::uint64_t covered = replica.info->written_weight.load();
  bool is_accepted = true;
  while (is_accepted && replica.info->garbage_objects.load() > 0 && replica.group->IsLeader()) {
    const std::uint64_t owed = (replica.info->written_weight.load() - covered) / kGarbageStepWeight;
    const std::uint64_t extra =
        std::min(owed / kGarbageCatchUpRounds, kGarbageStepsInFlightMax - 1);
    covered += extra * kGarbageStepWeight;
    std::vector<Future<CallResult<Reply>>> steps;
    while (steps.size() <= extra) steps.push_back(calls.Step(group, step));
    for (const Future<CallResult<Reply>>& sent : steps) {
      const CallResult<Reply> reply = co_await sent;
      is_accepted = is_accepted && reply && IsAccepted(*reply) && !calls.is_stopping();
    }
  }
  co_return Reply::Ok();  // the next round of upkeep sees what is left
}

// `move` is the shard's. This node's map may be older than the move that has pinned the view.
void ReleasePinnedView(const ClusterState& state, const SlotMove* move, DataGroupInfo& info) {
  const std::shared_ptr<const PinnedView> pinned = info.pinned.Load();
  if (pinned == nullptr || state.shard_map_version < pinned->move) return;
  if (move == nullptr || move->id != pinned->move || !move->IsPreloading()) {
    info.pinned.Store(nullptr);
  }
}

}  // namespace

void ShardUpkeep::Start() {
  RunPeriodically(calls_.lane().executor(), *calls_.env().ports.clock, kUpkeepInterval,
                  weak_from_this(), &ShardUpkeep::Round);
}

void ShardUpkeep::Round() {
  if (calls_.is_stopping()) return;
  std::erase_if(work_, [&](const auto& work) { return work.second <= calls_.Now(); });
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  skew_.Poll(calls_.env(), *table);
  const ClockCorrection& correction = table->state().correction;
  std::set<Leftover> seen;
  for (const auto& [group, replica] : table->replicas()) {
    if (replica.group->IsLeader() && !work_.contains({group, Work::kClock}) &&
        NeedsClockCorrection(correction, group, replica)) {
      Track(group, Work::kClock, AdvanceClockCorrection(calls_, correction, group, replica));
    }
    if (replica.info->garbage_objects.load(std::memory_order_relaxed) > 0 &&
        replica.group->IsLeader() && !work_.contains({group, Work::kGarbage})) {
      Track(group, Work::kGarbage, CollectAllGarbage(calls_, group, replica));
    }
    const SlotMove* const move = table->state().MoveOf(group);
    ReleasePinnedView(table->state(), move, *replica.info);
    if (move == nullptr && !replica.info->needs_upkeep.load(std::memory_order_relaxed)) continue;
    if (replica.group->IsLeader()) {
      LookAfter(group, replica, move, seen);
    } else {
      WatchLeader(group, replica, seen);
    }
  }
  std::erase_if(leftovers_, [&](const auto& known) { return !seen.contains(known.first); });
  for (const Leftover& leftover : seen) {
    const Duration age = leftover.is_bundle ? kLeftoverBundleAge : kLeftoverAge;
    MonotonicTime& next = leftovers_.try_emplace(leftover, calls_.Now() + age).first->second;
    if (calls_.Now() < next) continue;
    next = kNever;
    Resolve(leftover).Then([self = shared_from_this(), leftover](bool is_removed) {
      if (!is_removed) self->leftovers_.erase(leftover);
    });
  }
}

void ShardUpkeep::LookAfter(GroupId group, const GroupReplica& replica, const SlotMove* move,
                            std::set<Leftover>& seen) {
  if (move != nullptr && move->from == group) {
    if (move->is_canceling && !work_.contains({group, Work::kCancel})) {
      Track(group, Work::kCancel, AttemptCancel(calls_, *move));
    } else if (!move->is_canceling && !work_.contains({group, Work::kMove})) {
      Track(group, Work::kMove, AttemptMove(calls_, *move, replica));
    }
  }
  if (!replica.info->needs_upkeep.load(std::memory_order_relaxed)) return;
  const Result<AppliedState> applied = ReadAppliedState(*calls_.env().ports.store, group);
  if (!applied) return;  // the replica has gone, or the node is stopping
  for (const SlotLock& lock : applied->shard.locks) seen.emplace(group, lock.holder);
  for (const TransactionId& id : applied->shard.decisions) seen.emplace(group, id);
  seen.erase({group, kClockShiftId});
  for (const ParkedPart& part : applied->shard.parts) seen.emplace(group, part.bundle, true);
  for (const BundleOrder& order : applied->shard.orders) seen.emplace(group, order.bundle, true);
  if (applied->shard.importing != TransactionId()) {
    // A canceled move leaves its import open.
    if (move == nullptr || move->to != group) seen.emplace(group, applied->shard.importing);
  } else if (applied->HasForeignKeys() && move == nullptr &&
             !work_.contains({group, Work::kMove})) {
    Track(group, Work::kMove, PurgeForeignKeys(calls_, group, {}));
  }
}

void ShardUpkeep::WatchLeader(GroupId group, const GroupReplica& replica,
                              std::set<Leftover>& seen) {
  if (!replica.info->needs_upkeep.load(std::memory_order_relaxed)) return;
  const Environment& env = calls_.env();
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  const ShardRoute* const route = table->FindGroup(group);
  if (route == nullptr || !std::ranges::binary_search(route->replicas, env.options.node)) return;
  const Result<AppliedState> applied = ReadAppliedState(*env.ports.store, group);
  if (!applied) return;
  const NodeId leader = replica.group->Leader();
  const auto watch = [&](const TransactionId& id) {
    if (id == kClockShiftId) return;
    if (id.node == leader || leftovers_.contains({group, id})) seen.emplace(group, id);
  };
  for (const SlotLock& lock : applied->shard.locks) watch(lock.holder);
  for (const TransactionId& id : applied->shard.decisions) watch(id);
}

void ShardUpkeep::Track(GroupId group, Work kind, const Future<Reply>& work) {
  work_[{group, kind}] = kNever;
  work.Then([self = shared_from_this(), group, kind](const Reply& reply) {
    self->work_[{group, kind}] = self->calls_.Now() + kUpkeepInterval;
    if (!reply.IsError()) return;
    const Environment& env = self->calls_.env();
    if (kind != Work::kMove) {
      const char* const what = kind == Work::kClock ? "correct the clock" : "cancel the move";
      return env.LogOfShard(LogLevel::kWarn, group,
                            fmt::format("could not {} yet: {}", what, reply.text));
    }
    env.LogOfShard(LogLevel::kWarn, group, "a move of slots will be tried again: " + reply.text);
    env.Count("slot_move_retries_total", "Attempts at moves of slots that did not finish.");
  });
}

Future<ShardUpkeep::CoordinatorAnswer> ShardUpkeep::AskCoordinator(const TransactionId& id) const {
  using enum CoordinatorAnswer;
  const TransactionQuestion question{id.home, OpenTransactions::NameOf(id)};
  if (id.node == calls_.env().options.node)
    co_return calls_.routing().transactions.Has(question.name) ? kOpen : kClosed;
  // A former coordinator may be slow to notice, and its successor needs the locks.
  const GroupReplica home = calls_.routing().router.FindReplica(id.home);
  if (id.term != Term() && home.info != nullptr && id.term < home.info->changes.applied()->term) {
    co_return kClosed;
  }
  const Future<ForwardReply> answer;
  calls_.routing().Forward(id.node, EncodePeerRequest(question),
                           calls_.Now() + kCoordinatorPatience,
                           calls_.lane().Bind(PromiseOf(answer)));
  const ForwardReply reply = co_await answer;
  if (reply.status == ForwardReply::Status::kDone) co_return kOpen;
  co_return reply.status == ForwardReply::Status::kRefused ? kClosed : kNone;
}

bool ShardUpkeep::HasRemoteLeader(GroupId group) const {
  const std::shared_ptr<ShardGroup> replica = calls_.routing().router.FindReplica(group).group;
  return replica != nullptr && !replica->IsLeader() && replica->Leader() != kNoNode;
}

Future<bool> ShardUpkeep::Resolve(Leftover leftover) {
  const GroupId group = leftover.shard;
  const TransactionId id = leftover.id;
  const CoordinatorAnswer answer = co_await AskCoordinator(id);
  if (answer == CoordinatorAnswer::kOpen) co_return false;
  calls_.env().Count("cross_shard_recoveries_total",
                     "Attempts to end a transaction across shards whose coordinator has gone.");
  if (leftover.is_bundle) {
    co_await FinishBundle(calls_, id, group);
    co_return false;
  }
  const Result<Lookup> row =
      calls_.env().ports.store->Get(group, DecisionRowKey(id), ReadTier::kAnywhere);
  v1::Decision decision;
  if (row && decision.ParseFromString(std::string(row->value)) && !decision.writes().empty()) {
    // Each delivery logs the rows again, so followers leave it to a leader that is only slow.
    if (answer == CoordinatorAnswer::kClosed && HasRemoteLeader(group)) co_return false;
    const CallStatus delivered = co_await DeliverDecision(calls_, id, decision);
    if (!delivered) co_return false;
    const CallResult<Reply> removed = co_await ForgetDecision(calls_, id);
    co_return removed.has_value() && IsAccepted(*removed);
  }
  v1::ShardStep abort = StepOf(id);
  abort.set_abort(true);
  const CallResult<Reply> reply = co_await calls_.Step(id.home, abort);
  // A shard ends only when it has delivered all its decisions.
  const bool is_aborted =
      (reply && IsAccepted(*reply)) || calls_.table()->state().HasEnded(id.home);
  if (!is_aborted || group == id.home) co_return false;
  v1::ShardStep unlock = StepOf(id);
  unlock.mutable_finish();
  std::ignore = co_await calls_.Step(group, unlock);
  co_return false;
}

}  // namespace seshat
