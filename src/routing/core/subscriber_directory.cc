#include "seshat/routing/subscriber_directory.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "seshat/routing/routing.h"

namespace seshat {
namespace {

constexpr Duration kNoticeInterval = std::chrono::seconds(1);
// While a node has been silent for this long, each tick sends a notice. It may have stopped in the
// middle of a broadcast, which the others learn from the first notice that passes its count on.
constexpr Duration kFreshSilenceMin = std::chrono::milliseconds(1500);
constexpr Duration kFreshSilenceMax = std::chrono::seconds(4);
// Clients that subscribe and unsubscribe all the time wait for only one announcement.
constexpr Duration kSubscriberLinger = std::chrono::seconds(2);

}  // namespace

bool SubscriberDirectory::MayHaveSubscribers(NodeId node) const {
  MutexLock lock(mutex_);
  const auto found = notices_.find(node);
  return found == notices_.end() || found->second.has_subscribers;
}

bool SubscriberDirectory::IsUnresponsive(NodeId node) const {
  MutexLock lock(mutex_);
  const auto found = contacts_.find(node);
  return found != contacts_.end() && found->second.is_unresponsive;
}

void SubscriberDirectory::OnHeardFrom(NodeId node) {
  MutexLock lock(mutex_);
  contacts_[node] = {.heard_at = routing_.env.Now()};
}

void SubscriberDirectory::OnNotice(const SubscriberNotice& notice) {
  if (routing_.env.Cluster()->FindMember(notice.node) == nullptr) return;
  OnHeardFrom(notice.node);
  for (const BroadcastCount& count : notice.broadcasts) {
    routing_.missed_messages.OnCount(count, /*is_broadcast=*/false);
  }
  MutexLock lock(mutex_);
  SubscriberNotice& known = notices_[notice.node];
  if (notice.first_session != known.first_session || notice.sequence > known.sequence)
    known = notice;
}

bool SubscriberDirectory::Announce(UniqueFunction<void()> told) {
  std::vector<NodeId> nodes = Recipients();
  NodeQuestion question;
  {
    MutexLock lock(mutex_);
    subscribed_at_ = routing_.env.Now();
    if (std::exchange(is_announced_, true)) nodes.clear();
    untold_ += nodes.size();
    if (untold_ == 0) return false;
    waiters_.push_back(std::move(told));
    question.subscribers = NextNotice();
  }
  for (const NodeId node : nodes) Notify(node, question, [this] { OnTold(); });
  return true;
}

void SubscriberDirectory::OnTold() {
  std::vector<UniqueFunction<void()>> waiters;
  {
    MutexLock lock(mutex_);
    if (--untold_ > 0) return;
    subscribed_at_ = routing_.env.Now();
    waiters.swap(waiters_);
  }
  for (UniqueFunction<void()>& told : waiters) told();
}

void SubscriberDirectory::Tick() {
  const MonotonicTime now = routing_.env.Now();
  const bool has_subscribers = !routing_.clients.subscriptions.empty();
  NodeQuestion question;
  {
    MutexLock lock(mutex_);
    if (has_subscribers || untold_ > 0) subscribed_at_ = now;
    const auto has_fallen_silent = [&](const auto& contact) {
      const Duration silence = now - contact.second.heard_at;
      return silence > kFreshSilenceMin && silence < kFreshSilenceMax;
    };
    if (now < next_notice_at_ && std::ranges::none_of(contacts_, has_fallen_silent)) return;
    next_notice_at_ = now + kNoticeInterval;
    if (now - subscribed_at_ >= kSubscriberLinger) is_announced_ = false;
    question.subscribers = NextNotice();
  }
  for (const NodeId node : Recipients()) Notify(node, question, [] {});
}

void SubscriberDirectory::Notify(NodeId node, const NodeQuestion& question,
                                 UniqueFunction<void()> done) {
  auto on_answer = [this, node, sent_at = routing_.env.Now(),
                    done = std::move(done)](const std::optional<NodeAnswer>& answer) mutable {
    if (answer) {
      OnHeardFrom(node);
    } else {
      MutexLock lock(mutex_);
      Contact& contact = contacts_[node];
      // Calls that fail at once delay nobody.
      contact.is_unresponsive =
          routing_.env.Now() - std::max(sent_at, contact.heard_at) >= Routing::kQuestionTimeout;
    }
    done();
  };
  routing_.Ask(node, question, std::move(on_answer));
}

std::vector<NodeId> SubscriberDirectory::Recipients() const {
  const std::shared_ptr<const ClusterState> state = routing_.env.Cluster();
  std::vector<NodeId> nodes;
  for (const ClusterMember& member : state->members) {
    if (member.id != routing_.env.options.node) nodes.push_back(member.id);
  }
  return nodes;
}

SubscriberNotice SubscriberDirectory::NextNotice() {
  std::vector<BroadcastCount> counts = routing_.missed_messages.OfQuietSenders();
  if (const auto own = routing_.missed_messages.Sent(routing_.env.Cluster()->feature_level)) {
    counts.push_back(*own);
  }
  return {.node = routing_.env.options.node,
          .first_session = routing_.env.options.first_session,
          .sequence = ++sequence_,
          .has_subscribers = is_announced_,
          .broadcasts = std::move(counts)};
}

}  // namespace seshat
