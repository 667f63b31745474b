// ShardFeed: brings one shard's events to this node's clients, once and in order. It reads the
// EventLog of this node's replica, or polls that of another node. One log index says how far it is,
// whichever it reads. Source: docs/design.md#event-feeds.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "events/event_pages.h"
#include "seshat/base/mutex.h"
#include "seshat/replica/event_log.h"
#include "seshat/routing/blocked_clients.h"
#include "seshat/routing/router.h"

namespace seshat {

// Threads: thread-safe. Events go into the clients' queues under the lock, which keeps their order.
class ShardFeed final : public ClientEventListener, public std::enable_shared_from_this<ShardFeed> {
 public:
  // `interest`: what clients want of the shard from its first entry on.
  ShardFeed(Routing& routing, std::shared_ptr<IoLane> lane, GroupId group, Interest interest);

  // Tells where the shard is, and what clients want from now on. Call Poll next.
  // Pre: for kKeys, this node's replica records changes of keys.
  void Follow(const ShardRoute& route, Interest wanted) SESHAT_EXCLUDES(mutex_);
  // Asks another node, if that is needed and no such poll is on its way.
  void Poll() SESHAT_EXCLUDES(mutex_);
  // No event of this kind that happens from now on is missed.
  Interest interest() const SESHAT_EXCLUDES(mutex_);
  // As EventFeeds::AwaitChanges.
  void AwaitChanges(LogIndex through, UniqueFunction<void()> done) SESHAT_EXCLUDES(mutex_);
  void AwaitMessages(LogIndex through, UniqueFunction<void()> done) SESHAT_EXCLUDES(mutex_);

  // The other end: a node polls this node's replica. A node has one poll here; its earlier one is
  // refused.
  void OnPoll(NodeId from, const EventPoll& poll, UniqueFunction<void(std::string)> send)
      SESHAT_EXCLUDES(polls_mutex_);
  // Answers those that have news or have waited long enough. Without a replica it refuses all.
  void AnswerPolls() SESHAT_EXCLUDES(polls_mutex_);

  const std::shared_ptr<BlockedClients>& blocked() const { return blocked_; }

  void OnEvents() override SESHAT_EXCLUDES(mutex_);
  void OnStateReplaced() override;
  void OnNewTerm() override { blocked_->OnNewTerm(); }

 private:
  struct Writer {
    LogIndex through;
    MonotonicTime until;
    UniqueFunction<void()> done;
  };
  struct HeldPoll {
    EventPoll poll = {};
    MonotonicTime until = {};
    UniqueFunction<void(std::string)> send = {};
  };

  // Wraps a callback so that it runs only while this feed and `routing_` exist.
  template <typename Callback>
  auto WhileAlive(Callback callback) {
    return [weak = weak_from_this(), alive = alive_, callback](const auto&... results) {
      const auto routing = alive.lock();
      if (const auto self = weak.lock(); self && routing) callback(results...);
    };
  }
  void InvalidateAllKeys();
  void ReleaseWriters() SESHAT_REQUIRES(mutex_);
  // The kinds of keyspace events that this node publishes for the shard.
  std::uint64_t PublishedEventKinds() const;
  bool IsWanted() const SESHAT_REQUIRES(mutex_);
  void OnPage(std::uint64_t number, const std::optional<PolledPage>& polled)
      SESHAT_EXCLUDES(mutex_);
  void ChooseNextSource() SESHAT_REQUIRES(mutex_);
  void DeliverEntry(const ClientEvents& events, std::uint64_t event_kinds) SESHAT_REQUIRES(mutex_);
  void Deliver(const EventPage& page) SESHAT_REQUIRES(mutex_);

  Routing& routing_;                                                // it has this object
  const std::weak_ptr<Routing> alive_ = routing_.weak_from_this();  // callbacks must lock it
  const GroupId group_;
  const std::shared_ptr<BlockedClients> blocked_;

  Mutex polls_mutex_;
  std::map<NodeId, HeldPoll> polls_ SESHAT_GUARDED_BY(polls_mutex_);

  mutable Mutex mutex_;
  // Since the last OnEvents, an entry has had a message, or a reply for another node's client.
  bool concerns_others_ SESHAT_GUARDED_BY(mutex_) = false;
  LogIndex delivered_ SESHAT_GUARDED_BY(mutex_);
  std::deque<Writer> writers_ SESHAT_GUARDED_BY(mutex_);  // the oldest first
  LogIndex overdue_ SESHAT_GUARDED_BY(mutex_);            // a writer has waited for it in vain
  Interest interest_ SESHAT_GUARDED_BY(mutex_);
  Interest wanted_ SESHAT_GUARDED_BY(mutex_);                       // at least interest_
  std::shared_ptr<DataGroupInfo> local_ SESHAT_GUARDED_BY(mutex_);  // null: others are polled
  std::vector<NodeId> others_ SESHAT_GUARDED_BY(mutex_);            // with a replica; ascending
  NodeId source_ SESHAT_GUARDED_BY(mutex_);
  NodeId known_leader_ SESHAT_GUARDED_BY(mutex_);  // by the directory, at the last Poll
  // Only the answer to the last poll counts. While that is on its way, the interest that it can
  // establish; at most wanted_.
  std::optional<Interest> polled_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t last_poll_ SESHAT_GUARDED_BY(mutex_) = 0;
  MonotonicTime polled_at_ SESHAT_GUARDED_BY(mutex_);
  Duration poll_timeout_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
