#include "seshat/routing/blocked_clients.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/apply/executor.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/proposal_gate.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {
namespace {

constexpr Duration kPauseAfterFailure = std::chrono::milliseconds(100);
constexpr std::size_t kEarlyMax = 10'000;
// The replies of this period are confirmed together.
constexpr Duration kServedConfirmationDelay = std::chrono::milliseconds(250);
// A stream between two nodes that breaks is back sooner. From kFeatureLevelKeptReplies on, the
// clients of a silent member are skipped meanwhile, so they can stay for as long as a write waits.
constexpr Duration kPatienceWithSilence = std::chrono::milliseconds(700);

Reply ReplyOfEndedShard() {
  return OutcomeUnknown("the shard has ended, and this node missed the reply");
}

// A leader whose disk is nearly full takes it, too. Pre: on the lane.
Future<Reply> WriteUntilApplied(ShardCalls calls, GroupId group, std::vector<std::string> command) {
  const std::vector<std::string_view> arguments(command.begin(), command.end());
  while (calls.table()->FindGroup(group) != nullptr) {
    const Reply reply = co_await calls.Call(group, ForwardKind::kUpkeep, arguments);
    if (!reply.IsError() || calls.is_stopping()) break;
    co_await calls.SleepUntil(calls.Now() + kPauseAfterFailure);
  }
  co_return Reply::Ok();
}

// Confirms the clients of one start of `node`, and removes its others. Session 0 removes all.
std::vector<std::string> KeepWaitingCommand(NodeId node, std::uint64_t first_session) {
  return {"seshat.keepwaiting", std::to_string(node.value()), std::to_string(first_session)};
}

bool IsActiveFollower(const CoreStatus& status, NodeId node) {
  const auto follower = std::ranges::find(status.followers, node, &FollowerStatus::id);
  return follower != status.followers.end() && follower->recently_active;
}

}  // namespace

void BlockedClients::Wait(std::uint64_t number, OnReply done) {
  std::optional<Reply> reply;
  {
    MutexLock lock(mutex_);
    const auto early = early_.find(number);
    if (early != early_.end()) {
      reply = std::move(early->second);
      early_.erase(early);
    } else if (has_ended_) {
      reply = ReplyOfEndedShard();
    } else {
      waiting_.emplace(number, std::exchange(done, {}));
      if (number <= lost_through_.value()) CheckWaiting(number);
    }
  }
  if (reply) done(*std::move(reply));
}

void BlockedClients::End(std::uint64_t number, WaitingEnd why) {
  if (why == WaitingEnd::kGone) {
    MutexLock lock(mutex_);
    waiting_.erase(number);
    early_.erase(number);
  }
  const char* const reply = why == WaitingEnd::kTimeout ? "TIMEOUT" : "ERROR";
  Send({"seshat.endwaiting", std::to_string(number), why == WaitingEnd::kGone ? "GONE" : reply});
}

void BlockedClients::Confirm(std::uint64_t number) {
  const Environment& env = routing_.env;
  if (!env.KeepsAllReplies()) return;
  {
    const MutexLock lock(mutex_);
    unconfirmed_.push_back(number);
    if (unconfirmed_.size() > 1) return;
  }
  env.ports.background->PostAt(env.Now() + kServedConfirmationDelay, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->SendConfirmations();
  });
}

void BlockedClients::SendConfirmations() {
  std::vector<std::string> words{std::string(kConfirmServed)};
  const MutexLock lock(mutex_);
  for (const std::uint64_t number : std::exchange(unconfirmed_, {})) {
    words.push_back(std::to_string(number));
  }
  Send(std::move(words));
}

std::size_t BlockedClients::size() const {
  MutexLock lock(mutex_);
  return waiting_.size();
}

void BlockedClients::Send(std::vector<std::string> arguments) {
  lane_->Push([weak = alive_, lane = lane_, group = group_, arguments = std::move(arguments)] {
    if (std::shared_ptr<Routing> routing = weak.lock()) {
      WriteUntilApplied(ShardCalls(std::move(routing), lane), group, arguments);
    }
  });
}

// A leader that is cut off finds all nodes silent. Its command must not reach its successor.
void BlockedClients::ProposeKeepWaiting(NodeId node, std::uint64_t first_session) {
  auto done = [self = weak_from_this(), node, now = routing_.env.Now()](const CommandOutcome& end) {
    if (end.kind == CommandOutcome::Kind::kApplied && !end.reply.IsError()) return;
    if (const auto alive = self.lock()) alive->CheckAgain(node, now);
  };
  const std::vector<std::string> words = KeepWaitingCommand(node, first_session);
  const std::vector<std::string_view> arguments(words.begin(), words.end());
  lane_->Push([weak = alive_, group = group_, command = EncodeClientCommand(0, arguments), done] {
    const std::shared_ptr<Routing> routing = weak.lock();
    if (routing == nullptr) return;
    const std::shared_ptr<ProposalGate> gate = routing->router.FindReplica(group).gate;
    if (gate != nullptr) gate->ProposeInternal(command, done);
  });
}

void BlockedClients::CheckAgain(NodeId node, MonotonicTime heard_at) {
  MutexLock lock(mutex_);
  nodes_.try_emplace(node, WaitingNode{.heard_at = heard_at}).first->second.kept_session.reset();
}

void BlockedClients::CheckWaiting(std::uint64_t number) {
  Send({"seshat.checkwaiting", std::to_string(number),
        std::to_string(static_cast<std::int64_t>(first_session_))});
}

void BlockedClients::CheckNodes(ShardGroup& group) {
  if (!group.IsLeader()) return;
  const CoreStatus status = group.GetStatus().core;
  const std::shared_ptr<const ClusterState> state = routing_.env.Cluster();
  for (const NodeId node : FindWaitingNodes(status.term)) {
    if (IsDeparting(*state, node)) {
      DropIfSilent(node, Duration::zero());
      continue;
    }
    // The question may queue behind large commands. Heartbeats have a stream of their own.
    const bool is_active = IsActiveFollower(status, node);
    const bool is_skipped = routing_.env.KeepsAllReplies() && state->FindMember(node) != nullptr;
    const Duration timeout = std::max(
        kPatienceWithSilence, is_skipped ? routing_.env.options.leaderless_wait : Duration::zero());
    routing_.Ask(node, {},
                 [weak = weak_from_this(), node, is_active,
                  timeout](const std::optional<NodeAnswer>& answer) {
                   const std::shared_ptr<BlockedClients> self = weak.lock();
                   if (self == nullptr) return;
                   if (answer) return self->OnNodeAnswer(node, answer->first_session);
                   if (!is_active) self->DropIfSilent(node, timeout);
                 });
  }
}

std::vector<NodeId> BlockedClients::FindWaitingNodes(Term term) {
  std::uint64_t after = 0;
  {
    MutexLock lock(mutex_);
    if (std::exchange(term_, term) != term) {
      nodes_.clear();
      last_number_ = 0;
    }
    after = last_number_;
    // Nobody is asked while no client waits, so that time is not silence.
    const MonotonicTime now = routing_.env.Now();
    if (now - std::exchange(checked_at_, now) > kPatienceWithSilence) {
      for (auto& [id, node] : nodes_) node.heard_at = now;
    }
  }
  const Result<std::unique_ptr<StateView>> view = routing_.env.ports.store->View(group_);
  if (!view) return {};  // the replica has just gone
  const Result<std::vector<WaitingClient>> clients = ReadWaitingClients(**view, after);
  const Result<AppliedState> applied = ReadAppliedState(**view);
  if (!clients || !applied) {
    Error error = clients ? applied.error() : clients.error();
    routing_.env.ports.fatal->StopNode(std::move(error).WithContext("waiting clients"));
    return {};
  }
  const WaitingNode unknown{.heard_at = routing_.env.Now()};
  MutexLock lock(mutex_);
  for (const WaitingClient& client : *clients) {
    auto& kept = nodes_.try_emplace(client.node, unknown).first->second.kept_session;
    if (kept && client.session - *kept >= kSessionsOfANode) kept.reset();  // of another start
  }
  // Past the deleted rows of clients that have come and gone, too.
  last_number_ = applied->revision.value();
  return {std::from_range, nodes_ | std::views::keys};
}

void BlockedClients::OnNodeAnswer(NodeId node, std::uint64_t first_session) {
  const MonotonicTime now = routing_.env.Now();
  MutexLock lock(mutex_);
  const auto known = nodes_.find(node);
  if (known == nodes_.end()) return;
  known->second.heard_at = now;
  if (std::exchange(known->second.kept_session, first_session) == first_session) return;
  ProposeKeepWaiting(node, first_session);
}

void BlockedClients::DropIfSilent(NodeId node, Duration timeout) {
  MutexLock lock(mutex_);
  const auto known = nodes_.find(node);
  if (known == nodes_.end() || routing_.env.Now() - known->second.heard_at < timeout) {
    return;
  }
  nodes_.erase(known);
  ProposeKeepWaiting(node, 0);
}

void BlockedClients::OnNewTerm() {
  Send(KeepWaitingCommand(node_, first_session_));
}

void BlockedClients::OnServed(std::span<const ServedClient> clients) {
  for (const ServedClient& served : clients) {
    if (served.session - first_session_ >= kSessionsOfANode) continue;
    if (served.reply.turned_away != TurnedAway::kNoRoom) Confirm(served.number);
    OnReply done;
    {
      MutexLock lock(mutex_);
      const auto waiting = waiting_.find(served.number);
      if (waiting == waiting_.end()) {
        early_.emplace(served.number, served.reply);
        if (early_.size() > kEarlyMax) early_.erase(early_.begin());
        continue;
      }
      done = std::move(waiting->second);
      waiting_.erase(waiting);
    }
    done(served.reply);
  }
}

void BlockedClients::OnRepliesLost(Revision through) {
  MutexLock lock(mutex_);
  lost_through_ = std::max(lost_through_, through);
  for (const auto& [number, done] : waiting_) {
    if (number <= through.value()) CheckWaiting(number);
  }
}

void BlockedClients::OnShardEnded() {
  std::map<std::uint64_t, OnReply> lost;
  {
    MutexLock lock(mutex_);
    has_ended_ = true;
    lost.swap(waiting_);
  }
  for (auto& [number, done] : lost) done(ReplyOfEndedShard());
}

}  // namespace seshat
