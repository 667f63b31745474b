#include "seshat/keyspace/shard_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "seshat/base/big_endian.h"
#include "seshat/base/integer_text.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

// In the order of TurnedAway. They are in kept replies, so they must not change. A client gets one
// when its request has run out of time.
constexpr std::array<std::string_view, 7> kTurnedAwayTexts = {
    "TRYAGAIN a slot is moving to another shard; not applied",
    "TRYAGAIN a slot is locked by a transaction across shards; not applied",
    "TRYAGAIN a slot is locked; not applied",
    "TRYAGAIN an earlier command had to wait for its slot; not applied",
    "TRYAGAIN a slot is still locked; not applied",
    "TRYAGAIN a read is too large to run among the writes of its pipeline; not applied",
    "TRYAGAIN no room for the reply; not applied",
};
constexpr std::string_view kBeforeNeededRoom = "TRYAGAIN no room for a reply of ";
constexpr std::string_view kAfterNeededRoom = " bytes; not applied";

}  // namespace

Reply ReplyOf(TurnedAway why) {
  return Reply::Error(std::string(kTurnedAwayTexts.at(static_cast<std::size_t>(why))));
}

std::optional<TurnedAway> WhyTurnedAway(std::string_view error) {
  const auto* const found = std::ranges::find(kTurnedAwayTexts, error);
  if (found != kTurnedAwayTexts.end()) {
    return static_cast<TurnedAway>(found - kTurnedAwayTexts.begin());
  }
  return RoomNeededBy(error) > 0 ? std::optional(TurnedAway::kNoRoom) : std::nullopt;
}

Reply NoRoomFor(std::size_t reply_bytes) {
  return Reply::Error(fmt::format("{}{}{}", kBeforeNeededRoom, reply_bytes, kAfterNeededRoom));
}

std::size_t RoomNeededBy(std::string_view error) {
  if (!error.starts_with(kBeforeNeededRoom)) return 0;
  error.remove_prefix(kBeforeNeededRoom.size());
  if (!error.ends_with(kAfterNeededRoom)) return 0;
  error.remove_suffix(kAfterNeededRoom.size());
  return static_cast<std::size_t>(std::max<std::int64_t>(ParseInteger(error).value_or(0), 0));
}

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
