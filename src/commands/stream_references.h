// What happens to the references of consumer groups when entries of a stream are removed: the
// options KEEPREF, DELREF and ACKED. Source: Redis 8.8, XDELEX.
#pragma once

#include <cstdint>
#include <optional>

#include "seshat/commands/argument_reading.h"
#include "seshat/types/stream.h"

namespace seshat {

enum class ReferencePolicy {
  kKeep,    // a removed entry stays pending
  kDelete,  // it is also removed from the pending entries of all groups
  kAcked,   // an entry is removed only if all groups have read and acknowledged it
};

// Consumes one of the three options, unless `policy` is set. They need kFeatureLevelResilient.
bool TakeReferencePolicy(Transaction& txn, OptionCursor& cursor,
                         std::optional<ReferencePolicy>& policy);

// Removes up to `count` of the oldest entries, and none from `end` on. Returns how many.
// ACKED passes over at most `passed_max` pending entries.
// Pre: `policy` is not kKeep, and the stream has `count` entries below `end`.
std::uint64_t TrimWithReferences(Transaction& txn, Stream& stream, ReferencePolicy policy,
                                 std::uint64_t count, std::optional<StreamId> end,
                                 std::uint64_t passed_max);

}  // namespace seshat
