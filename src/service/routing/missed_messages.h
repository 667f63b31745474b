// MissedMessages: notices that a broadcast of messages has not reached this node.
//
// Every broadcast goes to all members, and a link keeps its order. Each broadcast and each
// SubscriberNotice says how many the sender had sent before. If fewer have arrived, the clients that
// were subscribed then are disconnected, before they get a later message.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>

#include "clients/environment.h"
#include "clients/local_clients.h"
#include "routing/peer_messages.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe. Lifetime: its arguments outlive it.
class MissedMessages {
 public:
  MissedMessages(const Environment& env, const LocalClients& clients)
      : env_(env), clients_(clients) {}

  // Nothing below kFeatureLevelKeptReplies.
  std::optional<BroadcastCount> Sent(FeatureLevel level) const SESHAT_EXCLUDES(mutex_) {
    if (level < kFeatureLevelKeptReplies) return std::nullopt;
    const MutexLock lock(mutex_);
    return BroadcastCount{env_.options.first_session, sent_, env_.Now() - sent_at_};
  }
  // Call it after the transport has a broadcast that had a count, so that no count overtakes it.
  void OnSent() SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    ++sent_;
    sent_at_ = env_.Now();
  }

  // Before the messages of a broadcast are delivered, and for a notice.
  void OnCount(NodeId from, const BroadcastCount& sent, bool is_broadcast) SESHAT_EXCLUDES(mutex_) {
    {
      const MutexLock lock(mutex_);
      BroadcastCount& arrived = arrived_[from];
      if (arrived.first_session != sent.first_session) arrived = {sent.first_session};
      const bool is_complete = arrived.count >= sent.count;
      arrived.count = std::max(arrived.count, sent.count) + (is_broadcast ? 1 : 0);
      if (is_complete) return;
    }
    clients_.DisconnectSubscribers(MonotonicTime{env_.Now().since_boot - sent.age});
  }

 private:
  const Environment& env_;
  const LocalClients& clients_;

  mutable Mutex mutex_;
  std::uint64_t sent_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime sent_at_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, BroadcastCount> arrived_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
