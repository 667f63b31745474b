#include "events/shard_feed.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "clients/keyspace_events.h"

namespace seshat {
namespace {

// A replica that lives answers within a second.
constexpr Duration kPatienceWithPoll = std::chrono::seconds(2);
constexpr Duration kPauseAfterFailedPoll = std::chrono::milliseconds(50);

void InvalidateAllKeys(Routing& routing) {
  routing.clients.tracking.OnChanges({{{.is_flush = true}}});
}

}  // namespace

ShardFeed::ShardFeed(const std::shared_ptr<Routing>& routing, std::shared_ptr<IoLane> lane,
                     GroupId group, Interest interest)
    : routing_(routing),
      group_(group),
      blocked_(std::make_shared<BlockedClients>(routing, std::move(lane), group)),
      interest_(interest),
      wanted_(interest) {}

void ShardFeed::Follow(Routing& routing, const ShardRoute& route, Interest wanted) {
  MutexLock lock(mutex_);
  ReleaseWriters(routing);
  wanted_ = wanted;
  interest_ = std::min(interest_, wanted);
  others_ = route.replicas;
  std::erase(others_, routing.env.options.node);
  if (group_ == kFirstDataGroup) others_.clear();  // every node has it, or is about to

  if (local_ != nullptr) Deliver(routing, local_->events.Read(delivered_));
  if (!HasCurrentReplica(route, routing.env.options.node)) {
    local_ = nullptr;
  } else if (local_ != route.replica.info) {
    // A replica that began with a snapshot lacks events which the others still have.
    const EventPage page = route.replica.info->events.Read(delivered_);
    const bool has_gap = interest_ == Interest::kKeys ? page.lacks_keys : !!page.lost_through;
    local_ = has_gap && IsWanted() && !others_.empty() ? nullptr : route.replica.info;
    if (local_ != nullptr) Deliver(routing, page);
  }
  if (local_ == nullptr) return;
  // The poll that was to begin with changes of keys has not come back.
  if (polled_ == Interest::kKeys && interest_ < Interest::kKeys) InvalidateAllKeys(routing);
  polled_.reset();
  interest_ = wanted;
}

bool ShardFeed::IsWanted() const {
  return wanted_ > Interest::kReplies || blocked_->size() > 0;
}

Interest ShardFeed::interest() const {
  MutexLock lock(mutex_);
  return interest_;
}

void ShardFeed::Poll() {
  const std::shared_ptr<Routing> routing = routing_.lock();
  if (routing == nullptr) return;
  EventPoll poll{.group = group_, .first_session = routing->env.options.first_session};
  NodeId source;
  std::uint64_t number = 0;
  {
    MutexLock lock(mutex_);
    if (local_ != nullptr || others_.empty() || !IsWanted() || polled_ == wanted_) return;
    if (source_ == kNoNode) ChooseNextSource();
    source = source_;
    number = ++last_poll_;
    polled_ = wanted_;
    poll.after = delivered_;
    poll.interest = interest_;
    poll.next_interest = wanted_;
  }
  routing->env.ports.transport->Call(
      source, CallKind::kForward, EncodePeerRequest(poll), routing->env.Now() + kPatienceWithPoll,
      [weak = weak_from_this(), number](const Result<std::string>& bytes) {
        const std::shared_ptr<ShardFeed> self = weak.lock();
        if (self != nullptr) self->OnPage(number, bytes ? DecodePage(*bytes) : std::nullopt);
      });
}

void ShardFeed::OnPage(std::uint64_t number, const std::optional<PolledPage>& polled) {
  const std::shared_ptr<Routing> routing = routing_.lock();
  if (routing == nullptr) return;
  {
    MutexLock lock(mutex_);
    if (!polled_ || number != last_poll_) return;
    const Interest next_interest = std::min(*polled_, wanted_);
    polled_.reset();
    if (polled) Deliver(*routing, polled->page);
    // The leader has events first. A replica that knows none may be cut off.
    const NodeId leader = polled ? polled->leader : kNoNode;
    if (leader != kNoNode && leader != source_ && leader != routing->env.options.node) {
      source_ = leader;
    } else {
      if (leader == kNoNode) ChooseNextSource();
      if (polled && !polled->page.has_more && next_interest > interest_) {
        interest_ = next_interest;
        // Usually nobody tracks yet, but CLIENT TRACKING does not wait for ever.
        if (interest_ == Interest::kKeys) InvalidateAllKeys(*routing);
      }
    }
  }
  if (polled) return Poll();
  routing->env.ports.background->PostAt(routing->env.Now() + kPauseAfterFailedPoll,
                                        [weak = weak_from_this()] {
                                          if (const auto self = weak.lock()) self->Poll();
                                        });
}

void ShardFeed::ChooseNextSource() {
  if (others_.empty()) return;
  const auto next = std::ranges::upper_bound(others_, source_);
  source_ = next == others_.end() ? others_.front() : *next;
}

void ShardFeed::Deliver(Routing& routing, const EventPage& page) {
  for (const auto& events : page.entries) {
    if (!events->users.empty()) routing.clients.users.Change(events->users);
    for (const PublishedMessage& message : events->messages) {
      if (message.is_for_shard) {
        routing.clients.subscriptions.PublishToShard(message.channel, message.text);
      } else {
        routing.clients.subscriptions.Publish(message.channel, message.text);
      }
    }
    blocked_->OnServed(events->served);
    routing.clients.tracking.OnScriptsThatRead(events->reading_scripts);
    routing.clients.tracking.OnChanges(events->changes);
    // The locks of a flush keep readers out until it is done everywhere, but not stale readers.
    if (routing.env.options.reads_are_stale &&
        std::ranges::any_of(events->changes, &KeyChange::is_repeated)) {
      InvalidateAllKeys(routing);
    }
    PublishKeyEvents(events->changes, routing.env.settings.keyspace_events.load(),
                     routing.clients.subscriptions);
  }
  if (page.lost_through) blocked_->OnRepliesLost(*page.lost_through);
  if (page.lacks_keys && interest_ == Interest::kKeys) InvalidateAllKeys(routing);
  delivered_ = page.through;
  ReleaseWriters(routing);
}

void ShardFeed::AwaitChanges(Routing& routing, LogIndex through, UniqueFunction<void()> done) {
  {
    MutexLock lock(mutex_);
    if (local_ == nullptr) {
      writers_.push_back({through, routing.env.Now() + kWaitForChangesMax, std::move(done)});
      return ReleaseWriters(routing);
    }
  }
  routing.router.CatchUp(group_, [done = std::move(done)](const Status&) mutable { done(); });
}

void ShardFeed::ReleaseWriters(Routing& routing) {
  while (!writers_.empty() &&
         (writers_.front().through <= delivered_ || writers_.front().until <= routing.env.Now())) {
    writers_.front().done();
    writers_.pop_front();
  }
}

void ShardFeed::OnPoll(Routing& routing, NodeId from, const EventPoll& poll, HeldPolls::Send send) {
  polls_.Add(from, poll, routing.env.Now(), std::move(send));
  AnswerPolls(routing);
}

void ShardFeed::AnswerPolls(Routing& routing) {
  if (polls_.empty()) return;
  polls_.Answer(routing.router.FindReplica(group_), routing.env.Now());
}

void ShardFeed::OnEvents() {
  const std::shared_ptr<Routing> routing = routing_.lock();
  if (routing == nullptr) return;
  AnswerPolls(*routing);
  MutexLock lock(mutex_);
  if (local_ != nullptr) Deliver(*routing, local_->events.Read(delivered_));
}

void ShardFeed::OnStateReplaced() {
  OnEvents();
  if (const auto routing = routing_.lock()) routing->clients.ReadUsers(group_);
}

void ShardFeed::OnNewTerm() {
  blocked_->OnNewTerm();
}

}  // namespace seshat
