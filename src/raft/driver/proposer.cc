#include "driver/proposer.h"

#include <chrono>
#include <string_view>
#include <utility>

#include "codec/entry_codec.h"
#include "driver/peer_outbox.h"

namespace seshat {
namespace {

constexpr Duration kUnknownTimeRetry = std::chrono::milliseconds(100);
constexpr const char* kNotTheLeader = "this node does not lead the group";

}  // namespace

void Proposer::Submit(std::vector<Proposal> proposals) {
  ErrorCode code = ErrorCode::kUnavailable;
  const char* refusal = kNotTheLeader;
  std::size_t admitted = 0;
  if (group_.view.is_leader.load(std::memory_order_acquire)) {
    while (admitted < proposals.size() && budget_.Admit(proposals[admitted].command.size())) {
      ++admitted;
    }
    code = ErrorCode::kResourceExhausted;
    refusal = "too many writes are in flight (proposals_max, proposal_bytes_max)";
  }

  if (admitted > 0 && !Gather(std::span(proposals).first(admitted))) {
    for (std::size_t i = 0; i < admitted; ++i) budget_.Release(1, proposals[i].command.size());
    admitted = 0;
    code = ErrorCode::kCancelled;
    refusal = "the node is stopping";
  }
  const NodeId leader(group_.view.leader.load(std::memory_order_acquire));
  for (std::size_t i = admitted; i < proposals.size(); ++i) {
    proposals[i].waiter->OnNotApplied(Error(code, refusal), leader);
  }
}

bool Proposer::Gather(std::span<Proposal> proposals) {
  const std::optional<bool> is_first = group_.inbox.Gather(proposals, group_.Now());
  if (!is_first) return false;
  UniqueFunction<void()> release;
  if (*is_first) {
    release = [weak = std::weak_ptr(group_.Share(&group_.inbox))] {
      if (const auto inbox = weak.lock()) inbox->ReleaseGathered();
    };
  }
  group_.ports.gatherer->Add(proposals.size(), std::move(release));
  return true;
}

void Proposer::Propose(GroupEvents& events, MonotonicTime now) {
  retry_at_ = kNever;
  if (events.proposals.empty()) return;
  if (!group_.IsLeader()) {
    return Refuse(events.proposals, Error(ErrorCode::kUnavailable, kNotTheLeader));
  }
  // The group's time is unknown until the first answers to our heartbeats arrive.
  if (group_.time.Current(now).value == 0) {
    retry_at_ = now + kUnknownTimeRetry;  // an isolated leader gets no answers
    return group_.inbox.PutBack(events);
  }
  if (now < held_until_) {
    retry_at_ = held_until_;
    return group_.inbox.PutBack(events);
  }
  Append(events.proposals, events.proposals_since, now);
}

HeldLog Proposer::HoldUntil(MonotonicTime until) {
  held_until_ = until;
  if (!group_.IsLeader()) return {.term = group_.core.term()};
  CoreStatus status = group_.core.GetStatus();
  return {status.term, status.last_index, std::move(status.configuration)};
}

void Proposer::Append(std::span<Proposal> proposals, MonotonicTime since, MonotonicTime now) {
  std::vector<std::string_view> commands;
  for (; !proposals.empty(); proposals = proposals.subspan(commands.size())) {
    commands.clear();
    std::size_t bytes = 0;
    for (const Proposal& proposal : proposals) {
      const std::size_t size = proposal.command.size();
      if (!commands.empty() && bytes + size > group_.options.entry_bytes_max) break;
      if (commands.size() == group_.options.entry_commands_max) break;
      commands.push_back(proposal.command);
      bytes += size;
    }

    PeerOutbox::FlushTurnBeforeCopying(bytes);
    const EntryRules rules = group_.ports.entry_rules ? group_.ports.entry_rules() : EntryRules();
    const Result<ProposalPosition> position = group_.core.Propose(
        EncodeProposalBatch(group_.time.Current(now), commands, rules.command_bytes_max), now,
        rules.level);
    if (!position) return Refuse(proposals, position.error());
    ProposalWaiters waiters;
    waiters.reserve(commands.size());
    EntryTiming timing{.queued = since, .proposed = now};
    for (Proposal& proposal : proposals.first(commands.size())) {
      waiters.push_back(std::move(proposal.waiter));
      if (proposal.trace.IsSet()) timing.traces.push_back(proposal.trace);
    }
    in_flight_.Add(position->term, position->index, std::move(waiters), bytes, std::move(timing));
  }
}

void Proposer::Refuse(std::span<Proposal> proposals, const Error& why) {
  for (Proposal& proposal : proposals) {
    budget_.Release(1, proposal.command.size());
    proposal.waiter->OnNotApplied(why, group_.core.leader());
  }
}

}  // namespace seshat
