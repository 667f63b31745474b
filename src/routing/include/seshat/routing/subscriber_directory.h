// SubscriberDirectory: which nodes have no subscribers, so that PUBLISH need not wait for them.
// Source: docs/design.md#pubsub.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/routing/peer_messages.h"

namespace seshat {

struct Routing;

// Each node tells the others at its first subscription, and repeats its state every second, since
// notices get lost and nodes restart.
// Threads: thread-safe. Lifetime: part of `routing`.
class SubscriberDirectory {
 public:
  explicit SubscriberDirectory(Routing& routing) : routing_(routing) {}

  // True unless `node` has said that it has none.
  bool MayHaveSubscribers(NodeId node) const;
  // A notice to `node` has timed out, and nothing has come from it since that was sent.
  bool IsUnresponsive(NodeId node) const;
  void OnHeardFrom(NodeId node);
  void OnNotice(const SubscriberNotice& notice);

  // A client of this node subscribes. False: the other nodes expect that already. True: `told`
  // runs, on any thread, when they all know or a second has passed.
  bool Announce(UniqueFunction<void()> told);
  // To be called a few times a second.
  void Tick();

 private:
  struct Contact {
    MonotonicTime heard_at = {};
    bool is_unresponsive = false;
  };

  void Notify(NodeId node, const NodeQuestion& question, UniqueFunction<void()> done);
  std::vector<NodeId> Recipients() const;
  SubscriberNotice NextNotice() SESHAT_REQUIRES(mutex_);
  void OnTold();

  Routing& routing_;

  mutable Mutex mutex_;
  std::map<NodeId, SubscriberNotice> notices_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, Contact> contacts_ SESHAT_GUARDED_BY(mutex_);
  bool is_announced_ SESHAT_GUARDED_BY(mutex_) = false;
  std::uint64_t sequence_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime subscribed_at_ SESHAT_GUARDED_BY(mutex_) = {};  // when one was last seen
  MonotonicTime next_notice_at_ SESHAT_GUARDED_BY(mutex_) = {};
  std::size_t untold_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::vector<UniqueFunction<void()>> waiters_ SESHAT_GUARDED_BY(mutex_);  // one for each client
};

}  // namespace seshat
