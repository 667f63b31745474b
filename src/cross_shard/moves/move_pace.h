// Keeps a move of slots to shards.move_bytes_per_second_max.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "seshat/routing/future.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {

// Zero if there is no limit.
inline Duration TimeToMove(const ShardCalls& calls, std::uint64_t bytes) {
  const std::uint64_t rate = calls.env().parameters.MoveBytesPerSecondMax();
  return std::chrono::microseconds(rate == 0 ? 0 : bytes * 1'000'000 / rate);
}

// Sleeps until `bytes` may have been sent since `begun_at`, and lets other tasks run in any case.
// At a low rate that takes long, so it follows changes of the limit, and ends with the attempt.
// Lifetime: the arguments must outlive the result.
inline Future<Reply> PaceMove(const ShardCalls& calls, const SlotMove& move,
                              const GroupReplica& source, MonotonicTime begun_at,
                              std::uint64_t bytes) {
  constexpr Duration kSleepMax = std::chrono::milliseconds(200);
  for (;;) {
    const MonotonicTime until = begun_at + TimeToMove(calls, bytes);
    const MonotonicTime wakes_at = std::min(until, calls.Now() + kSleepMax);
    const Reply slept = co_await calls.SleepUntil(wakes_at);
    if (wakes_at == until || slept.IsError() || calls.is_stopping() || !source.group->IsLeader() ||
        !calls.env().Cluster()->Wants(move)) {
      co_return slept;
    }
  }
}

}  // namespace seshat
