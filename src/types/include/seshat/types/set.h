// Set: what a key has as a set: members. It is a hash whose fields have no values.
//
// A small set of integers keeps the order in which they came. Any other one has the order of a hash
// of the member.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/types/hash.h"

namespace seshat {

// Threads, Lifetime: as for Hash.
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
