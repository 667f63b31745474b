// Arithmetic on a stream's counts and times. Clients can set them to the limits of their type, and
// all replicas must get the same result there.
#pragma once

#include <cstdint>

#include "seshat/keyspace/transaction.h"

namespace seshat {

// The highest count stays, because RESTORE refuses a negative one. Earlier levels wrap around.
inline std::int64_t NextStreamCount(Transaction& txn, std::int64_t count) {
  if (count < INT64_MAX) return count + 1;
  return txn.rows().AtLevel(kFeatureLevelResilient) ? count : INT64_MIN;
}

constexpr std::int64_t WrappingDifference(std::int64_t a, std::int64_t b) {
  return static_cast<std::int64_t>(static_cast<std::uint64_t>(a) - static_cast<std::uint64_t>(b));
}

}  // namespace seshat
