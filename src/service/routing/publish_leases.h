// PublishLeases: lets PUBLISH skip the nodes that have no subscribers.
//
// Such a node answers a message with a lease: it confirms no subscription until the lease has
// expired. So a client gets every message that is published after the reply to its SUBSCRIBE.
// Source: docs/design.md#pubsub.
#pragma once

#include <chrono>
#include <map>
#include <memory>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"

namespace seshat {

// Threads: thread-safe.
class PublishLeases {
 public:
  // The longest wait of a first subscriber. A restart takes longer, so leases are not stored.
  static constexpr Duration kLease = std::chrono::milliseconds(20);
  // No lease is granted so soon after a subscription, or each short-lived subscriber would wait.
  static constexpr Duration kPauseAfterSubscription = std::chrono::seconds(10);

  // While a client has one, this node grants no lease.
  using Subscriber = std::shared_ptr<const void>;

  // Returns the length of a lease for another node, or 0.
  Duration Grant(MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  // Sets `subscriber`, and returns the time from which its client may subscribe.
  MonotonicTime Register(Subscriber& subscriber, MonotonicTime now) SESHAT_EXCLUDES(mutex_);

  // `node` has granted `lease` in its answer to a request that was sent at `sent_at`.
  void OnGranted(NodeId node, MonotonicTime sent_at, Duration lease) SESHAT_EXCLUDES(mutex_);
  bool MaySkip(NodeId node, MonotonicTime now) const SESHAT_EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::weak_ptr<const void> subscribers_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime paused_until_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime granted_until_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, MonotonicTime> held_until_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
