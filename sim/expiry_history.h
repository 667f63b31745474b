// Linearizability of the history of one string key that has TTLs.
//
// The model's state is the key's value and the interval that contains its deadline. An operation
// runs at some time within its clock bounds. It may find the key expired only if that time can be
// at or after the deadline, and alive only if it can be before. Expiry removes the key, so a later
// operation cannot see it again, whatever its clock shows. Each reply narrows the interval.
//
// The search of linearizability.h cannot do this: its pruning needs commands that have one result
// for each state. This search is exhaustive, so a history must be short.
#pragma once

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "scheduler.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Includes both ends. The default contains every time.
struct MillisInterval {
  static constexpr std::int64_t kUnbounded = std::int64_t{1} << 60;

  std::int64_t low = -kUnbounded;
  std::int64_t high = kUnbounded;

  auto operator<=>(const MillisInterval&) const = default;

  MillisInterval Plus(std::int64_t ms) const { return {low + ms, high + ms}; }
  // Intersects with `other`. Returns false if the result is empty.
  bool Narrow(MillisInterval other) {
    *this = {std::max(low, other.low), std::min(high, other.high)};
    return low <= high;
  }
};

struct ExpiryCommand {
  enum class Kind {
    kGet,
    kPTtl,
    kPExpireTime,
    kSet,
    kSetPx,
    kSetPxNx,
    kSetKeepTtl,
    kAppend,
    kPExpire,
    kGetEx,
    kPersist,
    kDel
  };
  Kind kind = Kind::kGet;
  std::string value = {};   // SET, APPEND
  std::int64_t ttl_ms = 0;  // SET PX, PEXPIRE, GETEX; positive

  bool IsRead() const { return kind <= Kind::kPExpireTime; }
  std::vector<std::string> Text(const std::string& key) const;
};

struct ExpiryOperation {
  ExpiryCommand command = {};
  SimTime called{0};
  std::optional<SimTime> returned = {};  // empty: it takes effect at any later time, or never
  Reply reply = {};
  MillisInterval clock = {};       // contains the group clock's time at which it ran
  MillisInterval offset = {0, 0};  // contains the difference of Unix time and that clock
  std::string where = {};          // for the report
};

inline constexpr std::size_t kExpiryOperationsMax = 64;

// Describes the anomaly, if no order explains `history`. The key is absent at first. The cost is
// exponential in the number of concurrent operations, including those of unknown outcome.
// Pre: at most kExpiryOperationsMax operations, and none that was reported as not applied.
// Threads: thread-safe.
std::optional<std::string> FindExpiryAnomaly(const std::string& key,
                                             std::span<const ExpiryOperation> history);

}  // namespace seshat
