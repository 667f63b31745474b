// MissedMessages: notices that a broadcast of messages has not reached this node.
//
// Every broadcast goes to all members, and a link keeps its order. Each broadcast and each
// SubscriberNotice says how many the sender had sent before. If fewer have arrived, the clients
// that were subscribed then are disconnected, before they get a later message. Notices also pass on
// the counts of senders that have become quiet, since such a sender may have stopped.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/clients/environment.h"
#include "seshat/clients/local_clients.h"
#include "seshat/routing/peer_messages.h"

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

  // Before the messages of a broadcast are delivered, and for each count of a notice.
  void OnCount(const BroadcastCount& sent, bool is_broadcast) SESHAT_EXCLUDES(mutex_) {
    if (sent.first_session == env_.options.first_session) return;
    const MonotonicTime now = env_.Now();
    const MonotonicTime last_at{now.since_boot - sent.age};
    {
      const MutexLock lock(mutex_);
      Sender& sender = senders_[sent.first_session];
      const bool is_complete = sender.count >= sent.count;
      if (is_broadcast || !is_complete) sender.last_at = is_broadcast ? now : last_at;
      sender.count = std::max(sender.count, sent.count) + (is_broadcast ? 1 : 0);
      sender.named_at = now;
      if (is_complete) return;
    }
    clients_.DisconnectSubscribers(last_at);
  }

  // The counts for this node's next notice.
  std::vector<BroadcastCount> OfQuietSenders() SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    const MonotonicTime now = env_.Now();
    std::erase_if(senders_,
                  [&](const auto& each) { return now - each.second.named_at > kKeptFor; });
    std::vector<BroadcastCount> counts;
    for (const auto& [session, sender] : senders_) {
      const Duration age = now - sender.last_at;
      if (sender.count > 0 && age >= kQuietAfter && age < kKeptFor / 2) {
        counts.push_back({session, sender.count, age});
      }
    }
    return counts;
  }

 private:
  // By then a broadcast has arrived everywhere, or its sender has given up.
  static constexpr Duration kQuietAfter = std::chrono::seconds(2);
  static constexpr Duration kKeptFor = std::chrono::hours(2);

  struct Sender {
    std::uint64_t count = 0;
    MonotonicTime last_at = {};   // of its last broadcast
    MonotonicTime named_at = {};  // when a count last named it
  };

  const Environment& env_;
  const LocalClients& clients_;

  mutable Mutex mutex_;
  std::uint64_t sent_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime sent_at_ SESHAT_GUARDED_BY(mutex_);
  std::map<std::uint64_t, Sender> senders_ SESHAT_GUARDED_BY(mutex_);  // by first_session
};

}  // namespace seshat
