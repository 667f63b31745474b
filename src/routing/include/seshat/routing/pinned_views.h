// PinnedViews: views of this node's replicas that a read of all shards is about to read. The
// views of all shards are taken at one instant, and read afterwards without a lock.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>

#include "seshat/base/mutex.h"
#include "seshat/ports/state_store.h"
#include "seshat/routing/future.h"
#include "seshat/routing/peer_messages.h"

namespace seshat {

class ShardCalls;

// Threads: thread-safe. Lifetime: it must be cleared before the store goes.
class PinnedViews {
 public:
  void Put(const PinnedRead& read, std::unique_ptr<StateView> view) SESHAT_EXCLUDES(mutex_);
  // Null: it was taken before.
  std::unique_ptr<StateView> Take(const PinnedRead& read) SESHAT_EXCLUDES(mutex_);
  void Clear() SESHAT_EXCLUDES(mutex_);

 private:
  Mutex mutex_;
  std::map<std::pair<std::uint64_t, GroupId>, std::unique_ptr<StateView>> views_
      SESHAT_GUARDED_BY(mutex_);
};

// Without a command, pins a view for a few seconds, and gives a revision that the view has reached.
// With one, gives the reply of kReadPart on that view. Either gives
// TurnedAway::kElsewhere if the replica is gone or lags. Threads: on the lane.
Future<Reply> ServePinnedRead(ShardCalls calls, PinnedRead read);

}  // namespace seshat
