// ShardViews: views of all shards as of one instant, for KEYS, DBSIZE and RANDOMKEY.
// Source: docs/design.md#reads-across-shards.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "seshat/cross_shard/shard_transaction.h"

namespace seshat {

// Pre: the cluster has kFeatureLevelKeptReplies. Threads: owned by the lane's executor.
// Lifetime: it outlives its calls.
class ShardViews {
 public:
  explicit ShardViews(const ShardCalls& calls) : calls_(calls), id_(calls.env().NextSeed()) {}

  // Locks all slots for the moment of pinning, unless no shard is changing.
  Future<CallStatus> Pin();
  // The reply of kReadPart from each view. Once, after Pin has succeeded.
  std::vector<Future<Reply>> Read(int database, Arguments command) const;

 private:
  struct View {
    NodeId node = {};
    UnixMillis time = {};
    std::uint64_t revision = 0;
  };

  Future<CallStatus> FetchFromAll(ShardTransaction& reader) const;
  // At the positions that `reader` has fetched.
  Future<CallStatus> PinAt(ShardTransaction& reader);
  Future<Reply> Send(NodeId node, const PinnedRead& read, Duration timeout) const;

  const ShardCalls calls_;
  const std::uint64_t id_;
  std::map<GroupId, View> views_;
};

}  // namespace seshat
