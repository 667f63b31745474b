#include "seshat/keyspace/field_expiry.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

// The first byte of a key in the second tree. The numbers are on disk. With the hash, fields are in
// the order of a large hash, so neighbors here are neighbors there.
constexpr char kByTime = 1;   // time, hash, field
constexpr char kByField = 2;  // hash, field

constexpr std::size_t kTimeBytes = 8;
constexpr std::size_t kHashBytes = 4;
// What the removal of a field weighs beside its bytes. Part of the format.
constexpr std::size_t kRemovalBytes = 256;

std::string PrefixOfTime(UnixMillis time) {
  std::string prefix(1, kByTime);
  AppendBigEndian64(prefix, static_cast<std::uint64_t>(time.value));
  return prefix;
}

std::string KeyByTime(UnixMillis time, std::string_view field) {
  std::string key = PrefixOfTime(time);
  AppendBigEndian32(key, Tree::HashOf(field));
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
  return times.Seek(PrefixEnd(PrefixOfTime(time)));
}

// Pre: the place is among the elements that are ordered by time.
std::string_view FieldAt(const Place& place) {
  constexpr std::size_t kPrefixBytes = 1 + kTimeBytes + kHashBytes;
  if (place.key().size() < kPrefixBytes) ThrowCorruption("the TTL of a hash field does not decode");
  return place.key().substr(kPrefixBytes);
}

// A rank in a large hash, and how many fields before it have no TTL.
struct LastingBound {
  std::uint64_t rank = 0;
  std::uint64_t lasting = 0;
};

// Adds the ranks of the fields without a TTL between two bounds. Both trees count their elements
// and have the fields in the same order, so bisection passes over the ranges that have none.
void AddLastingRanks(Tree& fields, Tree& times, LastingBound begin, LastingBound end,
                     std::vector<std::uint64_t>& ranks) {
  if (end.lasting == begin.lasting) return;
  if (end.rank - begin.rank <= 1) return ranks.push_back(begin.rank);
  const std::uint64_t rank = begin.rank + (end.rank - begin.rank) / 2;
  const std::string key = KeyByField(fields.At(rank).key());
  const std::uint64_t with_ttl = times.Rank(times.Seek(key)) - times.Count() / 2;
  const LastingBound middle{.rank = rank, .lasting = rank - with_ttl};
  AddLastingRanks(fields, times, begin, middle, ranks);
  AddLastingRanks(fields, times, middle, end, ranks);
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

std::vector<std::uint64_t> FieldExpiry::RanksOfLiveFields(UnixMillis expired_up_to) const {
  constexpr std::uint64_t kLookupsPerBisection = 32;
  Tree fields = Fields();
  Tree times = Times();
  const std::uint64_t stored = fields.Count();
  const std::uint64_t live = stored - CountUpTo(expired_up_to);
  std::vector<std::uint64_t> ranks;
  if (fields.order() != Order::kHashed || live > stored / kLookupsPerBisection) {
    std::uint64_t rank = 0;
    for (Place place = fields.At(0); place.found(); fields.Next(place), ++rank) {
      const UnixMillis expires_at = Of(place.key());
      if (expires_at.value == 0 || expires_at > expired_up_to) ranks.push_back(rank);
    }
    return ranks;
  }
  AddLastingRanks(fields, times, {}, {.rank = stored, .lasting = stored - times.Count() / 2},
                  ranks);
  for (Place place = SeekAfter(times, expired_up_to); TimeAt(place).value != 0; times.Next(place)) {
    ranks.push_back(fields.Rank(fields.Find(FieldAt(place))));
  }
  std::ranges::sort(ranks);
  return ranks;
}

std::uint64_t FieldExpiry::CountDue(UnixMillis now) const {
  const UnixMillis expired_at = ReadHead(hash_.bytes).fields_expired_at;
  return now > expired_at ? CountUpTo(now) - CountUpTo(expired_at) : 0;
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
    const std::string field(FieldAt(first));
    times.Erase(std::move(first));
    times.Erase(KeyByField(field));
    Place stored = fields.Find(field);
    if (!stored.found()) ThrowCorruption("a hash has a TTL for a field that it lacks");
    bytes += kRemovalBytes + field.size() + stored.value().size();
    fields.Erase(std::move(stored));
  }
  UpdateHead(expired_at);
}

std::size_t FieldExpiry::Shift(std::uint64_t n, std::int64_t ms) {
  Tree times = Times();
  Place place = times.At(times.Count() / 2 + n);
  if (!place.found()) return 0;
  if (place.key().size() <= kHashBytes) ThrowCorruption("the TTL of a hash field does not decode");
  const std::string field(place.key().substr(1 + kHashBytes));
  const UnixMillis old = ReadTime(place.value());
  const std::string key = KeyByTime(ShiftTime(old, ms), field);
  times.Assign(std::move(place), std::string_view(key).substr(1, kTimeBytes));
  times.Erase(KeyByTime(old, field));
  times.Set(key, {});
  return key.size();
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
