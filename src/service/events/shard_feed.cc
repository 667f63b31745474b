#include "events/shard_feed.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "clients/keyspace_events.h"
#include "events/event_feeds.h"
#include "routing/node_survey.h"
#include "service_context.h"

namespace seshat {
namespace {

// A replica that lives answers within a second.
constexpr Duration kPatienceWithPoll = std::chrono::seconds(2);
constexpr Duration kPauseAfterFailedPoll = std::chrono::milliseconds(50);

void InvalidateAllKeys(ServiceContext& context) {
  context.tracking.OnChanges({{{.is_flush = true}}});
}

}  // namespace

ShardFeed::ShardFeed(const std::shared_ptr<ServiceContext>& context, std::shared_ptr<IoLane> lane,
                     GroupId group, Interest interest)
    : context_(context),
      group_(group),
      blocked_(std::make_shared<BlockedClients>(context, std::move(lane), group)),
      interest_(interest),
      wanted_(interest) {}

void ShardFeed::Follow(ServiceContext& context, const ShardRoute& route, Interest wanted) {
  MutexLock lock(mutex_);
  ReleaseWriters(context);
  wanted_ = wanted;
  interest_ = std::min(interest_, wanted);
  others_ = route.replicas;
  std::erase(others_, context.options.node);
  if (group_ == kFirstDataGroup) others_.clear();  // every node has it, or is about to

  if (local_ != nullptr) Deliver(context, local_->events.Read(delivered_));
  if (!HasCurrentReplica(route, context.options.node)) {
    local_ = nullptr;
  } else if (local_ != route.replica.info) {
    // A replica that began with a snapshot lacks events which the others still have.
    const EventPage page = route.replica.info->events.Read(delivered_);
    const bool has_gap = interest_ == Interest::kKeys ? page.lacks_keys : !!page.lost_through;
    local_ = has_gap && IsWanted() && !others_.empty() ? nullptr : route.replica.info;
    if (local_ != nullptr) Deliver(context, page);
  }
  if (local_ == nullptr) return;
  // The poll that was to begin with changes of keys has not come back.
  if (polled_ == Interest::kKeys && interest_ < Interest::kKeys) InvalidateAllKeys(context);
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
  const std::shared_ptr<ServiceContext> context = context_.lock();
  if (context == nullptr) return;
  EventPoll poll{.group = group_, .first_session = context->options.first_session};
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
  context->ports.transport->Call(
      source, CallKind::kForward, EncodeQuestion(poll),
      context->ports.clock->Now() + kPatienceWithPoll,
      [weak = weak_from_this(), number](const Result<std::string>& bytes) {
        const std::shared_ptr<ShardFeed> self = weak.lock();
        if (self != nullptr) self->OnPage(number, bytes ? DecodePage(*bytes) : std::nullopt);
      });
}

void ShardFeed::OnPage(std::uint64_t number, const std::optional<PolledPage>& polled) {
  const std::shared_ptr<ServiceContext> context = context_.lock();
  if (context == nullptr) return;
  {
    MutexLock lock(mutex_);
    if (!polled_ || number != last_poll_) return;
    const Interest next_interest = std::min(*polled_, wanted_);
    polled_.reset();
    if (polled) Deliver(*context, polled->page);
    // The leader has events first. A replica that knows none may be cut off.
    const NodeId leader = polled ? polled->leader : kNoNode;
    if (leader != kNoNode && leader != source_ && leader != context->options.node) {
      source_ = leader;
    } else {
      if (leader == kNoNode) ChooseNextSource();
      if (polled && !polled->page.has_more && next_interest > interest_) {
        interest_ = next_interest;
        // Usually nobody tracks yet, but CLIENT TRACKING does not wait for ever.
        if (interest_ == Interest::kKeys) InvalidateAllKeys(*context);
      }
    }
  }
  if (polled) return Poll();
  context->ports.background->PostAt(context->ports.clock->Now() + kPauseAfterFailedPoll,
                                    [weak = weak_from_this()] {
                                      if (const auto self = weak.lock()) self->Poll();
                                    });
}

void ShardFeed::ChooseNextSource() {
  if (others_.empty()) return;
  const auto next = std::ranges::upper_bound(others_, source_);
  source_ = next == others_.end() ? others_.front() : *next;
}

void ShardFeed::Deliver(ServiceContext& context, const EventPage& page) {
  for (const auto& events : page.entries) {
    if (!events->users.empty()) context.users.Change(events->users);
    for (const PublishedMessage& message : events->messages) {
      if (message.is_for_shard) {
        context.subscriptions.PublishToShard(message.channel, message.text);
      } else {
        context.subscriptions.Publish(message.channel, message.text);
      }
    }
    blocked_->OnServed(events->served);
    context.tracking.OnScriptsThatRead(events->reading_scripts);
    context.tracking.OnChanges(events->changes);
    // The locks of a flush keep readers out until it is done everywhere, but not stale readers.
    if (context.options.reads_are_stale &&
        std::ranges::any_of(events->changes, &KeyChange::is_repeated)) {
      InvalidateAllKeys(context);
    }
    PublishKeyEvents(events->changes, context.settings.keyspace_events.load(),
                     context.subscriptions);
  }
  if (page.lost_through) blocked_->OnRepliesLost(*page.lost_through);
  if (page.lacks_keys && interest_ == Interest::kKeys) InvalidateAllKeys(context);
  delivered_ = page.through;
  ReleaseWriters(context);
}

void ShardFeed::AwaitChanges(ServiceContext& context, LogIndex through,
                             UniqueFunction<void()> done) {
  {
    MutexLock lock(mutex_);
    if (local_ == nullptr) {
      writers_.push_back(
          {through, context.ports.clock->Now() + kWaitForChangesMax, std::move(done)});
      return ReleaseWriters(context);
    }
  }
  context.router.CatchUp(group_, [done = std::move(done)](const Status&) mutable { done(); });
}

void ShardFeed::ReleaseWriters(ServiceContext& context) {
  while (!writers_.empty() && (writers_.front().through <= delivered_ ||
                               writers_.front().until <= context.ports.clock->Now())) {
    writers_.front().done();
    writers_.pop_front();
  }
}

void ShardFeed::OnPoll(ServiceContext& context, NodeId from, const EventPoll& poll,
                       HeldPolls::Send send) {
  polls_.Add(from, poll, context.ports.clock->Now(), std::move(send));
  AnswerPolls(context);
}

void ShardFeed::AnswerPolls(ServiceContext& context) {
  if (polls_.empty()) return;
  polls_.Answer(context.router.FindReplica(group_), context.ports.clock->Now());
}

void ShardFeed::OnEvents() {
  const std::shared_ptr<ServiceContext> context = context_.lock();
  if (context == nullptr) return;
  AnswerPolls(*context);
  MutexLock lock(mutex_);
  if (local_ != nullptr) Deliver(*context, local_->events.Read(delivered_));
}

void ShardFeed::OnStateReplaced() {
  OnEvents();
  if (const auto context = context_.lock()) context->ReadUsers(group_);
}

void ShardFeed::OnNewTerm() {
  blocked_->OnNewTerm();
}

}  // namespace seshat
