// ShardFeed: brings one shard's events to this node's clients, once and in order. It reads the
// EventLog of this node's replica, or polls that of another node. One log index says how far it is,
// whichever it reads. Source: docs/design.md#event-feeds.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "events/blocked_clients.h"
#include "events/event_pages.h"
#include "events/held_polls.h"
#include "routing/router.h"
#include "seshat/base/mutex.h"
#include "seshat/replica/event_log.h"

namespace seshat {

// Threads: thread-safe. Events go into the clients' queues under the lock, which keeps their order.
class ShardFeed final : public ClientEventListener, public std::enable_shared_from_this<ShardFeed> {
 public:
  // `interest`: what clients want of the shard from its first entry on.
  ShardFeed(const std::shared_ptr<Routing>& routing, std::shared_ptr<IoLane> lane, GroupId group,
            Interest interest);

  // Tells where the shard is, and what clients want from now on. Call Poll next.
  // Pre: for kKeys, this node's replica records changes of keys.
  void Follow(Routing& routing, const ShardRoute& route, Interest wanted) SESHAT_EXCLUDES(mutex_);
  // Asks another node, if that is needed and no such poll is on its way.
  void Poll() SESHAT_EXCLUDES(mutex_);
  // No event of this kind that happens from now on is missed.
  Interest interest() const SESHAT_EXCLUDES(mutex_);
  // As EventFeeds::AwaitChanges.
  void AwaitChanges(Routing& routing, LogIndex through, UniqueFunction<void()> done)
      SESHAT_EXCLUDES(mutex_);

  // The other end: a node polls this node's replica.
  void OnPoll(Routing& routing, NodeId from, const EventPoll& poll, HeldPolls::Send send);
  void AnswerPolls(Routing& routing);

  const std::shared_ptr<BlockedClients>& blocked() const { return blocked_; }

  void OnEvents() override SESHAT_EXCLUDES(mutex_);
  void OnStateReplaced() override;
  void OnNewTerm() override;

 private:
  struct Writer {
    LogIndex through;
    MonotonicTime until;
    UniqueFunction<void()> done;
  };

  void ReleaseWriters(Routing& routing) SESHAT_REQUIRES(mutex_);
  bool IsWanted() const SESHAT_REQUIRES(mutex_);
  void OnPage(std::uint64_t number, const std::optional<PolledPage>& polled)
      SESHAT_EXCLUDES(mutex_);
  void ChooseNextSource() SESHAT_REQUIRES(mutex_);
  void Deliver(Routing& routing, const EventPage& page) SESHAT_REQUIRES(mutex_);

  const std::weak_ptr<Routing> routing_;  // it has this object
  const GroupId group_;
  const std::shared_ptr<BlockedClients> blocked_;
  HeldPolls polls_;

  mutable Mutex mutex_;
  LogIndex delivered_ SESHAT_GUARDED_BY(mutex_);
  std::deque<Writer> writers_ SESHAT_GUARDED_BY(mutex_);  // the oldest first
  Interest interest_ SESHAT_GUARDED_BY(mutex_);
  Interest wanted_ SESHAT_GUARDED_BY(mutex_);                       // at least interest_
  std::shared_ptr<DataGroupInfo> local_ SESHAT_GUARDED_BY(mutex_);  // null: others are polled
  std::vector<NodeId> others_ SESHAT_GUARDED_BY(mutex_);            // with a replica; ascending
  NodeId source_ SESHAT_GUARDED_BY(mutex_);
  // Only the answer to the last poll counts. What that asks for, while it is on its way:
  std::optional<Interest> polled_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t last_poll_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
