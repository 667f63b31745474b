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

Future<Reply> DeliverDecision(ShardCalls calls, TransactionId id, v1::Decision decision) {
  std::map<GroupId, Future<Reply>> finishes;
  for (v1::ShardWrite& write : *decision.mutable_writes()) {
    const GroupId group(write.shard());
    v1::ShardStep finish = StepOf(id);
    *finish.mutable_finish() = std::move(write);
    finishes.emplace(group, calls.Step(group, finish));
  }
  Reply result = Reply::Ok();
  for (const auto& finish : finishes) {
    Reply reply = co_await finish.second;
    // A shard that has ended had finished before: locked slots do not move.
    if (reply.IsError() && !calls.table()->state().HasEnded(finish.first))
      result = std::move(reply);
  }
  co_return result;
}

void ForgetDecision(const ShardCalls& calls, const TransactionId& id) {
  v1::ShardStep forget = StepOf(id);
  forget.set_forget(true);
  calls.Step(id.home, forget);
}

Future<Reply> AwaitLocks(const ShardCalls& calls, GroupId group, const SlotSet& slots) {
  const std::string bytes = slots.Encode();
  return calls.Call(group, ForwardKind::kReads, std::array{kAwaitLocks, std::string_view(bytes)});
}

ShardTransaction::ShardTransaction(ShardCalls calls, GroupId home, bool needs_room,
                                   BatchTerms batch)
    : calls_(std::move(calls)),
      batch_(std::move(batch)),
      id_(calls_.routing().transactions.Begin(home, batch_.term)),
      needs_room_(needs_room) {}

ShardTransaction::~ShardTransaction() {
  calls_.routing().transactions.End(id_);
}

CallTimeout ShardTransaction::NewTimeout() const {
  return {calls_, batch_.timeout ? calls_.Now() + *batch_.timeout : kNever,
          NotApplied("a shard does not answer")};
}

Reply ShardTransaction::Fail(GroupId group, Reply error) {
  error = AsNotApplied(std::move(error));
  if (WhyTurnedAway(error) != TurnedAway::kLocked) failures_.try_emplace(group, error);
  return error;
}

// Without a term in its id, the home has its lock before any other shard. So where it has neither
// lock nor decision, the transaction can never commit, and others may unlock.
//
// Waiting in several shards cannot deadlock. From feature level 3 on, whoever does so holds the
// texts of shard 1 and so is alone. Below it, all wait in the order of the shards' ids.
Future<Reply> ShardTransaction::Lock(ShardScopes scopes, bool waits) {
  waits_until_ = calls_.Now() + calls_.env().options.request_timeout;
  scopes_ = std::move(scopes);
  locks_everything_ = CoversAllSlots(scopes_);
  const bool is_upgraded = calls_.env().IsUpgraded();
  if (is_upgraded && waits && scopes_.size() > 1) scopes_[kFirstDataGroup].texts = true;
  const bool in_order = !is_upgraded && (waits || scopes_.size() <= 2);
  std::vector<Future<Reply>> at_once;
  CallTimeout timeout = NewTimeout();
  for (const auto& scope : scopes_) {
    const GroupId group = scope.first;
    if (in_order || group == scopes_.begin()->first) {
      SESHAT_CO_TRY(co_await LockIn(group, /*extends=*/false, /*may_wait=*/true, timeout));
      timeout = NewTimeout();
    } else {
      at_once.push_back(LockIn(group, /*extends=*/false, waits, timeout));
    }
  }
  co_return co_await AwaitAll(at_once);
}

Future<Reply> ShardTransaction::LockAll() {
  const ShardScopes all = calls_.table()->Split({.slots = SlotSet::All(), .texts = true});
  Reply reply = co_await Lock(all, /*waits=*/true);
  if (!reply.IsError()) reply = co_await Fetch();
  if (reply.IsError()) Abort();
  co_return reply;
}

Future<Reply> ShardTransaction::Extend(ShardScopes scopes) {
  const ShardScopes before = scopes_;
  for (const auto& [group, scope] : scopes) scopes_[group].Add(scope);
  if (scopes_ == before) co_return Reply::Ok();
  locks_everything_ = CoversAllSlots(scopes_);
  std::vector<Future<Reply>> locks;
  const CallTimeout timeout = NewTimeout();
  for (const auto& [group, scope] : scopes_) {
    const bool extends = before.contains(group);
    if (extends && before.at(group) == scope && !locks_everything_) continue;
    locks.push_back(LockIn(group, extends, /*may_wait=*/false, timeout));
  }
  co_return co_await AwaitAll(locks);
}

Future<Reply> ShardTransaction::LockIn(GroupId group, bool extends, bool may_wait,
                                       CallTimeout timeout) {
  SlotLock lock{.holder = id_, .scope = scopes_.at(group), .is_alone = scopes_.size() == 1};
  // Also slots that the shard is just handing over: their keys still count there.
  if (locks_everything_) lock.scope.slots = SlotSet::All();
  v1::ShardStep step = StepOf(id_);
  *(extends ? step.mutable_extend() : step.mutable_lock()) = ToProto(lock);
  locked_[group] = false;
  Reply reply = co_await timeout.Watch(calls_.Step(group, step, NeedsRoom(group)));
  if (reply.IsError()) co_return Fail(group, std::move(reply));
  if (reply.integer == 1) co_return Reply::Ok();
  if (reply.integer == 0 || !may_wait) co_return ReplyOf(TurnedAway::kLocked);
  // It is queued. A fetch is answered when the lock holds.
  v1::FetchRequest nothing;
  do {
    reply = co_await timeout.Watch(SendFetch(group, nothing));
  } while (WhyTurnedAway(reply) == TurnedAway::kNotYet && calls_.Now() < waits_until_ &&
           !calls_.is_stopping());
  co_return reply.IsError() ? Fail(group, std::move(reply)) : Reply::Ok();
}

Future<Reply> ShardTransaction::SendFetch(GroupId group, v1::FetchRequest& request) {
  if (locked_.contains(group)) *request.mutable_id() = ToProto(id_);
  const std::string bytes = request.SerializeAsString();
  return calls_.Call(group, ForwardKind::kReads, std::array{kFetch, std::string_view(bytes)});
}

Future<Reply> ShardTransaction::Fetch(std::map<GroupId, v1::FetchRequest> requests) {
  fetched_.clear();
  for (auto& [group, is_fetched] : locked_) {
    if (!std::exchange(is_fetched, true)) requests.try_emplace(group);
  }
  if (requests.empty()) co_return Reply::Ok();
  const CallTimeout timeout = NewTimeout();
  std::map<GroupId, Future<Reply>> fetches;
  for (auto& [group, request] : requests) {
    fetches.emplace(group, timeout.Watch(SendFetch(group, request)));
  }
  Reply result = Reply::Ok();
  for (const auto& fetch : fetches) {
    Reply reply = TakeFetched(fetch.first, co_await fetch.second);
    if (!result.IsError()) result = std::move(reply);
  }
  co_return result;
}

Reply ShardTransaction::TakeFetched(GroupId group, Reply reply) {
  if (reply.IsError()) return Fail(group, std::move(reply));
  v1::FetchReply& fetched = fetched_[group];
  const std::optional<SlotSet> foreign =
      fetched.ParseFromString(reply.text) ? SlotSet::Decode(fetched.foreign_slots()) : std::nullopt;
  if (!foreign) return Fail(group, NotApplied("another node's answer does not decode"));
  const auto scope = scopes_.find(group);
  if (scope == scopes_.end() || !foreign->Overlaps(scope->second.slots)) return Reply::Ok();
  return Fail(group, ReplyOf(TurnedAway::kElsewhere));
}

Future<Reply> ShardTransaction::Stage(GroupId group, v1::StagedPages pages) {
  v1::ShardStep step = StepOf(id_);
  *step.mutable_stage() = std::move(pages);
  const CallTimeout timeout = NewTimeout();
  Reply reply = co_await timeout.Watch(calls_.Step(group, step, /*needs_room=*/true));
  co_return reply.IsError() ? Fail(group, std::move(reply)) : std::move(reply);
}

Future<Reply> ShardTransaction::Decide(v1::Decision decision) {
  v1::ShardStep step = StepOf(id_);
  *step.mutable_decide() = std::move(decision);
  Reply reply = co_await calls_.Step(id_.home, step);
  // It may be decided. The leaders find that out; nobody else may unlock any more.
  if (reply.IsError()) {
    locked_.clear();
    co_return reply;
  }
  if (reply != Reply::Integer(1)) {
    Abort();
    co_return ReplyOf(TurnedAway::kLocked);
  }
  locked_.erase(id_.home);
  for (v1::ShardWrite& write : *step.mutable_decide()->mutable_writes()) {
    if (GroupId(write.shard()) == id_.home) continue;
    locked_.erase(GroupId(write.shard()));
    *undelivered_.add_writes() = std::move(write);
  }
  for (const auto& [group, is_fetched] : std::exchange(locked_, {})) {
    undelivered_.add_writes()->set_shard(group.value());
  }
  co_return Reply::Ok();
}

Future<Reply> ShardTransaction::Deliver() {
  return DeliverDecision(calls_, id_, std::move(undelivered_));
}

Future<Reply> ShardTransaction::Commit(v1::Decision decision) {
  const bool has_writes = !decision.writes().empty();
  SESHAT_CO_TRY(co_await Decide(std::move(decision)));
  const Future<Reply> delivery = Deliver();
  if (!has_writes) co_return Reply::Ok();
  const Reply delivered = co_await delivery;
  if (!delivered.IsError()) ForgetDecision(calls_, id_);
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
