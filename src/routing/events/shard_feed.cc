#include "events/shard_feed.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <utility>

namespace seshat {
namespace {

// A live replica replies within a second, but a large page can take longer to arrive.
constexpr Duration kPollTimeoutMin = std::chrono::seconds(2);
constexpr Duration kPollTimeoutMax = std::chrono::seconds(32);
constexpr Duration kPauseAfterFailedPoll = std::chrono::milliseconds(50);
// An answer without news tells the asker that this node lives, and who leads.
constexpr Duration kPollHoldTime = std::chrono::milliseconds(600);
// Less than the time that another node waits for the answer.
constexpr Duration kWaitForMessagesMax = std::chrono::milliseconds(800);
constexpr std::size_t kEventPageBytes = 1 << 20;

bool ConcernsOtherNodes(const ClientEvents& events, std::uint64_t first_session) {
  return !events.messages.empty() ||
         std::ranges::any_of(events.served, [&](const ServedClient& served) {
           return served.session - first_session >= kSessionsOfANode;
         });
}

// A replica that catches up must not bring old messages of pipelines to new subscribers.
bool IsReplayed(const Routing& routing, GroupId group, const PublishedMessage& message) {
  if (message.logged_at == UnixMillis()) return false;
  const std::shared_ptr<ShardGroup> replica = routing.router.FindReplica(group).group;
  if (replica == nullptr) return true;
  const Environment& env = routing.env;
  const Duration age_max = std::min(env.Now() - env.started_at, env.options.request_timeout);
  return replica->CurrentStamp().value - message.logged_at.value >
         age_max / std::chrono::milliseconds(1);
}

}  // namespace

ShardFeed::ShardFeed(Routing& routing, std::shared_ptr<IoLane> lane, GroupId group,
                     Interest interest)
    : routing_(routing),
      group_(group),
      blocked_(std::make_shared<BlockedClients>(routing, std::move(lane), group)),
      interest_(interest),
      wanted_(interest),
      poll_timeout_(kPollTimeoutMin) {}

void ShardFeed::Follow(const ShardRoute& route, Interest wanted) {
  MutexLock lock(mutex_);
  ReleaseWriters();
  wanted_ = wanted;
  interest_ = std::min(interest_, wanted);
  // To raise the interest again takes a new poll: the replica may hold this one.
  if (polled_) polled_ = std::min(*polled_, wanted);
  others_ = route.replicas;
  std::erase(others_, routing_.env.options.node);
  if (group_ == kFirstDataGroup) others_.clear();  // every node has it, or is about to

  if (local_ != nullptr) Deliver(local_->events.Read(delivered_));
  if (!HasCurrentReplica(route, routing_.env.options.node)) {
    local_ = nullptr;
  } else if (local_ != route.replica.info) {
    // A replica that began with a snapshot lacks events which the others still have.
    const EventPage page = route.replica.info->events.Read(delivered_);
    const bool has_gap = interest_ == Interest::kKeys ? page.lacks_keys : !!page.lost_through;
    local_ = has_gap && IsWanted() && !others_.empty() ? nullptr : route.replica.info;
    if (local_ != nullptr) Deliver(page);
  }
  if (local_ == nullptr) return;
  // The poll that was to begin with changes of keys has not come back.
  if (polled_ == Interest::kKeys && interest_ < Interest::kKeys) InvalidateAllKeys();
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
  EventPoll poll{.group = group_, .first_session = routing_.env.options.first_session};
  const NodeId leader = routing_.leaders.LeaderOf(group_);
  NodeId source;
  std::uint64_t number = 0;
  MonotonicTime deadline;
  {
    MutexLock lock(mutex_);
    if (local_ != nullptr || others_.empty() || !IsWanted()) {
      known_leader_ = kNoNode;  // so that polls resume at the leader: source_ may fail meanwhile
      return;
    }
    // A former leader may be unreachable, and its poll would take seconds to time out.
    const bool has_new_leader = std::exchange(known_leader_, leader) != leader &&
                                leader != source_ && std::ranges::binary_search(others_, leader);
    if (polled_ == wanted_ && !has_new_leader) return;
    if (has_new_leader) source_ = leader;
    if (source_ == kNoNode) ChooseNextSource();
    source = source_;
    number = ++last_poll_;
    polled_ = wanted_;
    polled_at_ = routing_.env.Now();
    deadline = polled_at_ + poll_timeout_;
    poll.after = delivered_;
    poll.interest = interest_;
    poll.next_interest = wanted_;
  }
  routing_.env.ports.transport->Call(source, CallKind::kForward, EncodePeerRequest(poll), deadline,
                                     WhileAlive([this, number](const Result<std::string>& bytes) {
                                       OnPage(number, bytes ? DecodePage(*bytes) : std::nullopt);
                                     }));
}

void ShardFeed::OnPage(std::uint64_t number, const std::optional<PolledPage>& polled) {
  {
    MutexLock lock(mutex_);
    if (!polled_ || number != last_poll_) return;
    const Interest next_interest = *polled_;
    polled_.reset();
    // With a fixed timeout, a page that takes longer would be requested again without end.
    poll_timeout_ = std::clamp(2 * (routing_.env.Now() - polled_at_),
                               polled ? kPollTimeoutMin : poll_timeout_, kPollTimeoutMax);
    if (polled) Deliver(polled->page);
    // The leader has events first. A replica that knows none may be cut off.
    const NodeId leader = polled ? polled->leader : kNoNode;
    if (leader != kNoNode && leader != source_ && leader != routing_.env.options.node) {
      source_ = leader;
    } else {
      if (leader == kNoNode) ChooseNextSource();
      if (polled && !polled->page.has_more && next_interest > interest_) {
        interest_ = next_interest;
        // Usually nobody tracks yet, but CLIENT TRACKING does not wait for ever.
        if (interest_ == Interest::kKeys) InvalidateAllKeys();
      }
    }
  }
  if (polled) return Poll();
  routing_.env.ports.background->PostAt(routing_.env.Now() + kPauseAfterFailedPoll,
                                        WhileAlive([this] { Poll(); }));
}

void ShardFeed::ChooseNextSource() {
  if (others_.empty()) return;
  const auto next = std::ranges::upper_bound(others_, source_);
  source_ = next == others_.end() ? others_.front() : *next;
}

std::uint64_t ShardFeed::PublishedEventKinds() const {
  const Environment& env = routing_.env;
  const std::uint64_t kinds = env.settings.keyspace_events.load();
  if (kinds == 0 || env.options.redis_mode != RedisMode::kCluster) return kinds;
  const std::shared_ptr<const MasterMap> masters = routing_.leaders.Masters();
  return masters->OfShard(group_) == masters->OfNode(env.options.node) ? kinds : 0;
}

void ShardFeed::DeliverEntry(const ClientEvents& events, std::uint64_t event_kinds) {
  LocalClients& clients = routing_.clients;
  if (!events.users.empty()) clients.users.Change(events.users);
  auto message = events.messages.begin();
  const auto publish_messages = [&](std::size_t changes_done) {
    for (; message != events.messages.end() && message->changes_before <= changes_done; ++message) {
      if (!IsReplayed(routing_, group_, *message)) routing_.message_copies.Publish(*message);
    }
  };
  publish_messages(0);
  blocked_->OnServed(events.served);
  concerns_others_ |= ConcernsOtherNodes(events, routing_.env.options.first_session);
  clients.tracking.OnChanges(events.changes);
  // The locks of a flush keep readers out until it is done everywhere, but not stale readers.
  if (routing_.env.options.reads_are_stale &&
      std::ranges::any_of(events.changes, &KeyChange::is_repeated)) {
    InvalidateAllKeys();
  }
  for (std::size_t i = 0; event_kinds != 0 && i < events.changes.size(); ++i) {
    publish_messages(i);
    clients.subscriptions.PublishKeyEvents({&events.changes[i], 1}, event_kinds);
  }
  publish_messages(SIZE_MAX);
}

void ShardFeed::Deliver(const EventPage& page) {
  // A new shard begins with a snapshot, which skips no event.
  if (page.lost_through && interest_ >= Interest::kMessages && delivered_ != LogIndex()) {
    routing_.clients.DisconnectSubscribers(routing_.env.Now());
  }
  const std::uint64_t event_kinds = PublishedEventKinds();
  for (const auto& events : page.entries) DeliverEntry(*events, event_kinds);
  if (page.lost_through) blocked_->OnRepliesLost(*page.lost_through);
  if (page.lacks_keys && interest_ == Interest::kKeys) InvalidateAllKeys();
  delivered_ = page.through;
  ReleaseWriters();
}

void ShardFeed::AwaitChanges(LogIndex through, UniqueFunction<void()> done) {
  {
    MutexLock lock(mutex_);
    if (local_ == nullptr) {
      writers_.push_back({through, routing_.env.Now() + kWaitForChangesMax, std::move(done)});
      return ReleaseWriters();
    }
  }
  routing_.router.CatchUp(group_, [done = std::move(done)](const Status&) mutable { done(); });
}

void ShardFeed::AwaitMessages(LogIndex through, UniqueFunction<void()> done) {
  MutexLock lock(mutex_);
  // A stalled replica delays one writer, and not all that follow.
  if (through <= delivered_ || delivered_ < overdue_) return done();
  writers_.push_back({through, routing_.env.Now() + kWaitForMessagesMax, std::move(done)});
}

void ShardFeed::ReleaseWriters() {
  while (!writers_.empty() &&
         (writers_.front().through <= delivered_ || writers_.front().until <= routing_.env.Now())) {
    overdue_ = std::max(overdue_, writers_.front().through);
    writers_.front().done();
    writers_.pop_front();
  }
}

void ShardFeed::InvalidateAllKeys() {
  routing_.clients.tracking.OnChanges({{{.is_flush = true}}});
}

void ShardFeed::OnPoll(NodeId from, const EventPoll& poll, UniqueFunction<void(std::string)> send) {
  const MonotonicTime now = routing_.env.Now();
  HeldPoll held{poll, poll.next_interest > poll.interest ? now : now + kPollHoldTime,
                std::move(send)};
  {
    MutexLock lock(polls_mutex_);
    std::swap(polls_[from], held);
  }
  if (held.send) held.send("");
  AnswerPolls();
}

void ShardFeed::AnswerPolls() {
  if (MutexLock lock(polls_mutex_); polls_.empty()) return;
  const GroupReplica replica = routing_.router.FindReplica(group_);
  const MonotonicTime now = routing_.env.Now();
  const bool has_replica = replica.info != nullptr;
  std::vector<std::pair<HeldPoll, EventPage>> due;
  {
    MutexLock lock(polls_mutex_);
    for (auto next = polls_.begin(); next != polls_.end();) {
      HeldPoll& held = next->second;
      EventPage page;
      if (has_replica) page = replica.info->events.Read(held.poll.after, kEventPageBytes);
      if (has_replica && now < held.until && !HasNews(page, held.poll)) {
        held.poll.after = page.through;
        ++next;
        continue;
      }
      due.emplace_back(std::move(held), std::move(page));
      next = polls_.erase(next);
    }
  }
  for (auto& [held, page] : due) {
    held.send(has_replica ? EncodePage(page, held.poll, replica.group->Leader()) : "");
  }
}

void ShardFeed::OnEvents() {
  const std::shared_ptr<Routing> alive = alive_.lock();
  if (alive == nullptr) return;
  AnswerPolls();
  {
    MutexLock lock(mutex_);
    if (local_ != nullptr) Deliver(local_->events.Read(delivered_));
    if (!std::exchange(concerns_others_, false)) return;
  }
  // Otherwise the clients of followers would wait for the next write or heartbeat.
  const GroupReplica replica = routing_.router.FindReplica(group_);
  if (replica.group != nullptr && replica.group->IsLeader()) replica.group->AnnounceCommit();
}

void ShardFeed::OnStateReplaced() {
  OnEvents();
  if (const auto alive = alive_.lock()) routing_.clients.ReadUsers(group_);
}

}  // namespace seshat
