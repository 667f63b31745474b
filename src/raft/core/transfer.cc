// Handing leadership over: to whom, when it is told, and what the leader gives up for it.
//
// Who is told campaigns at once, and voters forget for it what they promised this leader. So the
// leader may count on no promise any more: its leases end before the other is told (read rule 4),
// and for the rest of its term, because the word may arrive late, when the transfer was given up.
#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "seshat/base/check.h"
#include "seshat/raft/core.h"

namespace seshat {

NodeId Core::ChooseTransferee() const {
  const Progress* best = nullptr;
  for (const Progress& follower : followers_) {
    const bool answers = now_ < follower.last_contact + options_.election_timeout_min;
    if (!answers || !configuration().IsVoter(follower.id)) continue;
    if (best == nullptr || follower.match > best->match) best = &follower;
  }
  return best == nullptr ? kNoNode : best->id;
}

Status Core::TransferLeadership(NodeId to, MonotonicTime now) {
  Wake(now);
  if (role_ != Role::kLeader) return MakeError(ErrorCode::kUnavailable, "not the leader");
  if (transferee_ != kNoNode) {
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("leadership is being handed over to node {} already", transferee_.value()));
  }
  if (to == options_.id) {
    return MakeError(ErrorCode::kInvalidArgument, fmt::format("node {} leads already", to.value()));
  }
  if (to == kNoNode) to = ChooseTransferee();
  if (to == kNoNode) {
    return MakeError(ErrorCode::kUnavailable, "no other voter answers: nobody could take over");
  }
  if (!configuration().IsVoter(to)) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("node {} is no voter of the group", to.value()));
  }
  transferee_ = to;
  has_told_transferee_ = false;
  transfer_deadline_ = now_ + options_.election_timeout_max;
  TellTransfereeIfLevel();
  return {};
}

void Core::StepDownIfTransferFails(std::vector<NodeId> candidates) {
  SESHAT_CHECK(transferee_ != kNoNode);
  steps_down_at_deadline_ = true;
  step_down_candidates_ = std::move(candidates);
  transfer_deadline_ = now_ + options_.election_timeout_min;
}

// With less than the whole log it would lose the election, and the group a leader.
void Core::TellTransfereeIfLevel() {
  if (transferee_ == kNoNode || has_told_transferee_) return;
  const Progress* const follower = FindProgress(transferee_);
  if (follower == nullptr || follower->match != log_.last_index()) return;
  has_told_transferee_ = true;
  gave_up_leases_ = true;
  SendNow(NewMessage(MessageType::kTimeoutNow, transferee_));
}

// The candidate may lack entries and lose. Its new term still makes the voters ignore this node's
// delayed messages, each of which would restart their election timeout. There are candidates only
// during a transfer, so no lease holds.
void Core::StepDown() {
  const Progress* best = nullptr;
  for (const NodeId candidate : step_down_candidates_) {
    const Progress* const follower = FindProgress(candidate);
    if (follower == nullptr || !configuration().IsVoter(candidate)) continue;
    // A second message would queue behind the first, and a lost election would make it stale.
    const bool is_behind = follower->match != log_.last_index();
    if (has_told_transferee_ && (candidate == transferee_ || is_behind)) continue;
    if (best == nullptr || follower->match > best->match) best = follower;
  }
  if (best != nullptr) SendNow(NewMessage(MessageType::kTimeoutNow, best->id));
  BecomeFollower(term_, kNoNode);
}

void Core::ForgetTransfer() {
  transferee_ = kNoNode;
  steps_down_at_deadline_ = false;
  step_down_candidates_.clear();
  gave_up_leases_ = false;
}

// Nobody but the leader that was promised something can waive it.
void Core::OnTimeoutNow(const Message& message) {
  if (role_ != Role::kFollower || message.from != leader_ || !MayCampaign()) return;
  StartElection(true);
}

}  // namespace seshat
