// RedirectedInvalidations: brings invalidations to the client of another node that CLIENT TRACKING
// REDIRECT has named. Those that may have been lost are replaced by one for all keys.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "seshat/routing/shard_calls.h"

namespace seshat {

// Sends `invalidation` to the node of its client, and gives whether that client exists. Nothing:
// the node did not answer.
Future<std::optional<bool>> SendInvalidation(ShardCalls calls, Invalidation invalidation);

// Threads: owned by the lane's executor.
class RedirectedInvalidations : public std::enable_shared_from_this<RedirectedInvalidations> {
 public:
  explicit RedirectedInvalidations(ShardCalls calls) : calls_(std::move(calls)) {}

  void Add(std::uint64_t tracker, Invalidation invalidation);

 private:
  using Route = std::pair<std::uint64_t, std::uint64_t>;  // from the tracker to the receiver
  struct Unsent {
    Invalidation invalidation = {};
    std::size_t bytes = 0;
  };

  Future<Reply> SendAll(Route route);

  const ShardCalls calls_;
  std::map<Route, Unsent> unsent_;  // each has a SendAll
};

}  // namespace seshat
