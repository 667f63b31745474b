#include "cross_shard/shard_transaction.h"

#include <array>
#include <utility>
#include <vector>

#include "seshat/replica/outcome_replies.h"

namespace seshat {
namespace {

bool CoversAllSlots(const ShardScopes& scopes) {
  std::size_t slots = 0;
  for (const auto& [group, scope] : scopes) slots += scope.slots.Count();
  return slots == kSlotCount;
}

}  // namespace

v1::ShardStep StepOf(const TransactionId& id) {
  v1::ShardStep step;
  *step.mutable_id() = ToProto(id);
  return step;
}

Future<Reply> DeliverDecision(ShardCalls calls, TransactionId id, const v1::Decision& decision) {
  std::map<GroupId, Future<Reply>> finishes;
  for (const v1::ShardWrite& write : decision.writes()) {
    v1::ShardStep finish = StepOf(id);
    *finish.mutable_finish() = write;
    finishes.emplace(GroupId(write.shard()), calls.Step(GroupId(write.shard()), finish));
  }
  Reply result = Reply::Ok();
  for (const auto& finish : finishes) {
    Reply reply = co_await finish.second;
    // A shard that has ended had finished before: locked slots do not move.
    if (reply.IsError() && !calls.table()->state().HasEnded(finish.first))
      result = std::move(reply);
  }
  if (result.IsError()) co_return result;
  v1::ShardStep forget = StepOf(id);
  forget.set_forget(true);
  calls.Step(id.home, forget);
  co_return result;
}

ShardTransaction::ShardTransaction(ShardCalls calls, GroupId home, bool needs_room)
    : calls_(std::move(calls)),
      id_(calls_.routing().transactions.Begin(home)),
      needs_room_(needs_room) {}

ShardTransaction::~ShardTransaction() {
  calls_.routing().transactions.End(id_);
}

// The home has its lock before any other shard. So where it has neither lock nor decision, the
// transaction can never commit, and others may unlock.
Future<Reply> ShardTransaction::Lock(ShardScopes scopes, bool in_order) {
  waits_until_ = calls_.Now() + calls_.env().options.request_timeout;
  scopes_ = std::move(scopes);
  locks_everything_ = CoversAllSlots(scopes_);
  std::vector<Future<Reply>> at_once;
  for (const auto& scope : scopes_) {
    const GroupId group = scope.first;
    if (in_order || scopes_.size() <= 2 || group == scopes_.begin()->first) {
      SESHAT_CO_TRY(co_await LockIn(group, /*extends=*/false, /*may_wait=*/true));
    } else {
      at_once.push_back(LockIn(group, /*extends=*/false, /*may_wait=*/false));
    }
  }
  co_return co_await AwaitAll(at_once);
}

Future<Reply> ShardTransaction::LockAll() {
  const ShardScopes all = calls_.table()->Split({.slots = SlotSet::All(), .texts = true});
  Reply reply = co_await Lock(all, /*in_order=*/true);
  if (!reply.IsError()) reply = co_await Fetch();
  if (reply.IsError()) Abort();
  co_return reply;
}

Future<Reply> ShardTransaction::Extend(ShardScopes scopes) {
  if (scopes == scopes_) co_return Reply::Ok();
  const ShardScopes before = std::exchange(scopes_, std::move(scopes));
  locks_everything_ = CoversAllSlots(scopes_);
  std::vector<Future<Reply>> locks;
  for (const auto& [group, scope] : scopes_) {
    const bool extends = before.contains(group);
    if (extends && before.at(group) == scope && !locks_everything_) continue;
    locks.push_back(LockIn(group, extends, /*may_wait=*/false));
  }
  co_return co_await AwaitAll(locks);
}

Future<Reply> ShardTransaction::LockIn(GroupId group, bool extends, bool may_wait) {
  SlotLock lock{.holder = id_, .scope = scopes_.at(group), .is_alone = scopes_.size() == 1};
  // Also slots that the shard is just handing over: their keys still count there.
  if (locks_everything_) lock.scope.slots = SlotSet::All();
  v1::ShardStep step = StepOf(id_);
  *(extends ? step.mutable_extend() : step.mutable_lock()) = ToProto(lock);
  locked_[group] = false;
  Reply reply = co_await calls_.Step(group, step, needs_room_);
  if (reply.IsError()) co_return AsNotApplied(std::move(reply));
  if (reply.integer == 1) co_return Reply::Ok();
  if (reply.integer == 0 || !may_wait) co_return ReplyOf(TurnedAway::kLocked);
  // It is queued. A fetch is answered when the lock holds.
  v1::FetchRequest nothing;
  do {
    reply = co_await SendFetch(group, nothing);
  } while (WhyTurnedAway(reply) == TurnedAway::kNotYet && calls_.Now() < waits_until_ &&
           !calls_.is_stopping());
  co_return reply.IsError() ? AsNotApplied(std::move(reply)) : Reply::Ok();
}

Future<Reply> ShardTransaction::SendFetch(GroupId group, v1::FetchRequest& request) {
  *request.mutable_id() = ToProto(id_);
  const std::string bytes = request.SerializeAsString();
  return calls_.Call(group, ForwardKind::kReads, std::array{kFetch, std::string_view(bytes)});
}

Future<Reply> ShardTransaction::Fetch(std::map<GroupId, v1::FetchRequest> requests) {
  fetched_.clear();
  std::map<GroupId, Future<Reply>> fetches;
  for (auto& [group, is_fetched] : locked_) {
    v1::FetchRequest& request = requests[group];
    if (std::exchange(is_fetched, true) && request.ByteSizeLong() == 0) continue;
    fetches.emplace(group, SendFetch(group, request));
  }
  Reply result = Reply::Ok();
  for (const auto& fetch : fetches) {
    Reply reply = co_await fetch.second;
    if (!result.IsError()) result = TakeFetched(fetch.first, std::move(reply));
  }
  co_return result;
}

Reply ShardTransaction::TakeFetched(GroupId group, Reply reply) {
  if (reply.IsError()) return AsNotApplied(std::move(reply));
  v1::FetchReply& fetched = fetched_[group];
  const std::optional<SlotSet> foreign =
      fetched.ParseFromString(reply.text) ? SlotSet::Decode(fetched.foreign_slots()) : std::nullopt;
  if (!foreign) return NotApplied("another node's answer does not decode");
  if (foreign->Overlaps(scopes_.at(group).slots)) return ReplyOf(TurnedAway::kElsewhere);
  return Reply::Ok();
}

Future<Reply> ShardTransaction::Commit(v1::Decision decision) {
  v1::Decision for_others;
  for (const v1::ShardWrite& write : decision.writes()) {
    if (GroupId(write.shard()) != id_.home) *for_others.add_writes() = write;
  }
  v1::ShardStep step = StepOf(id_);
  *step.mutable_decide() = std::move(decision);
  Reply reply = co_await calls_.Step(id_.home, step);
  // It may be decided. The leaders find that out; nobody else may unlock any more.
  if (reply.IsError()) {
    locked_.clear();
    co_return reply;
  }
  locked_.erase(id_.home);
  const bool is_committed = reply == Reply::Integer(1);
  if (!is_committed || for_others.writes().empty()) {
    Abort();
    if (is_committed) co_return Reply::Ok();
    co_return IsAccepted(reply) ? reply : ReplyOf(TurnedAway::kLocked);
  }
  locked_.clear();
  // A shard that cannot be reached keeps its lock until the home's leader has reached it.
  co_await DeliverDecision(calls_, id_, for_others);
  co_return Reply::Ok();
}

void ShardTransaction::Abort() {
  v1::ShardStep step = StepOf(id_);
  step.mutable_finish();
  for (const auto& [group, is_fetched] : std::exchange(locked_, {})) {
    calls_.Step(group, step);
  }
}

}  // namespace seshat
