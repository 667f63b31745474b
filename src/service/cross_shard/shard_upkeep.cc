#include "cross_shard/shard_upkeep.h"

#include <algorithm>
#include <chrono>
#include <vector>

#include "cross_shard/shard_transaction.h"
#include "routing/forward_envelope.h"

namespace seshat {
namespace {

// Together less than an election. A coordinator that is taken for dead only has to begin again.
constexpr Duration kUpkeepInterval = std::chrono::milliseconds(100);
constexpr Duration kLeftoverAge = std::chrono::milliseconds(150);
constexpr Duration kCoordinatorPatience = std::chrono::milliseconds(400);

}  // namespace

void ShardUpkeep::Start() {
  calls_.lane().PushAt(calls_.Now() + kUpkeepInterval, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Round();
  });
}

void ShardUpkeep::Round() {
  if (calls_.is_stopping()) return;
  Start();
  std::erase_if(work_, [&](const auto& work) { return work.second <= calls_.Now(); });
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  std::set<Leftover> seen;
  for (const auto& [group, replica] : table->replicas()) {
    if (replica.group->IsLeader()) {
      LookAfter(group, replica, table->state().MoveOf(group), seen);
    } else {
      WatchLeader(group, replica, seen);
    }
  }
  std::erase_if(leftovers_, [&](const auto& known) { return !seen.contains(known.first); });
  for (const Leftover& leftover : seen) {
    MonotonicTime& next =
        leftovers_.try_emplace(leftover, calls_.Now() + kLeftoverAge).first->second;
    if (calls_.Now() < next) continue;
    next = kNever;
    AskCoordinator(leftover.second, [self = shared_from_this(), leftover](bool is_open) {
      const auto done = [self, leftover](const Reply&) { self->leftovers_.erase(leftover); };
      is_open ? done(Reply::Ok()) : self->Resolve(leftover, done);
    });
  }
}

void ShardUpkeep::LookAfter(GroupId group, const GroupReplica& replica, const SlotMove* move,
                            std::set<Leftover>& seen) {
  if (move != nullptr && move->from == group && !work_.contains(group)) {
    AttemptMove(calls_, *move, replica, propose_, BeginWork(group));
  }
  if (!replica.info->needs_upkeep.load(std::memory_order_relaxed)) return;
  const Result<AppliedState> applied = ReadAppliedState(*calls_.context().ports.store, group);
  if (!applied) return;  // the replica has gone, or the node is stopping
  for (const SlotLock& lock : applied->shard.locks) seen.emplace(group, lock.holder);
  for (const TransactionId& id : applied->shard.decisions) seen.emplace(group, id);
  if (applied->HasForeignKeys() && move == nullptr && !work_.contains(group)) {
    PurgeForeignKeys(calls_, group, {}, BeginWork(group));
  }
}

void ShardUpkeep::WatchLeader(GroupId group, const GroupReplica& replica,
                              std::set<Leftover>& seen) {
  if (!replica.info->needs_upkeep.load(std::memory_order_relaxed)) return;
  const ServiceContext& context = calls_.context();
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  const ShardRoute* const route = table->FindGroup(group);
  if (route == nullptr || !std::ranges::binary_search(route->replicas, context.options.node))
    return;
  const Result<AppliedState> applied = ReadAppliedState(*context.ports.store, group);
  if (!applied) return;
  const NodeId leader = replica.group->Leader();
  const auto watch = [&](const TransactionId& id) {
    if (id.node == leader || leftovers_.contains({group, id})) seen.emplace(group, id);
  };
  for (const SlotLock& lock : applied->shard.locks) watch(lock.holder);
  for (const TransactionId& id : applied->shard.decisions) watch(id);
}

ShardCalls::Done ShardUpkeep::BeginWork(GroupId group) {
  work_[group] = kNever;
  return [self = shared_from_this(), group](const Reply& reply) {
    self->work_[group] = self->calls_.Now() + kUpkeepInterval;
    if (!reply.IsError()) return;
    ServiceContext& context = self->calls_.context();
    context.LogOfShard(LogLevel::kWarn, group,
                       "a move of slots will be tried again: " + reply.text);
    context.Count("slot_move_retries_total", "Attempts at moves of slots that did not finish.");
  };
}

void ShardUpkeep::AskCoordinator(const TransactionId& id, UniqueFunction<void(bool)> done) {
  ServiceContext& context = calls_.context();
  const std::string name = OpenTransactions::NameOf(id);
  if (id.node == context.options.node) return done(context.transactions.Has(name));
  const ForwardRequest request{
      .group = id.home, .commands = {name}, .user = "", .kind = ForwardKind::kIsOpen};
  context.ports.transport->Call(
      id.node, CallKind::kForward, EncodeForwardRequest(request),
      calls_.Now() + kCoordinatorPatience,
      [calls = calls_, done = std::move(done)](const Result<std::string>& answer) mutable {
        const Result<ForwardReply> reply = DecodeForwardReply(answer.value_or(""));
        const bool is_open = reply && reply->status == ForwardReply::Status::kDone;
        calls.lane().Push([is_open, done = std::move(done)]() mutable { done(is_open); });
      });
}

void ShardUpkeep::Resolve(const Leftover& leftover, ShardCalls::Done done) {
  const GroupId group = leftover.first;
  const TransactionId id = leftover.second;
  calls_.context().Count("cross_shard_recoveries_total",
                         "Attempts to end a transaction across shards whose coordinator has gone.");
  const Result<Lookup> row =
      calls_.context().ports.store->Get(group, DecisionRowKey(id), ReadTier::kAnywhere);
  if (v1::Decision decision;
      row && decision.ParseFromString(row->value) && !decision.writes().empty()) {
    return DeliverDecision(calls_, id, decision, std::move(done));
  }
  v1::ShardStep abort = StepOf(id);
  abort.set_abort(true);
  calls_.Step(id.home, abort, false,
              [calls = calls_, group, id, done = std::move(done)](Reply reply) mutable {
                // A shard ends only when it has delivered all its decisions.
                const bool is_aborted =
                    IsAccepted(reply) || calls.table()->state().HasEnded(id.home);
                if (!is_aborted || group == id.home) return done(std::move(reply));
                v1::ShardStep unlock = StepOf(id);
                unlock.mutable_finish();
                calls.Step(group, unlock, false, std::move(done));
              });
}

}  // namespace seshat
