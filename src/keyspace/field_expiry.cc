#include "seshat/keyspace/field_expiry.h"

#include <algorithm>
#include <string>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

// The first byte of a key in the second tree. The numbers are on disk.
constexpr char kByTime = 1;   // time, field
constexpr char kByField = 2;  // hash, field: in the order of a large hash, so visits read few pages

constexpr std::size_t kTimeBytes = 8;
// What the removal of a field weighs beside its bytes. Part of the format.
constexpr std::size_t kRemovalBytes = 256;

std::string KeyByTime(UnixMillis time, std::string_view field) {
  std::string key(1, kByTime);
  AppendBigEndian64(key, static_cast<std::uint64_t>(time.value));
  return key.append(field);
}

std::string KeyByField(std::string_view field) {
  std::string key(1, kByField);
  AppendBigEndian32(key, Tree::HashOf(field));
  return key.append(field);
}

UnixMillis ReadTime(std::string_view bytes) {
  const UnixMillis time{
      bytes.size() < kTimeBytes ? 0 : static_cast<std::int64_t>(ReadBigEndian64(bytes))};
  if (time.value <= 0) ThrowCorruption("the TTL of a hash field does not decode");
  return time;
}

// 0: the place is past the elements that are ordered by time.
UnixMillis TimeAt(const Place& place) {
  if (!place.found() || !place.key().starts_with(kByTime)) return {};
  return ReadTime(place.key().substr(1));
}

bool IsUpTo(const Place& place, UnixMillis time) {
  const UnixMillis found = TimeAt(place);
  return found.value != 0 && found <= time;
}

Place SeekAfter(Tree& times, UnixMillis time) {
  return times.Seek(PrefixEnd(KeyByTime(time, {})));
}

}  // namespace

Row& FieldExpiry::SecondRoot() const {
  return rows_.Find(ValueRowKey(RowKind::kMembers, DatabaseOf(hash_.key), UserKeyOf(hash_.key)));
}

Tree FieldExpiry::Times() const {
  Row& root = SecondRoot();
  if (!root.exists()) ThrowCorruption("a hash has no row for the TTLs of its fields");
  return {rows_, DatabaseOf(root.key), root};
}

Tree FieldExpiry::Fields() const {
  return {rows_, DatabaseOf(hash_.key), hash_};
}

UnixMillis FieldExpiry::Of(std::string_view field) const {
  if (!ReadHead(hash_.bytes).has_members) return {};
  const Place place = Times().Find(KeyByField(field));
  return place.found() ? ReadTime(place.value()) : UnixMillis();
}

std::uint64_t FieldExpiry::CountUpTo(UnixMillis time) const {
  if (!ReadHead(hash_.bytes).has_members) return 0;
  Tree times = Times();
  return times.Rank(SeekAfter(times, time));
}

UnixMillis FieldExpiry::FirstAfter(UnixMillis time) const {
  Tree times = Times();
  return TimeAt(SeekAfter(times, time));
}

bool FieldExpiry::AreAllDue(UnixMillis now) const {
  return CountUpTo(std::max(now, ReadHead(hash_.bytes).fields_expired_at)) >= Fields().Count();
}

void FieldExpiry::Set(std::string_view field, UnixMillis expires_at) {
  const UnixMillis old = Of(field);
  if (old == expires_at) return;
  const ValueHead head = ReadHead(hash_.bytes);
  if (!head.has_members) {
    Row& root = SecondRoot();
    WriteHead(rows_.Edit(root), {.type = head.type, .revision = head.revision});
    Tree::AddRoot(rows_, root, Order::kBytes);
  }
  Tree times = Times();
  if (old.value != 0) times.Erase(KeyByTime(old, field));
  if (expires_at.value == 0) {
    times.Erase(KeyByField(field));
  } else {
    const std::string key = KeyByTime(expires_at, field);
    times.Set(key, {});
    times.Set(KeyByField(field), std::string_view(key).substr(1, kTimeBytes));
  }
  UpdateHead(head.fields_expired_at);
}

void FieldExpiry::Expire(UnixMillis now, std::size_t bytes_max) {
  // A key may come from a shard whose clock is ahead.
  const UnixMillis expired_at = std::max(now, ReadHead(hash_.bytes).fields_expired_at);
  Tree times = Times();
  Tree fields = Fields();
  for (std::size_t bytes = 0; bytes < bytes_max;) {
    Place first = times.At(0);
    if (!IsUpTo(first, expired_at)) break;
    const std::string field(first.key().substr(1 + kTimeBytes));
    times.Erase(std::move(first));
    times.Erase(KeyByField(field));
    Place stored = fields.Find(field);
    if (!stored.found()) ThrowCorruption("a hash has a TTL for a field that it lacks");
    bytes += kRemovalBytes + field.size() + stored.value().size();
    fields.Erase(std::move(stored));
  }
  UpdateHead(expired_at);
}

void FieldExpiry::UpdateHead(UnixMillis expired_at) {
  ValueHead head = ReadHead(hash_.bytes);
  Tree times = Times();
  head.has_members = times.Count() > 0;
  const UnixMillis first = TimeAt(times.At(0));
  const bool has_expired = head.has_members && first <= expired_at;
  head.fields_expired_at = has_expired ? expired_at : UnixMillis();
  head.fields_expire_at = has_expired ? FirstAfter(expired_at) : first;
  WriteHead(rows_.Edit(hash_), head);
  if (!head.has_members) rows_.Edit(SecondRoot()).clear();  // an empty tree has no pages
}

}  // namespace seshat
