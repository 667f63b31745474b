#include "seshat/types/hash.h"

#include <utility>

#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

// Redis's limits for its compact encodings, which OBJECT ENCODING shows.
constexpr std::uint64_t kSmallHashCountMax = 512;
constexpr std::size_t kSmallBytesMax = 64;

bool FitsSmall(ValueType type, std::string_view field, std::string_view value) {
  if (type == ValueType::kSet) return ParseInteger(field).has_value();
  return field.size() <= kSmallBytesMax && value.size() <= kSmallBytesMax;
}

}  // namespace

Hash::Hash(Transaction& txn, std::string_view key, ValueType type)
    : txn_(txn), key_(key), type_(type), row_(txn.Find(key, type)) {}

std::optional<std::string_view> Hash::Get(std::string_view field) const {
  if (row_ == nullptr) return std::nullopt;
  const Place place = tree().Find(field);
  if (!place.found()) return std::nullopt;
  return place.value();
}

void Hash::Visit(std::uint64_t begin, std::uint64_t end, const Visitor& visit) const {
  if (begin >= end) return;
  Tree fields = tree();
  Place place = fields.At(begin);
  visit(place.key(), place.value());
  while (++begin < end) {
    fields.Next(place);
    visit(place.key(), place.value());
  }
}

std::uint64_t Hash::Scan(std::uint64_t cursor, std::uint64_t count, const Visitor& visit) const {
  if (is_large()) {
    Tree fields = tree();
    return ScanTree(fields, cursor, count,
                    [&](const Place& place) { visit(place.key(), place.value()); });
  }
  Visit(0, Count(), visit);
  return 0;
}

bool Hash::Set(std::string_view field, std::string_view value) {
  if (row_ == nullptr) {
    row_ = &txn_.Create(key_, type_);
    Tree::AddRoot(txn_.rows(), *row_, Order::kInsertion);
  }
  Tree fields = tree();
  if (fields.order() == Order::kInsertion && !FitsSmall(type_, field, value)) {
    fields.Reorder(Order::kHashed);
  }
  Place place = fields.Find(field);
  if (place.found() && type_ == ValueType::kSet) return false;
  txn_.Touch(*row_);
  const bool is_new = fields.Set(std::move(place), field, value);
  if (is_new && fields.order() == Order::kInsertion && fields.Count() > kSmallHashCountMax) {
    fields.Reorder(Order::kHashed);
  }
  return is_new;
}

bool Hash::Erase(std::string_view field) {
  if (row_ == nullptr || !tree().Erase(field)) return false;
  if (tree().Count() > 0) {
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
