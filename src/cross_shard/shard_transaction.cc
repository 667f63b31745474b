#include "seshat/cross_shard/shard_transaction.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

// The size of the reply to a fetch, in units of ServiceOptions::move_chunk_bytes.
constexpr std::size_t kFetchedChunksMax = 4;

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

void AddOrders(v1::ShardStep& step, std::span<const BundleOrder> orders, GroupId shard) {
  for (const BundleOrder& order : orders) {
    if (!std::ranges::binary_search(order.shards, shard)) continue;
    v1::BundleOrder& added = *step.add_orders() = ToProto(order);
    added.clear_shards();
  }
}

Future<CallStatus> DeliverDecision(ShardCalls calls, TransactionId id, v1::Decision decision) {
  std::map<GroupId, Future<CallResult<Reply>>> finishes;
  for (v1::ShardWrite& write : *decision.mutable_writes()) {
    const GroupId group(write.shard());
    v1::ShardStep finish = StepOf(id);
    *finish.mutable_finish() = std::move(write);
    finishes.emplace(group, calls.Step(group, finish));
  }
  CallStatus result;
  for (const auto& finish : finishes) {
    CallResult<Reply> reply = co_await finish.second;
    // A shard that has ended had finished before: locked slots do not move.
    if (!reply && !calls.table()->state().HasEnded(finish.first))
      result = std::unexpected(std::move(reply).error());
  }
  co_return result;
}

Future<CallResult<Reply>> ForgetDecision(const ShardCalls& calls, const TransactionId& id) {
  v1::ShardStep forget = StepOf(id);
  forget.set_forget(true);
  return calls.Step(id.home, forget);
}

Future<CallStatus> AwaitLocks(const ShardCalls& calls, GroupId group, const SlotSet& slots) {
  const std::string bytes = slots.Encode();
  const std::array<std::string_view, 2> arguments = {kAwaitLocks, bytes};
  const Future<CallResult<Reply>> unlocked = calls.Request(group, ForwardKind::kReads, arguments);
  SESHAT_CO_TRY_RESULT(co_await unlocked);
  co_return CallStatus();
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
  return {calls_, batch_.timeout ? calls_.Now() + *batch_.timeout : kNever};
}

std::unexpected<CallFailure> ShardTransaction::Fail(GroupId group, CallFailure failure) {
  using Kind = CallFailure::Kind;
  // Without a decision the transaction is not applied, whatever becomes of this step.
  if (failure.kind == Kind::kOutcomeUnknown) failure.kind = Kind::kUnavailable;
  failure.reply = AsNotApplied(std::move(failure.reply));
  if (failure.kind != Kind::kLockLost) failures_.try_emplace(group, failure);
  return std::unexpected(std::move(failure));
}

// Without a term in its id, the home has its lock before any other shard. So where it has neither
// lock nor decision, the transaction can never commit, and others may unlock.
//
// Waiting in several shards cannot deadlock: whoever does so holds the texts of shard 1, and so is
// alone.
Future<CallStatus> ShardTransaction::Lock(ShardScopes scopes, bool waits) {
  waits_until_ = calls_.Now() + calls_.env().options.request_timeout;
  scopes_ = std::move(scopes);
  locks_everything_ = CoversAllSlots(scopes_);
  if (waits && scopes_.size() > 1) scopes_[kFirstDataGroup].texts = true;
  std::vector<Future<CallStatus>> at_once;
  CallTimeout timeout = NewTimeout();
  for (const auto& scope : scopes_) {
    const GroupId group = scope.first;
    if (group == scopes_.begin()->first) {
      SESHAT_CO_TRY_RESULT(co_await LockIn(group, /*extends=*/false, /*may_wait=*/true, timeout));
      timeout = NewTimeout();
    } else {
      at_once.push_back(LockIn(group, /*extends=*/false, waits, timeout));
    }
  }
  co_return co_await AwaitAll(at_once);
}

Future<CallStatus> ShardTransaction::LockAll() {
  const ShardScopes all = calls_.table()->Split({.slots = SlotSet::All(), .texts = true});
  // A step without effect first, so that no shard is locked while another is busy with a script.
  v1::ShardStep nothing = StepOf(id_);
  nothing.set_forget(true);
  std::map<GroupId, Future<CallResult<Reply>>> probes;
  for (const auto& [group, scope] : all) probes.emplace(group, calls_.Step(group, nothing));
  for (const auto& probe : probes) {
    const CallResult<Reply> reply = co_await probe.second;
    if (!reply) co_return Fail(probe.first, reply.error());
  }
  CallStatus locked = co_await Lock(all, /*waits=*/true);
  if (locked) locked = co_await Fetch();
  if (!locked) Abort();
  co_return locked;
}

Future<CallStatus> ShardTransaction::Extend(ShardScopes scopes) {
  const ShardScopes before = scopes_;
  for (const auto& [group, scope] : scopes) scopes_[group].Add(scope);
  if (scopes_ == before) co_return CallStatus();
  locks_everything_ = CoversAllSlots(scopes_);
  std::vector<Future<CallStatus>> locks;
  const CallTimeout timeout = NewTimeout();
  for (const auto& [group, scope] : scopes_) {
    const bool extends = before.contains(group);
    if (extends && before.at(group) == scope && !locks_everything_) continue;
    locks.push_back(LockIn(group, extends, /*may_wait=*/false, timeout));
  }
  co_return co_await AwaitAll(locks);
}

Future<CallStatus> ShardTransaction::LockIn(GroupId group, bool extends, bool may_wait,
                                            CallTimeout timeout) {
  SlotLock lock{.holder = id_, .scope = scopes_.at(group), .is_alone = scopes_.size() == 1};
  // Also slots that the shard is just handing over: their keys still count there.
  if (locks_everything_) lock.scope.slots = SlotSet::All();
  // Commands on all keys may flush, swap or hold the databases that parts were checked against.
  lock.overtakes = orders_ && !locks_everything_;
  v1::ShardStep step = StepOf(id_);
  if (lock.overtakes && !extends) AddOrders(step, orders_->open, group);
  *(extends ? step.mutable_extend() : step.mutable_lock()) = ToProto(lock);
  locked_[group] = false;
  CallResult<Reply> reply = co_await timeout.Watch(calls_.Step(group, step, NeedsRoom(group)));
  if (!reply) co_return Fail(group, std::move(reply).error());
  if (reply->integer == 1) co_return CallStatus();
  if (reply->integer == 0 || !may_wait) co_return CallTurnedAway(TurnedAway::kLocked);
  // It is queued. A fetch is answered when the lock holds.
  const GroupId first = scopes_.begin()->first;
  for (v1::FetchRequest nothing;;) {
    reply = co_await timeout.Watch(SendFetch(group, nothing));
    if (reply) co_return CallStatus();
    if (reply.error().kind != CallFailure::Kind::kStillWaiting || calls_.Now() >= waits_until_ ||
        calls_.is_stopping()) {
      co_return Fail(group, std::move(reply).error());
    }
    // After an abort in the first shard it is no longer alone, and may be in a deadlock.
    if (group != first) reply = co_await timeout.Watch(SendFetch(first, nothing));
    if (!reply && reply.error().kind == CallFailure::Kind::kLockLost) {
      co_return Fail(first, std::move(reply).error());
    }
  }
}

Future<CallResult<Reply>> ShardTransaction::SendFetch(GroupId group, v1::FetchRequest& request) {
  if (locked_.contains(group)) *request.mutable_id() = ToProto(id_);
  if (!request.roots().empty()) {
    request.set_bytes_max(
        static_cast<std::uint32_t>(kFetchedChunksMax * calls_.env().options.move_chunk_bytes));
  }
  const std::string bytes = request.SerializeAsString();
  return calls_.Request(group, ForwardKind::kReads, std::array{kFetch, std::string_view(bytes)});
}

Future<CallStatus> ShardTransaction::Fetch(std::map<GroupId, v1::FetchRequest> requests) {
  fetched_.clear();
  for (auto& [group, is_fetched] : locked_) {
    if (!std::exchange(is_fetched, true)) requests.try_emplace(group);
  }
  if (requests.empty()) co_return CallStatus();
  const CallTimeout timeout = NewTimeout();
  std::map<GroupId, Future<CallResult<Reply>>> fetches;
  for (auto& [group, request] : requests) {
    fetches.emplace(group, timeout.Watch(SendFetch(group, request)));
  }
  CallStatus result;
  for (const auto& fetch : fetches) {
    CallResult<Reply> reply = co_await fetch.second;
    CallStatus taken = TakeFetched(fetch.first, std::move(reply));
    if (result) result = std::move(taken);
  }
  co_return result;
}

CallStatus ShardTransaction::TakeFetched(GroupId group, CallResult<Reply> reply) {
  if (!reply) return Fail(group, std::move(reply).error());
  v1::FetchReply& fetched = fetched_[group];
  const std::optional<SlotSet> foreign = fetched.ParseFromString(reply->text)
                                             ? SlotSet::Decode(fetched.foreign_slots())
                                             : std::nullopt;
  if (!foreign)
    return Fail(group, CallUnavailable("another node's answer does not decode").error());
  for (const v1::TransactionId& bundle : fetched.overtaken()) overtaken_.insert(FromProto(bundle));
  const auto scope = scopes_.find(group);
  if (scope == scopes_.end() || !foreign->Overlaps(scope->second.slots)) return {};
  return Fail(group, CallTurnedAway(TurnedAway::kElsewhere).error());
}

Future<CallResult<std::uint64_t>> ShardTransaction::Stage(GroupId group, v1::StagedPages pages) {
  v1::ShardStep step = StepOf(id_);
  *step.mutable_stage() = std::move(pages);
  const CallTimeout timeout = NewTimeout();
  CallResult<Reply> reply = co_await timeout.Watch(calls_.Step(group, step, /*needs_room=*/true));
  if (!reply) {
    // The shard has accepted the lock, so only the command that copies a large value must fail.
    if (reply.error().kind == CallFailure::Kind::kDiskFull)
      reply.error().kind = CallFailure::Kind::kPermanent;
    co_return Fail(group, std::move(reply).error());
  }
  if (!IsAccepted(*reply)) co_return CallTurnedAway(TurnedAway::kLocked);  // it was aborted
  co_return static_cast<std::uint64_t>(reply->integer);
}

Future<CallStatus> ShardTransaction::Decide(v1::Decision decision) {
  v1::ShardStep step = StepOf(id_);
  if (orders_) decision.set_order_count(orders_->count);
  if (decision.writes().empty()) overtaken_.clear();
  for (const TransactionId& bundle : overtaken_) *decision.add_struck() = ToProto(bundle);
  *step.mutable_decide() = std::move(decision);
  CallResult<Reply> reply = co_await calls_.Step(id_.home, step);
  // It may be decided. The leaders find that out; nobody else may unlock any more.
  if (!reply) {
    locked_.clear();
    co_return std::unexpected(std::move(reply).error());
  }
  if (*reply != Reply::Integer(1)) {
    Abort();
    co_return CallTurnedAway(TurnedAway::kLocked);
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
  co_return CallStatus();
}

Future<CallStatus> ShardTransaction::Deliver() {
  return DeliverDecision(calls_, id_, std::move(undelivered_));
}

Future<CallStatus> ShardTransaction::Commit(v1::Decision decision) {
  const bool has_writes = !decision.writes().empty();
  SESHAT_CO_TRY_RESULT(co_await Decide(std::move(decision)));
  const Future<CallStatus> delivery = Deliver();
  if (!has_writes) co_return CallStatus();
  const CallStatus delivered = co_await delivery;
  if (delivered) ForgetDecision(calls_, id_);
  co_return CallStatus();
}

void ShardTransaction::Abort() {
  v1::ShardStep step = StepOf(id_);
  step.mutable_finish();
  for (const auto& [group, is_fetched] : std::exchange(locked_, {})) {
    calls_.Step(group, step);
  }
}

}  // namespace seshat
