// Hash and Set: the value of a key as fields with values, or as members.
//
// The key's row is a tree. A small hash keeps the order in which its fields came, and a field is
// searched from the beginning. A large one has the order of a hash of the field, and stays large.
// Fields that have expired (field_expiry.h) are hidden here. Commands are not known here.
// Source: docs/design.md#rows.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/time.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/keyspace/tree.h"

namespace seshat {

// Threads: owned by its user. Lifetime: must not outlive its transaction. No other command, and no
// other Hash, changes the key meanwhile.
class Hash {
 public:
  using Visitor = std::function<void(std::string_view field, std::string_view value)>;
  // `expires_at` 0: the field has no TTL.
  using ExpiryVisitor =
      std::function<void(std::string_view field, std::string_view value, UnixMillis expires_at)>;

  // Throws WRONGTYPE. A key that does not exist is an empty hash.
  Hash(Transaction& txn, std::string_view key) : Hash(txn, key, ValueType::kHash) {}

  // Whether it ever had more than 512 fields, or a field or value of more than 64 bytes. Of a set:
  // whether it ever had more than 512 members, or one that is no integer.
  bool is_large() const { return row_ != nullptr && tree().order() != Order::kInsertion; }
  std::uint64_t Count() const;
  // Lifetime: until the hash is changed.
  std::optional<std::string_view> Get(std::string_view field) const;
  // The earliest expiry of a field; 0: no field has a TTL.
  UnixMillis NextExpiry() const;
  UnixMillis ExpiryOf(std::string_view field) const;  // 0: there is no such field, or no TTL

  // Calls `visit` for the fields that have from `begin` to `end` - 1 others before them. It changes
  // nothing. Pre: end <= Count().
  void Visit(std::uint64_t begin, std::uint64_t end, const Visitor& visit) const;
  // Visits all fields. It changes nothing.
  void VisitWithExpiries(const ExpiryVisitor& visit) const;
  // Visits about `count` fields, from where `cursor` stands: 0 is the beginning. Returns the cursor
  // to go on with; 0: that was all. Small hashes come at once.
  std::uint64_t Scan(std::uint64_t cursor, std::uint64_t count, const Visitor& visit) const;

  // What is passed in must not lie in the hash. True: the field is new. A member that a set already
  // has is no change, so who watches the key sees none.
  // The field gets the expiry `expires_at`; 0: none. A time that has passed removes the field.
  // With a time, it throws an error reply below kFeatureLevelRedis74.
  bool Set(std::string_view field, std::string_view value, UnixMillis expires_at = {});
  // The same without a new value. Pre: the field exists.
  void SetExpiry(std::string_view field, UnixMillis expires_at);
  // Whether a field with this expiry would be gone. Pre: it is not 0.
  bool HasPassed(UnixMillis expires_at) const;
  // True: it was there. The key goes with its last field.
  bool Erase(std::string_view field);

 protected:
  Hash(Transaction& txn, std::string_view key, ValueType type);

  Tree tree() const { return {txn_.rows(), DatabaseOf(row_->key), *row_}; }  // Pre: the key exists

 private:
  // Stored fields with an expiry up to this time are gone; 0: there are none.
  UnixMillis ExpiredUpTo() const;
  bool IsExpired(std::string_view field) const;
  // Removes a stored field, expired or not, with its TTL. The key stays.
  bool Remove(std::string_view field);
  void VisitAmongExpired(std::uint64_t begin, std::uint64_t end, const Visitor& visit) const;

  Transaction& txn_;
  const std::string_view key_;
  const ValueType type_;
  Row* row_ = nullptr;  // null: there is no such key
  // The stored ranks of the fields that have not expired, once a visit by rank has needed them.
  mutable std::vector<std::uint64_t> live_ranks_;
};

// A set is a hash whose fields have no values. A small set of integers keeps the order in which
// they came; any other is ordered by a hash of the member. Threads, Lifetime: as for Hash.
class Set : public Hash {
 public:
  // Throws WRONGTYPE. A key that does not exist is an empty set.
  Set(Transaction& txn, std::string_view key) : Hash(txn, key, ValueType::kSet) {}

  // A new set in the place of what `key` has. Without members, the key is gone.
  static void Store(Transaction& txn, std::string_view key,
                    const std::vector<std::string>& members);

  bool Has(std::string_view member) const { return Get(member).has_value(); }
  // True: it is new. `member` must not lie in the set.
  bool Add(std::string_view member) { return Hash::Set(member, {}); }
  // Calls `visit` for each member until it returns false. It changes nothing.
  void VisitWhile(const std::function<bool(std::string_view member)>& visit) const;
};

}  // namespace seshat
