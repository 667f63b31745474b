// ScriptLease: lets the scripts of other shards run without a round trip to shard 1.
//
// A node registers a lease in shard 1 (apply/script_leases.h), and renews it with each linearizable
// read that finds it unrevoked. A renewal counts from the start of that read, so the lease has
// ended a fixed time after anybody has seen it revoked. Source: docs/design.md#script-leases.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "seshat/base/time.h"
#include "seshat/routing/future.h"

namespace seshat {

class IoLane;
class ShardCalls;
struct Routing;

// Threads: thread-safe; its coroutines run on `lane`.
class ScriptLease : public std::enable_shared_from_this<ScriptLease> {
 public:
  // Lifetime: `routing` outlives every call.
  ScriptLease(Routing& routing, std::shared_ptr<IoLane> lane)
      : routing_(routing), lane_(std::move(lane)) {}

  // Whether this node's scripts, functions and users are current enough for the encoded `commands`.
  // If not, the caller must catch up with shard 1, and a lease is requested for later calls.
  bool Covers(std::span<const std::string> commands);
  // Begins to end the leases of all nodes, unless that is under way. It may fail silently.
  void RevokeAll();

 private:
  using Task = Future<bool> (ScriptLease::*)(ShardCalls);

  void StartOnce(std::atomic<bool>& is_running, Task task);
  // The results of these say whether they have succeeded.
  Future<bool> Hold(ShardCalls calls);
  Future<bool> Renew(ShardCalls calls, std::int64_t id);
  Future<bool> Revoke(ShardCalls calls);

  Routing& routing_;
  const std::shared_ptr<IoLane> lane_;
  std::atomic<MonotonicTime> valid_until_{MonotonicTime()};
  std::atomic<MonotonicTime> needed_at_{MonotonicTime()};
  std::atomic<bool> is_holding_{false};
  std::atomic<bool> is_revoking_{false};
};

}  // namespace seshat
