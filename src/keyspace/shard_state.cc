#include "seshat/keyspace/shard_state.h"

#include <algorithm>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {

SlotSet ShardState::ForeignOrLocked() const {
  SlotSet slots = foreign;
  for (const SlotLock& lock : locks) slots.Add(lock.scope.slots);
  return slots;
}

SlotSet ShardState::LockedByOthers(const TransactionId& holder) const {
  SlotSet slots;
  for (const SlotLock& lock : locks) {
    if (lock.holder != holder && Holds(lock.holder)) slots.Add(lock.scope.slots);
  }
  return slots;
}

std::optional<TurnedAway> ShardState::Check(const CommandScope& scope) const {
  if (foreign.Overlaps(scope.slots)) return TurnedAway::kElsewhere;
  std::optional<TurnedAway> why;
  for (const SlotLock& lock : locks) {
    if (!lock.scope.Overlaps(scope)) continue;
    if (!lock.is_alone) return TurnedAway::kLocked;
    why = TurnedAway::kLockedAlone;
  }
  return why;
}

const SlotLock* ShardState::LockOf(const TransactionId& holder) const {
  const auto lock = std::ranges::find(locks, holder, &SlotLock::holder);
  return lock == locks.end() ? nullptr : &*lock;
}

bool ShardState::Holds(const TransactionId& holder) const {
  const SlotLock* const lock = LockOf(holder);
  return lock != nullptr && std::none_of(locks.data(), lock, [&](const SlotLock& older) {
           return older.scope.Overlaps(lock->scope);
         });
}

std::string DecisionRowKey(const TransactionId& id) {
  std::string row_key(kDecisionRowPrefix);
  for (std::uint64_t part : {id.node.value(), id.session, id.number}) {
    AppendBigEndian64(row_key, part);
  }
  return row_key;
}

v1::TransactionId ToProto(const TransactionId& id) {
  v1::TransactionId message;
  message.set_node(id.node.value());
  message.set_session(id.session);
  message.set_number(id.number);
  message.set_home(id.home.value());
  message.set_term(id.term.value());
  return message;
}

TransactionId FromProto(const v1::TransactionId& id) {
  return {NodeId(id.node()), id.session(), id.number(), GroupId(id.home()), Term(id.term())};
}

v1::SlotLock ToProto(const SlotLock& lock) {
  v1::SlotLock message;
  *message.mutable_holder() = ToProto(lock.holder);
  message.set_slots(lock.scope.slots.Encode());
  message.set_texts(lock.scope.texts);
  message.set_alone(lock.is_alone);
  return message;
}

std::optional<SlotLock> FromProto(const v1::SlotLock& lock) {
  std::optional<SlotSet> slots = SlotSet::Decode(lock.slots());
  if (!slots) return std::nullopt;
  return SlotLock{.holder = FromProto(lock.holder()),
                  .scope = {.slots = *std::move(slots), .texts = lock.texts()},
                  .is_alone = lock.alone()};
}

}  // namespace seshat
