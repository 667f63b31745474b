#include "seshat/routing/broadcast.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "seshat/ports/turn.h"
#include "seshat/routing/stage_messages.h"

namespace seshat {
namespace {

constexpr Duration kNodeTimeout = std::chrono::seconds(1);
constexpr std::size_t kBroadcastBytesMax = 64 << 10;

// A node without subscribers is awaited until its oldest unanswered request has this age. So a
// healthy node counts even a subscriber that it has not announced yet.
constexpr Duration kNodeLateAfter = std::chrono::milliseconds(20);
// Publishers that do not wait for a node would fill its connection. If it has no subscribers, it
// gets no more while its backlog is this old and has one of these sizes.
constexpr Duration kNodeStalledAfter = std::chrono::milliseconds(250);
constexpr std::size_t kUnansweredRequestsMax = 1024;
constexpr std::size_t kUnansweredBytesMax = 4 << 20;

}  // namespace

// The broadcasts of one lane. It lives while any is in flight.
// Threads: owned by the lane's executor.
class Broadcaster : public std::enable_shared_from_this<Broadcaster> {
 public:
  explicit Broadcaster(ShardCalls calls) : calls_(std::move(calls)) {}

  Future<std::vector<Reply>> Add(const CommandSpec& spec, Arguments arguments,
                                 std::uint64_t message_number);
  void AfterMessages(UniqueFunction<void()> done);
  bool IsLate() const;

 private:
  // Commands that share one request to each node.
  struct SharedCommands {
    // One node has answered, or is no longer awaited.
    void CountDown() {
      if (--awaited > 0) return;
      for (std::size_t i = 0; i < promises.size(); ++i) promises[i](std::move(replies[i]));
      for (UniqueFunction<void()>& done : std::exchange(followers, {})) done();
    }

    std::vector<std::string> commands;
    std::vector<Future<std::vector<Reply>>::Promise> promises;  // one for each command
    std::vector<std::vector<Reply>> replies;                    // likewise
    std::vector<UniqueFunction<void()>> followers;              // at most one for each connection
    std::size_t bytes = 0;
    bool is_pubsub = false;
    bool publishes = false;
    std::size_t awaited = 1;  // nodes, and Send itself
  };
  struct Unanswered {
    MonotonicTime sent_at = {};
    std::size_t bytes = 0;
    std::shared_ptr<SharedCommands> waiter = {};  // null: the answer is not awaited
  };
  struct NodeBacklog {
    bool IsFull() const {
      return requests.size() >= kUnansweredRequestsMax || bytes >= kUnansweredBytesMax;
    }

    std::list<Unanswered> requests;  // oldest first
    std::size_t bytes = 0;
  };

  void Send();
  void SendTo(NodeId node, const std::string& request,
              const std::shared_ptr<SharedCommands>& batch);
  void OnAnswer(NodeId node, std::list<Unanswered>::iterator request, const ForwardReply& answer);
  // Whether `node` is `lag` behind, and has no subscribers or cannot be expected to count them.
  bool MayLeaveBehind(NodeId node, Duration lag);
  // One timer serves all requests.
  void ArmTimer();
  void StopAwaitingLateNodes();

  const ShardCalls calls_;
  std::shared_ptr<SharedCommands> next_;  // leaves when the turn ends
  std::weak_ptr<SharedCommands> last_messages_;
  std::map<NodeId, NodeBacklog> backlogs_;
  bool is_timer_armed_ = false;
};

Future<std::vector<Reply>> Broadcaster::Add(const CommandSpec& spec, Arguments arguments,
                                            std::uint64_t message_number) {
  std::string command = EncodeClientCommand(0, arguments);
  // Also without a number, so that no earlier message follows this one from a log that lags.
  const std::uint64_t sent_below = calls_.lane().message_numbers().released_below();
  if (IsPublish(spec) && (message_number != 0 || sent_below > 1)) {
    AppendOrigin(command, {.session = calls_.lane().session(),
                           .number = message_number,
                           .answered_below = sent_below});
  }
  // The replies of other commands may be large.
  const bool may_share = IsPublish(spec);
  while (next_ && (!may_share || next_->bytes + command.size() > kBroadcastBytesMax)) Send();
  if (!next_) next_ = std::make_shared<SharedCommands>();
  Future<std::vector<Reply>> replies;
  next_->is_pubsub = Has(spec.flags, CommandFlag::kPubSub);
  next_->publishes = IsPublish(spec);
  next_->bytes += command.size();
  next_->commands.push_back(std::move(command));
  next_->promises.push_back(PromiseOf(replies));
  next_->replies.emplace_back();
  if (may_share) {
    last_messages_ = next_;
    Turn::Defer(Turn::Step::kWork, this, [self = shared_from_this()] { self->Send(); });
  } else {
    Send();
  }
  return replies;
}

void Broadcaster::AfterMessages(UniqueFunction<void()> done) {
  const std::shared_ptr<SharedCommands> last = last_messages_.lock();
  if (last == nullptr || last->awaited == 0) return done();
  last->followers.push_back(std::move(done));
}

bool Broadcaster::IsLate() const {
  return std::ranges::any_of(backlogs_, [&](const auto& backlog) {
    const std::list<Unanswered>& requests = backlog.second.requests;
    return !requests.empty() && calls_.Now() - requests.front().sent_at >= kNodeLateAfter &&
           calls_.routing().subscribers.MayHaveSubscribers(backlog.first);
  });
}

void Broadcaster::Send() {
  const std::shared_ptr<SharedCommands> batch = std::exchange(next_, nullptr);
  if (!batch) return;
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  MissedMessages& counts = calls_.routing().missed_messages;
  const auto count = batch->publishes ? counts.Sent(table->state().feature_level) : std::nullopt;
  const std::string request =
      EncodePeerRequest(ForwardRequest{.group = kFirstDataGroup,
                                       .commands = std::move(batch->commands),
                                       .version = RespVersion::kResp3,
                                       .time_left = kNodeTimeout,
                                       .broadcasts = count});
  for (const ClusterMember& member : table->state().members) {
    if (member.id != calls_.env().options.node) SendTo(member.id, request, batch);
  }
  if (count) counts.OnSent();
  batch->CountDown();
}

void Broadcaster::SendTo(NodeId node, const std::string& request,
                         const std::shared_ptr<SharedCommands>& batch) {
  NodeBacklog& backlog = backlogs_[node];
  const bool is_awaited = !batch->is_pubsub || !MayLeaveBehind(node, kNodeLateAfter);
  if (!is_awaited && backlog.IsFull() && MayLeaveBehind(node, kNodeStalledAfter)) return;
  const auto sent = backlog.requests.insert(
      backlog.requests.end(), Unanswered{.sent_at = calls_.Now(), .bytes = request.size()});
  backlog.bytes += sent->bytes;
  if (is_awaited) {
    sent->waiter = batch;
    ++batch->awaited;
    ArmTimer();
  }
  calls_.routing().Forward(
      node, request, sent->sent_at + kNodeTimeout,
      calls_.lane().Bind([self = shared_from_this(), node, sent](const ForwardReply& answer) {
        self->OnAnswer(node, sent, answer);
      }));
}

void Broadcaster::OnAnswer(NodeId node, std::list<Unanswered>::iterator request,
                           const ForwardReply& answer) {
  const std::shared_ptr<SharedCommands> batch = std::move(request->waiter);
  NodeBacklog& backlog = backlogs_[node];
  backlog.bytes -= request->bytes;
  backlog.requests.erase(request);
  if (!batch && !answer.replies.empty()) calls_.routing().subscribers.OnHeardFrom(node);
  if (!batch) return;
  if (answer.replies.size() == batch->replies.size()) {
    for (std::size_t i = 0; i < answer.replies.size(); ++i) {
      batch->replies[i].push_back(DecodeForwardedReply(answer.replies[i]));
    }
  }
  batch->CountDown();
}

bool Broadcaster::MayLeaveBehind(NodeId node, Duration lag) {
  const NodeBacklog& backlog = backlogs_[node];
  if (backlog.requests.empty() || calls_.Now() - backlog.requests.front().sent_at < lag)
    return false;
  const SubscriberDirectory& directory = calls_.routing().subscribers;
  return !directory.MayHaveSubscribers(node) ||
         (directory.IsUnresponsive(node) && !backlog.IsFull());
}

void Broadcaster::ArmTimer() {
  if (std::exchange(is_timer_armed_, true)) return;
  calls_.lane().PushAt(calls_.Now() + kNodeLateAfter,
                       [self = shared_from_this()] { self->StopAwaitingLateNodes(); });
}

void Broadcaster::StopAwaitingLateNodes() {
  is_timer_armed_ = false;
  std::vector<std::shared_ptr<SharedCommands>> released;
  for (auto& [node, backlog] : backlogs_) {
    const bool is_late = MayLeaveBehind(node, kNodeLateAfter);
    for (Unanswered& request : backlog.requests) {
      if (!request.waiter || !request.waiter->is_pubsub) continue;
      is_late ? released.push_back(std::exchange(request.waiter, nullptr)) : ArmTimer();
    }
  }
  for (const auto& batch : released) batch->CountDown();  // may start further broadcasts
}

Future<std::vector<Reply>> Broadcast(const ShardCalls& calls, const CommandSpec& spec,
                                     Arguments arguments, std::uint64_t message_number) {
  std::shared_ptr<Broadcaster> broadcaster = calls.lane().broadcaster().lock();
  if (!broadcaster) calls.lane().broadcaster() = broadcaster = std::make_shared<Broadcaster>(calls);
  return broadcaster->Add(spec, arguments, message_number);
}

Future<CallStatus> AwaitLoggedMessages(const ShardCalls& calls, GroupId group, LogIndex through) {
  Routing& routing = calls.routing();
  std::vector<Future<CallStatus>> nodes;
  const std::shared_ptr<const RoutingTable> table = calls.table();
  for (const ClusterMember& member : table->state().members) {
    const bool is_own = member.id == routing.env.options.node;
    if (is_own ? routing.clients.subscriptions.empty()
               : !routing.subscribers.MayHaveSubscribers(member.id) ||
                     routing.subscribers.IsUnresponsive(member.id)) {
      continue;
    }
    auto done = [tell = calls.lane().Bind(PromiseOf(nodes.emplace_back()))](
                    const auto&... /*answer*/) mutable { tell(CallStatus()); };
    if (is_own) {
      routing.events->AwaitMessages(group, through, std::move(done));
    } else {
      routing.Ask(member.id, {.awaited_group = group, .awaited_index = through}, std::move(done));
    }
  }
  return AwaitAll(std::move(nodes));
}

bool AreBroadcastsLate(IoLane& lane) {
  const std::shared_ptr<Broadcaster> broadcaster = lane.broadcaster().lock();
  return broadcaster != nullptr && broadcaster->IsLate();
}

void AfterBroadcastMessages(IoLane& lane, UniqueFunction<void()> done) {
  const std::shared_ptr<Broadcaster> broadcaster = lane.broadcaster().lock();
  if (broadcaster == nullptr) return done();
  broadcaster->AfterMessages(std::move(done));
}

}  // namespace seshat
