// ExcludedMembers: the members of the small sets that SDIFF and ZDIFF subtract.
//
// Looking each member of the first set up in each of many small sets would take quadratic time, so
// those are read once instead. Large ones are not read: they could exceed the command's budget.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "seshat/keyspace/transaction.h"

namespace seshat {

// Threads: owned by its user. Lifetime: must not outlive its transaction.
class ExcludedMembers {
 public:
  // `first_count` is the size of the set to subtract from.
  ExcludedMembers(Transaction& txn, std::uint64_t first_count)
      : txn_(txn), first_count_(first_count) {}

  bool IsWorthReading(std::uint64_t count) const { return count <= first_count_ / 8; }
  void Add(std::string_view member) {
    if (members_.emplace(member).second) txn_.Hold(member.size());
  }
  bool Has(std::string_view member) const { return members_.contains(member); }

 private:
  Transaction& txn_;
  const std::uint64_t first_count_;
  std::set<std::string, std::less<>> members_;
};

}  // namespace seshat
