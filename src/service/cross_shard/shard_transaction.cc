#include "cross_shard/shard_transaction.h"

#include <array>
#include <iterator>
#include <utility>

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

void DeliverDecision(const ShardCalls& calls, const TransactionId& id, const v1::Decision& decision,
                     ShardCalls::Done done) {
  const Joined all([calls, id, done = std::move(done)](Reply reply) mutable {
    if (!reply.IsError()) {
      v1::ShardStep step = StepOf(id);
      step.set_forget(true);
      calls.Step(id.home, step, false, [](const Reply&) {});
    }
    done(std::move(reply));
  });
  for (const v1::ShardWrite& write : decision.writes()) {
    const GroupId group(write.shard());
    v1::ShardStep step = StepOf(id);
    *step.mutable_finish() = write;
    calls.Step(group, step, false, [calls, group, part = all.Part()](Reply reply) mutable {
      // A shard that has ended had finished before: locked slots do not move.
      part(calls.table()->state().HasEnded(group) ? Reply::Ok() : std::move(reply));
    });
  }
}

ShardTransaction::ShardTransaction(ShardCalls calls, GroupId home, bool needs_room)
    : calls_(std::move(calls)),
      id_(calls_.context().transactions.Begin(home)),
      needs_room_(needs_room) {}

ShardTransaction::~ShardTransaction() {
  calls_.context().transactions.End(id_);
}

void ShardTransaction::Lock(ShardScopes scopes, bool in_order, Done done) {
  waits_until_ = calls_.Now() + calls_.context().options.request_timeout;
  scopes_ = std::move(scopes);
  locks_everything_ = CoversAllSlots(scopes_);
  LockFrom(scopes_.begin(), in_order, std::move(done));
}

// The home has its lock before any other shard. So where it has neither lock nor decision, the
// transaction can never commit, and others may unlock.
void ShardTransaction::LockFrom(ShardScopes::const_iterator next, bool in_order, Done done) {
  if (next == scopes_.end()) return done(Reply::Ok());
  if (!in_order && next != scopes_.begin() && std::next(next) != scopes_.end()) {
    const Joined all(std::move(done));
    for (; next != scopes_.end(); ++next) SendLock(next->first, false, false, all.Part());
    return;
  }
  SendLock(
      next->first, false, true,
      [self = shared_from_this(), next, in_order, done = std::move(done)](Reply reply) mutable {
        if (reply.IsError()) return done(std::move(reply));
        self->LockFrom(std::next(next), in_order, std::move(done));
      });
}

void ShardTransaction::Extend(ShardScopes scopes, Done done) {
  if (scopes == scopes_) return done(Reply::Ok());
  const ShardScopes before = std::exchange(scopes_, std::move(scopes));
  locks_everything_ = CoversAllSlots(scopes_);
  const Joined all(std::move(done));
  for (const auto& [group, scope] : scopes_) {
    const bool extends = before.contains(group);
    if (extends && before.at(group) == scope && !locks_everything_) continue;
    SendLock(group, extends, false, all.Part());
  }
}

void ShardTransaction::SendLock(GroupId group, bool extends, bool may_wait, Done done) {
  SlotLock lock{.holder = id_, .scope = scopes_.at(group), .is_alone = scopes_.size() == 1};
  // Also slots that the shard is just handing over: their keys still count there.
  if (locks_everything_) lock.scope.slots = SlotSet::All();
  v1::ShardStep step = StepOf(id_);
  *(extends ? step.mutable_extend() : step.mutable_lock()) = ToProto(lock);
  locked_[group] = false;
  calls_.Step(
      group, step, needs_room_,
      [self = shared_from_this(), group, may_wait, done = std::move(done)](Reply reply) mutable {
        if (reply.IsError()) return done(AsNotApplied(std::move(reply)));
        if (reply.integer == 1) return done(Reply::Ok());
        if (reply.integer == 0 || !may_wait) return done(ReplyOf(TurnedAway::kLocked));
        self->AwaitLock(group, std::move(done));
      });
}

void ShardTransaction::AwaitLock(GroupId group, Done done) {
  SendFetch(group, {},
            [self = shared_from_this(), group, done = std::move(done)](Reply reply) mutable {
              const bool waits_on = WhyTurnedAway(reply) == TurnedAway::kNotYet &&
                                    self->calls_.Now() < self->waits_until_ &&
                                    !self->calls_.is_stopping();
              if (waits_on) return self->AwaitLock(group, std::move(done));
              done(reply.IsError() ? AsNotApplied(std::move(reply)) : Reply::Ok());
            });
}

void ShardTransaction::SendFetch(GroupId group, v1::FetchRequest request, Done done) {
  *request.mutable_id() = ToProto(id_);
  const std::string bytes = request.SerializeAsString();
  calls_.Read(group, 0, std::array{kFetch, std::string_view(bytes)}, std::move(done));
}

void ShardTransaction::Fetch(std::map<GroupId, v1::FetchRequest> requests, Done done) {
  fetched_.clear();
  const Joined all(std::move(done));
  Done sent = all.Part();
  for (auto& [group, is_fetched] : locked_) {
    v1::FetchRequest& request = requests[group];
    if (std::exchange(is_fetched, true) && request.ByteSizeLong() == 0) continue;
    SendFetch(group, std::move(request),
              [self = shared_from_this(), from = group, part = all.Part()](Reply reply) mutable {
                part(self->TakeFetched(from, std::move(reply)));
              });
  }
  sent(Reply::Ok());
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

void ShardTransaction::Commit(v1::Decision decision, Done done) {
  v1::Decision for_others;
  for (const v1::ShardWrite& write : decision.writes()) {
    if (GroupId(write.shard()) != id_.home) *for_others.add_writes() = write;
  }
  v1::ShardStep step = StepOf(id_);
  *step.mutable_decide() = std::move(decision);
  calls_.Step(
      id_.home, step, false,
      [self = shared_from_this(), for_others = std::move(for_others), done = std::move(done)](
          Reply reply) mutable { self->OnDecided(std::move(reply), for_others, std::move(done)); });
}

void ShardTransaction::OnDecided(Reply reply, const v1::Decision& for_others, Done done) {
  // It may be decided. The leaders find that out; nobody else may unlock any more.
  if (reply.IsError()) {
    locked_.clear();
    return done(std::move(reply));
  }
  locked_.erase(id_.home);
  const bool is_committed = reply == Reply::Integer(1);
  if (!is_committed || for_others.writes().empty()) {
    Abort();
    if (is_committed) return done(Reply::Ok());
    return done(IsAccepted(reply) ? std::move(reply) : ReplyOf(TurnedAway::kLocked));
  }
  locked_.clear();
  // A shard that cannot be reached keeps its lock until the home's leader has reached it.
  DeliverDecision(calls_, id_, for_others,
                  [self = shared_from_this(), done = std::move(done)](const Reply&) mutable {
                    done(Reply::Ok());
                  });
}

void ShardTransaction::Abort() {
  v1::ShardStep step = StepOf(id_);
  step.mutable_finish();
  for (const auto& [group, is_fetched] : std::exchange(locked_, {})) {
    calls_.Step(group, step, false, [](const Reply&) {});
  }
}

void HoldAllShards(const ShardCalls& calls,
                   UniqueFunction<void(Reply, std::shared_ptr<ShardTransaction>)> done) {
  const auto transaction = std::make_shared<ShardTransaction>(calls, kFirstDataGroup, false);
  auto end = [transaction, done = std::move(done)](const Reply& reply) mutable {
    if (reply.IsError()) transaction->Abort();
    done(reply, reply.IsError() ? nullptr : transaction);
  };
  transaction->Lock(calls.table()->Split({.slots = SlotSet::All(), .texts = true}), true,
                    [transaction, end = std::move(end)](const Reply& reply) mutable {
                      if (reply.IsError()) return end(reply);
                      transaction->Fetch({}, std::move(end));
                    });
}

}  // namespace seshat
