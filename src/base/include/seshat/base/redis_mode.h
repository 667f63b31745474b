// RedisMode: the kind of Redis deployment that a node presents to its clients.
#pragma once

namespace seshat {

// Source: docs/clients.md.
enum class RedisMode {
  kHybrid,      // a cluster in which every node answers for all keys
  kStandalone,  // a single server
  kSentinel,    // a master with replicas, each of which is a Sentinel too
  kCluster,     // a Redis Cluster, in which a node answers for its own slots
};

constexpr bool IsCluster(RedisMode mode) {
  return mode == RedisMode::kHybrid || mode == RedisMode::kCluster;
}

}  // namespace seshat
