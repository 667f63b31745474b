// Commands that ask each shard by itself and put the answers together, without a transaction.
#pragma once

#include "routing/shard_calls.h"
#include "seshat/apply/data_command.h"

namespace seshat {

inline bool IsScattered(const CommandSpec& spec) {
  return spec.data.merge != Merge::kNone;
}

// Each slot is read exactly once, also while slots move. Only SESHAT.RANGE locks, and so shows one
// moment. After a reply that WhyTurnedAway knows, another attempt may succeed.
// Pre: IsScattered(spec). Threads: on the lane.
Future<Reply> Scatter(ShardCalls calls, const CommandSpec& spec, const DataCommand& command);

}  // namespace seshat
