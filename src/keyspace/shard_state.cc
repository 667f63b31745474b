#include "seshat/keyspace/shard_state.h"

#include <algorithm>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

std::string RowKeyOf(std::string_view prefix, const TransactionId& id) {
  std::string row_key(prefix);
  for (std::uint64_t part : {id.node.value(), id.session, id.number}) {
    AppendBigEndian64(row_key, part);
  }
  return row_key;
}

}  // namespace

KeyMark MarkOf(std::string_view key) {
  return MarkOfRow(RowKeyBuffer().OfRoot(RowKind::kValue, 0, key));
}

KeyMark MarkOfRow(std::string_view row_key) {
  const auto hash = static_cast<KeyMark>(ReadBigEndian64(row_key) % (1U << kMarkHashBits));
  return KeyMark{SlotOfRow(row_key).value()} << kMarkHashBits | hash;
}

bool ParkedPart::Has(KeyMark key) const {
  return std::ranges::binary_search(keys, key);
}

bool ParkedPart::Overlaps(const SlotSet& slots) const {
  return std::ranges::any_of(slots, [&](const SlotRange& range) {
    const auto key = std::ranges::lower_bound(keys, range.first, {}, SlotOfMark);
    return key != keys.end() && SlotOfMark(*key) <= range.last;
  });
}

bool ShardState::IsParked(KeyMark key) const {
  return std::ranges::any_of(parts, [&](const ParkedPart& part) { return part.Has(key); });
}

bool ShardState::HasParkedKeysIn(const SlotSet& slots) const {
  return std::ranges::any_of(parts, [&](const ParkedPart& part) { return part.Overlaps(slots); });
}

const ParkedPart* ShardState::PartOf(const TransactionId& bundle) const {
  const auto part = std::ranges::find(parts, bundle, &ParkedPart::bundle);
  return part == parts.end() ? nullptr : &*part;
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
  if (lock == nullptr || (!lock->overtakes && HasParkedKeysIn(lock->scope.slots))) return false;
  return std::none_of(locks.data(), lock,
                      [&](const SlotLock& older) { return older.scope.Overlaps(lock->scope); });
}

std::string DecisionRowKey(const TransactionId& id) {
  return RowKeyOf(kDecisionRowPrefix, id);
}

std::string PartRowKey(const TransactionId& bundle) {
  return RowKeyOf(kPartRowPrefix, bundle);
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
  message.set_overtakes(lock.overtakes);
  return message;
}

std::optional<SlotLock> FromProto(const v1::SlotLock& lock) {
  std::optional<SlotSet> slots = SlotSet::Decode(lock.slots());
  if (!slots) return std::nullopt;
  return SlotLock{.holder = FromProto(lock.holder()),
                  .scope = {.slots = *std::move(slots), .texts = lock.texts()},
                  .is_alone = lock.alone(),
                  .overtakes = lock.overtakes()};
}

v1::BundleOrder ToProto(const BundleOrder& order) {
  v1::BundleOrder message;
  *message.mutable_bundle() = ToProto(order.bundle);
  for (const GroupId shard : order.shards) message.add_shards(shard.value());
  message.mutable_left_out()->Add(order.left_out.begin(), order.left_out.end());
  message.set_time_ms(order.time.value);
  return message;
}

BundleOrder FromProto(const v1::BundleOrder& order) {
  return {.bundle = FromProto(order.bundle()),
          .shards = std::vector<GroupId>(order.shards().begin(), order.shards().end()),
          .left_out = {order.left_out().begin(), order.left_out().end()},
          .time = {order.time_ms()}};
}

}  // namespace seshat
