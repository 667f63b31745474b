// EventFeeds: this node's ShardFeeds, and what its clients want of them. A shard has one if it has
// a replica here, or once a client wants its events. Source: docs/design.md#event-feeds.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/routing/blocked_clients.h"
#include "seshat/routing/peer_messages.h"

namespace seshat {

class ShardFeed;

// Threads: thread-safe. Its lock comes before that of a feed.
class EventFeeds final : public ShardEvents {
 public:
  // `lane` sends what shards have to be told.
  EventFeeds(Routing& routing, std::shared_ptr<IoLane> lane)
      : routing_(routing), lane_(std::move(lane)) {}

  // Never null, whether this node has a replica of the shard or not.
  std::shared_ptr<BlockedClients> BlockedIn(GroupId group) SESHAT_EXCLUDES(mutex_);
  // A client has begun to wait there.
  void OnWaiting(GroupId group) SESHAT_EXCLUDES(mutex_);

  // A client is about to listen. False: some shard's events would still be missed; ask again soon.
  bool PrepareFor(Interest interest) SESHAT_EXCLUDES(mutex_);

  // ShardEvents.
  bool wants_keys() const override { return wants_keys_.load(std::memory_order_relaxed); }
  void AwaitChanges(GroupId group, LogIndex through, UniqueFunction<void()> done) override
      SESHAT_EXCLUDES(mutex_);
  void AwaitMessages(GroupId group, LogIndex through, UniqueFunction<void()> done) override
      SESHAT_EXCLUDES(mutex_);
  void EndWaiting(GroupId group, std::uint64_t number, WaitingEnd why) override {
    BlockedIn(group)->End(number, why);
  }

  // Call it when a replica has come, or somebody may have begun or ceased to listen to keys.
  void Refresh() SESHAT_EXCLUDES(mutex_);
  // Call it a few times a second. May block.
  void Tick() SESHAT_EXCLUDES(mutex_);
  // The node stops: its blocked clients leave their queues and are disconnected.
  void Leave();
  // Whether the node stops or is about to be removed (IsDeparting). No client may stay blocked
  // then.
  bool is_leaving() const { return is_departing_.load() || is_stopping_.load(); }

  // Another node polls a replica here, or wants all of them to record changes of keys for a while.
  void OnPoll(NodeId from, const EventPoll& poll, UniqueFunction<void(std::string)> reply)
      SESHAT_EXCLUDES(mutex_);
  void RecordKeysForOthers() SESHAT_EXCLUDES(mutex_);

 private:
  using Feeds = std::map<GroupId, std::shared_ptr<ShardFeed>>;

  Interest InterestOfClients() const;
  const std::shared_ptr<ShardFeed>& FeedOf(GroupId group) SESHAT_REQUIRES(mutex_);
  Feeds All() const SESHAT_EXCLUDES(mutex_);
  std::shared_ptr<ShardFeed> Find(GroupId group) const SESHAT_EXCLUDES(mutex_);
  void FollowShards(MonotonicTime now) SESHAT_REQUIRES(mutex_);
  void ReleaseBlockedClients();
  void CheckForIsolation(MonotonicTime now);

  Routing& routing_;  // it has this object
  const std::shared_ptr<IoLane> lane_;
  std::atomic<bool> wants_keys_{false};
  std::atomic<bool> is_departing_{false};
  std::atomic<bool> is_stopping_{false};

  mutable Mutex mutex_;
  Feeds feeds_ SESHAT_GUARDED_BY(mutex_);
  Interest wanted_ SESHAT_GUARDED_BY(mutex_) = Interest::kReplies;
  std::map<Interest, MonotonicTime> prepared_until_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime others_want_keys_until_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime next_request_for_keys_ SESHAT_GUARDED_BY(mutex_);
  // Only Tick uses these.
  MonotonicTime next_drop_;
  std::optional<MonotonicTime> isolated_at_;  // when this node counts as cut off; kNever: it has
};

}  // namespace seshat
