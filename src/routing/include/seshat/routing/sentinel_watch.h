// SentinelWatch: the cluster as a Redis Sentinel would see it, for RedisMode::kSentinel. The master
// is the leader of shard 1, because every node knows it. The other nodes are its replicas.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/routing/routing.h"

namespace seshat {

// Threads: a value type.
struct SentinelView {
  ClusterMember master = {};  // the last one known; its id is kNoNode if there has been none
  ClusterMember former_master = {};
  MonotonicTime master_since = {};
  // This node has known no leader for longer than an election takes.
  bool is_down = true;
  // The members that clients can connect to, and whether each answers and is staying.
  std::map<NodeId, bool> is_up = {};
  std::shared_ptr<const ClusterState> state = {};
};

// Threads: thread-safe.
class SentinelWatch {
 public:
  // Lifetime: `routing` outlives it.
  explicit SentinelWatch(Routing& routing) : routing_(routing) {}

  SentinelView Look() SESHAT_EXCLUDES(mutex_);
  // Publishes what has changed. When the master goes down it disconnects the clients, so that they
  // ask the other Sentinels. Call it a few times a second, from one thread.
  void Tick() SESHAT_EXCLUDES(mutex_);

 private:
  void Announce(const SentinelView& before, const SentinelView& now) const;
  void Publish(std::string_view channel, std::string_view text) const;

  Routing& routing_;
  SentinelView announced_;  // only Tick uses it

  Mutex mutex_;
  SentinelView view_ SESHAT_GUARDED_BY(mutex_);
  std::optional<MonotonicTime> leaderless_since_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
