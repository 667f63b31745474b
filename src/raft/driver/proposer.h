// Proposer: admits commands against the budget, and batches them into log entries.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "driver/group_context.h"
#include "driver/proposals.h"

namespace seshat {

// Threads: owned by the group's raft executor, except Submit.
class Proposer {
 public:
  Proposer(GroupContext& group, ProposalBudget& budget, ProposalsInFlight& in_flight)
      : group_(group), budget_(budget), in_flight_(in_flight) {}

  // See GroupDriver::Propose.
  void Submit(std::vector<Proposal> proposals);
  // Appends the proposals of `events` to the log, refuses them, or returns them to the inbox until
  // NextDeadline at the latest.
  void Propose(GroupEvents& events, MonotonicTime now);
  // See GroupDriver::HoldLog.
  HeldLog HoldUntil(MonotonicTime until);
  // Answers "not applied". Pre: they were admitted, and are not in the log.
  void Refuse(std::span<Proposal> proposals, const Error& why);
  MonotonicTime NextDeadline() const { return retry_at_; }

 private:
  // False if the driver does not run.
  bool Gather(std::span<Proposal> proposals);
  void Append(std::span<Proposal> proposals, MonotonicTime since, MonotonicTime now);

  GroupContext& group_;
  ProposalBudget& budget_;
  ProposalsInFlight& in_flight_;
  MonotonicTime retry_at_ = kNever;
  MonotonicTime held_until_;
};

}  // namespace seshat
