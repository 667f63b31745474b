#include "seshat/routing/leader_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

namespace seshat {
namespace {

// Two nodes may point at each other for a while.
constexpr std::size_t kHintsMax = 3;
// A leader that has handed over answers sooner. The transport takes seconds to notice a pause or a
// partition.
constexpr Duration kSilentLeaderTimeout = std::chrono::milliseconds(300);
// Each attempt sends the whole request, so a large one backs off from a leader that has no room.
constexpr Duration kResendDelayPerByte = std::chrono::nanoseconds(250);
constexpr Duration kResendDelayMax = std::chrono::milliseconds(500);

}  // namespace

MonotonicTime HoldDeadline(const ServiceOptions& options, MonotonicTime deadline) {
  return deadline - std::min<Duration>(std::chrono::seconds(1), options.request_timeout / 4);
}

MonotonicTime QueueDeadline(const ServiceOptions& options, MonotonicTime deadline) {
  return deadline - options.request_timeout / 4;
}

std::string InSeconds(Duration span) {
  return fmt::format("{} s", std::chrono::duration<double>(span).count());
}

void LeaderClient::BeginRequest(std::shared_ptr<LeaderClient> self) {
  self_ = self;
  lane_.Watch(std::move(self));
  Attempt();
}

void LeaderClient::EndRequest() {
  has_ended_ = true;
  lane_.Unwatch(*this);
}

void LeaderClient::Attempt(Credit credit) {
  if (leaderless_since_) attempted_at_ = routing_.env.Now();
  if (ServeHere()) return;
  const NodeId to = ChooseNode();
  to == kNoNode ? WaitForLeader() : Call(to, std::move(credit));
}

// The hint, else whom this node's replica follows. Without a current replica the last known leader,
// then each replica in turn.
NodeId LeaderClient::ChooseNode() {
  const NodeId self = routing_.env.options.node;
  NodeId leader = std::exchange(hint_, kNoNode);
  if (leader == kNoNode && replica() != nullptr) leader = replica()->Leader();
  if (leader == kNoNode && !HasCurrentReplica(*route_, self)) {
    std::vector<NodeId> others = route_->replicas;
    std::erase(others, self);
    if (guesses_ == 0) leader = routing_.leaders.LeaderOf(route_->id);
    if (leader == kNoNode && !others.empty()) leader = others[guesses_ % others.size()];
    ++guesses_;
  }
  return leader == self ? kNoNode : leader;
}

void LeaderClient::Call(NodeId to, Credit credit) {
  called_ = to;
  call_overdue_at_ = routing_.env.Now() + call_timeout_factor_ * kSilentLeaderTimeout;
  const CreditAmount amount{.bytes = WindowBytes()};
  if (amount.bytes > 0 && !credit) credit = routing_.windows.Of(to).TryAcquire(amount);
  if (amount.bytes > 0 && !credit) {
    awaits_credit_ = true;
    return routing_.windows.Of(to).Acquire(
        amount, kNever, lane_.Bind([weak = self_, number = call_number_](Credit granted) {
          const std::shared_ptr<LeaderClient> self = weak.lock();
          if (self != nullptr && self->call_number_ == number) self->OnCredit(std::move(granted));
        }));
  }
  std::string request = EncodePeerRequest(BeginForward());
  forwarded_bytes_ = request.size();
  routing_.Forward(to, std::move(request), deadline(),
                   lane_.Bind([self = self_.lock(), number = call_number_,
                               credit = std::move(credit)](ForwardReply reply) {
                     if (self->call_number_ == number) self->EndCall(std::move(reply));
                   }));
}

// Without a credit, the wait was given up for a new leader.
void LeaderClient::OnCredit(Credit credit) {
  ++call_number_;
  call_overdue_at_ = kNever;
  awaits_credit_ = false;
  if (has_ended_) return;
  if (!may_be_applied_ && routing_.env.Now() >= QueueDeadline(routing_.env.options, deadline())) {
    return GiveUp(
        Error(ErrorCode::kResourceExhausted,
              fmt::format("timed out behind other requests to node {} (limits.request_ms_max)",
                          called_.value())));
  }
  hint_ = credit ? called_ : kNoNode;
  leaderless_since_.reset();
  Attempt(std::move(credit));
}

void LeaderClient::EndCall(ForwardReply reply) {
  ++call_number_;
  call_overdue_at_ = kNever;
  EndForward();
  if (has_ended_) return;
  switch (reply.status) {
    case ForwardReply::Status::kNotLeader:
      return FollowHint(called_, reply.leader);
    case ForwardReply::Status::kBusy:
      return WaitForRoom(Error(ErrorCode::kResourceExhausted, std::move(reply.message)));
    case ForwardReply::Status::kOutcomeUnknown:
      may_be_applied_ = true;
      return WaitForLeader();
    case ForwardReply::Status::kDone:
      // Any replica serves reads, and names the leader.
      if (replica() == nullptr)
        routing_.leaders.Note(route_->id, reply.leader == kNoNode ? called_ : reply.leader);
      [[fallthrough]];
    case ForwardReply::Status::kRefused:
      return OnForwarded(called_, std::move(reply));
  }
}

void LeaderClient::OnLate(MonotonicTime now) {
  if (has_ended_ || !IsLate(now)) return;
  if (deadline() <= now) return OnDeadline();
  if (!std::exchange(awaits_replica_, false)) return OnCallOverdue();
  ++call_number_;
  may_be_applied_ = true;
  Attempt();
}

void LeaderClient::OnCallOverdue() {
  // The balancer tells of a new leader too, but only after its next round of reports.
  if (!HasCurrentReplica(*route_, routing_.env.options.node)) {
    for (const NodeId node : route_->replicas) {
      if (node != called_) routing_.leaders.FindLeadersOn(node);
    }
  }
  const NodeId leader = routing_.leaders.LeaderOf(route_->id);
  if (leader == kNoNode || leader == called_) return;
  call_timeout_factor_ *= 2;  // if the directory is wrong, a long command must still finish
  guesses_ = 0;
  if (awaits_credit_) return OnCredit({});
  EndCall({.status = ForwardReply::Status::kOutcomeUnknown});
}

void LeaderClient::FollowHint(NodeId asked, NodeId hint) {
  if (hint == kNoNode || hint == asked || ++hints_followed_ > kHintsMax) return WaitForLeader();
  hint_ = hint;
  Attempt();
}

std::string LeaderClient::WhyNoLeader() const {
  return fmt::format("no leader for shard {} within {}", route_->id.value(),
                     InSeconds(routing_.env.options.leaderless_wait));
}

void LeaderClient::WaitForLeader() {
  const ServiceOptions& options = routing_.env.options;
  const MonotonicTime now = routing_.env.Now();
  hints_followed_ = 0;
  // A write whose attempt has lasted has had a leader, so this is the beginning of another wait.
  // The attempt of a read may itself have been a wait for one.
  const bool has_had_leader = may_be_applied_ && now - attempted_at_ >= options.leaderless_wait / 2;
  if (!leaderless_since_ || has_had_leader) leaderless_since_ = now;
  if (now - *leaderless_since_ >= options.leaderless_wait) {
    return GiveUp(Error(ErrorCode::kUnavailable, WhyNoLeader()));
  }
  // Giving up a request that may have been applied would leave its outcome unknown.
  if (routing_.parked_commands.fetch_add(1) >= options.parked_commands_max && !may_be_applied_) {
    routing_.parked_commands.fetch_sub(1);
    return GiveUp(Error(ErrorCode::kUnavailable,
                        fmt::format("no leader for shard {}, and {} commands wait for one already",
                                    route_->id.value(), options.parked_commands_max)));
  }
  is_parked_ = true;
  RetrySoon();
}

void LeaderClient::WaitForRoom(const Error& why) {
  const ServiceOptions& options = routing_.env.options;
  const MonotonicTime now = routing_.env.Now();
  if (!full_since_) full_since_ = now;
  leaderless_since_.reset();
  // Giving up a request that may have been applied would leave its outcome unknown.
  const MonotonicTime gives_up_at =
      may_be_applied_
          ? kNever
          : std::min(*full_since_ + options.leaderless_wait, HoldDeadline(options, deadline()));
  if (now >= gives_up_at) return GiveUp(why);
  const Duration for_size = static_cast<Duration::rep>(forwarded_bytes_) * kResendDelayPerByte;
  retry_at_ =
      std::min(now + std::min({now - *full_since_, for_size, kResendDelayMax}), gives_up_at);
  RetrySoon();
}

void LeaderClient::Retry() {
  if (std::exchange(is_parked_, false)) routing_.parked_commands.fetch_sub(1);
  if (has_ended_) return;
  if (routing_.env.Now() < retry_at_) return RetrySoon();
  // A replica may have been opened or closed here.
  const std::shared_ptr<const RoutingTable>& newest = lane_.Table(routing_.router);
  if (const ShardRoute* const route = newest->FindGroup(route_->id)) {
    if (route->replica.group != route_->replica.group) OnReplicaChanged();
    table_ = newest;
    route_ = route;
  }
  newest->state().HasEnded(route_->id) ? OnShardRemoved() : Attempt();
}

void LeaderClient::OnShardRemoved() {
  GiveUp(Error(ErrorCode::kUnavailable, fmt::format("shard {} was removed", route_->id.value())));
}

}  // namespace seshat
