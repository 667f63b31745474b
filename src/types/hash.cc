#include "seshat/types/hash.h"

#include <algorithm>
#include <utility>

#include "seshat/base/integer_text.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/field_expiry.h"

namespace seshat {
namespace {

// Redis's limits for its compact encodings, which OBJECT ENCODING shows.
constexpr std::uint64_t kSmallHashCountMax = 512;
constexpr std::size_t kSmallBytesMax = 64;

bool FitsSmall(ValueType type, std::string_view field, std::string_view value) {
  if (type == ValueType::kSet) return ParseInteger(field).has_value();
  return field.size() <= kSmallBytesMax && value.size() <= kSmallBytesMax;
}

void CheckLevelOfTtls(const Transaction& txn) {
  if (!txn.IsRedis74()) ThrowError("ERR the TTLs of hash fields need feature level 3");
}

}  // namespace

Hash::Hash(Transaction& txn, std::string_view key, ValueType type)
    : txn_(txn),
      key_(key),
      type_(type),
      row_(type == ValueType::kHash ? txn.FindHash(key) : txn.Find(key, type)) {}

// --- Expired fields. Only a read meets due ones: a write has expired them when it found the key.

UnixMillis Hash::ExpiredUpTo() const {
  if (row_ == nullptr) return {};
  const ValueHead head = ReadHead(row_->bytes);
  return head.HasDueFields(txn_.expiry_time()) ? txn_.expiry_time() : head.fields_expired_at;
}

bool Hash::IsExpired(std::string_view field) const {
  const UnixMillis expired_up_to = ExpiredUpTo();
  if (expired_up_to.value == 0) return false;
  const UnixMillis expires_at = FieldExpiry(txn_.rows(), *row_).Of(field);
  if (expires_at.value == 0 || expires_at > expired_up_to) return false;
  if (expires_at > ReadHead(row_->bytes).fields_expired_at) txn_.NoteDue(*row_);
  return true;
}

bool Hash::HasPassed(UnixMillis expires_at) const {
  return expires_at <= std::max(txn_.expiry_time(), ExpiredUpTo());
}

// --- Reading.

std::uint64_t Hash::Count() const {
  if (row_ == nullptr) return 0;
  const UnixMillis expired_up_to = ExpiredUpTo();
  if (expired_up_to.value == 0) return tree().Count();
  if (ReadHead(row_->bytes).HasDueFields(txn_.expiry_time())) txn_.NoteDue(*row_);
  return tree().Count() - FieldExpiry(txn_.rows(), *row_).CountUpTo(expired_up_to);
}

std::optional<std::string_view> Hash::Get(std::string_view field) const {
  if (row_ == nullptr || IsExpired(field)) return std::nullopt;
  const Place place = tree().Find(field);
  if (!place.found()) return std::nullopt;
  return place.value();
}

UnixMillis Hash::NextExpiry() const {
  if (row_ == nullptr) return {};
  const ValueHead head = ReadHead(row_->bytes);
  if (!head.HasDueFields(txn_.expiry_time())) return head.fields_expire_at;
  txn_.NoteDue(*row_);
  return FieldExpiry(txn_.rows(), *row_).FirstAfter(txn_.expiry_time());
}

UnixMillis Hash::ExpiryOf(std::string_view field) const {
  if (row_ == nullptr || IsExpired(field)) return {};
  return FieldExpiry(txn_.rows(), *row_).Of(field);
}

void Hash::Visit(std::uint64_t begin, std::uint64_t end, const Visitor& visit) const {
  if (begin >= end) return;
  if (ExpiredUpTo().value != 0) return VisitAmongExpired(begin, end, visit);
  Tree fields = tree();
  for (Place place = fields.At(begin);; fields.Next(place)) {
    const auto [field, value] = place.element();
    visit(field, value);
    if (++begin == end) return;
  }
}

// The tree's ranks count expired fields too.
void Hash::VisitAmongExpired(std::uint64_t begin, std::uint64_t end, const Visitor& visit) const {
  Tree fields = tree();
  if (live_ranks_.empty()) {
    txn_.Hold(Count() * sizeof(std::uint64_t));
    live_ranks_ = FieldExpiry(txn_.rows(), *row_).RanksOfLiveFields(ExpiredUpTo());
  }
  if (end > live_ranks_.size()) ThrowCorruption("a hash has fewer fields than it counts");
  for (; begin < end; ++begin) {
    const Place place = fields.At(live_ranks_[begin]);
    visit(place.key(), place.value());
  }
}

void Hash::VisitWithExpiries(const ExpiryVisitor& visit) const {
  Visit(0, Count(), [&](std::string_view field, std::string_view value) {
    visit(field, value, FieldExpiry(txn_.rows(), *row_).Of(field));
  });
}

std::uint64_t Hash::Scan(std::uint64_t cursor, std::uint64_t count, const Visitor& visit) const {
  if (is_large()) {
    Tree fields = tree();
    return ScanTree(fields, cursor, count, [&](const Place& place) {
      if (!IsExpired(place.key())) visit(place.key(), place.value());
    });
  }
  Visit(0, Count(), visit);
  return 0;
}

// --- Writing.

bool Hash::Set(std::string_view field, std::string_view value, UnixMillis expires_at) {
  if (expires_at.value != 0) {
    CheckLevelOfTtls(txn_);
    if (HasPassed(expires_at)) return !Erase(field);
  }
  if (row_ == nullptr) {
    row_ = &txn_.Create(key_, type_);
    Tree::AddRoot(txn_.rows(), *row_, Order::kInsertion);
  }
  if (IsExpired(field)) Remove(field);
  Tree fields = tree();
  if (fields.order() == Order::kInsertion && !FitsSmall(type_, field, value)) {
    fields.Reorder(Order::kHashed);
  }
  Place place = fields.Find(field);
  if (place.found() && type_ == ValueType::kSet) return false;
  txn_.Touch(*row_);
  live_ranks_.clear();
  const bool is_new = fields.Set(std::move(place), field, value);
  if (is_new && fields.order() == Order::kInsertion && fields.Count() > kSmallHashCountMax) {
    fields.Reorder(Order::kHashed);
  }
  FieldExpiry(txn_.rows(), *row_).Set(field, expires_at);
  return is_new;
}

void Hash::SetExpiry(std::string_view field, UnixMillis expires_at) {
  CheckLevelOfTtls(txn_);
  if (expires_at.value != 0 && HasPassed(expires_at)) {
    Erase(field);
    return;
  }
  txn_.Touch(*row_);
  FieldExpiry(txn_.rows(), *row_).Set(field, expires_at);
}

bool Hash::Remove(std::string_view field) {
  if (!tree().Erase(field)) return false;
  live_ranks_.clear();
  FieldExpiry(txn_.rows(), *row_).Set(field, {});
  return true;
}

bool Hash::Erase(std::string_view field) {
  if (row_ == nullptr || IsExpired(field) || !Remove(field)) return false;
  if (Count() > 0) {
    txn_.Touch(*row_);
  } else {
    txn_.Delete(*std::exchange(row_, nullptr));
  }
  return true;
}

void Set::Store(Transaction& txn, std::string_view key, const std::vector<std::string>& members) {
  if (!members.empty()) txn.CheckKeySize(key);
  txn.event_names().removal = "del";
  txn.Delete(key);
  Set set(txn, key);
  for (const std::string& member : members) set.Add(member);
}

void Set::VisitWhile(const std::function<bool(std::string_view)>& visit) const {
  if (Count() == 0) return;
  Tree members = tree();
  Place place = members.At(0);
  while (place.found() && visit(place.key())) members.Next(place);
}

}  // namespace seshat
