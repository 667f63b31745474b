// Who belongs to the group and who leads it, on the raft executor: changes of members, through the
// joint configuration where voters change; transfers of leadership, which this node begins itself
// when its disk is slow.
#include <utility>

#include <fmt/format.h>

#include "codec/state_codec.h"
#include "driver/group_driver_impl.h"
#include "seshat/base/try.h"

namespace seshat {

void GroupDriverImpl::Campaign() {
  Enqueue(Urgency::kBatched, [](Inbox& inbox) { inbox.campaigns = true; });
}

void GroupDriverImpl::ChangeMembers(std::vector<NodeId> voters, std::vector<NodeId> learners,
                                    ChangeDone done) {
  MemberChange change;
  change.target.voters = std::move(voters);
  change.target.learners = std::move(learners);
  change.done = std::move(done);
  const bool is_running = Enqueue(
      Urgency::kNow, [&](Inbox& inbox) { inbox.member_changes.push_back(std::move(change)); });
  if (is_running) return;
  change.done(MakeError(ErrorCode::kUnavailable, "the group does not run on this node"));
}

void GroupDriverImpl::BeginMemberChanges(std::vector<MemberChange>& changes, MonotonicTime now) {
  for (MemberChange& change : changes) {
    FinishMemberChange();  // the one before may have ended in this very cycle
    const Configuration present = core_.GetStatus().configuration;
    Status begun;
    if (member_change_ || present.IsJoint()) {
      begun = MakeError(ErrorCode::kFailedPrecondition, "another change of members is under way");
    } else if (present != change.target) {
      const bool is_one_step = present.voters == change.target.voters;
      begun = ProposeMembers(
          is_one_step ? change.target
                      : EnterJoint(present, change.target.voters, change.target.learners),
          now);
    }
    if (begun) {
      member_change_ = std::move(change);
    } else {
      change.done(std::move(begun));
    }
  }
}

Status GroupDriverImpl::ProposeMembers(const Configuration& next, MonotonicTime now) {
  SESHAT_TRY(core_.ProposeConfiguration(
      next, std::make_shared<const std::string>(EncodeConfiguration(next)), now));
  return {};
}

// Whoever leads when a joint configuration is committed sees it through. Refused while leadership
// is handed over: then the next leader does it.
void GroupDriverImpl::LeaveJointIfDue(MonotonicTime now) {
  if (!core_.MustLeaveJoint()) return;
  [[maybe_unused]] const Status proposed =
      ProposeMembers(LeaveJoint(core_.GetStatus().configuration), now);
}

void GroupDriverImpl::FinishMemberChange() {
  if (!member_change_) return;
  const CoreStatus status = core_.GetStatus();
  const bool is_committed = status.configuration_index <= status.commit_index;
  if (is_committed && status.configuration == member_change_->target) {
    return std::exchange(member_change_, std::nullopt)->done({});
  }
  if (status.role == Role::kLeader) return;
  std::exchange(member_change_, std::nullopt)
      ->done(MakeError(ErrorCode::kUnavailable, "leadership changed: the members may yet change"));
}

void GroupDriverImpl::FailMemberChanges(std::vector<MemberChange>& changes, const Error& why) {
  if (member_change_) std::exchange(member_change_, std::nullopt)->done(std::unexpected(why));
  for (MemberChange& change : changes) change.done(std::unexpected(why));
}

void GroupDriverImpl::BeginTransfers(std::vector<TransferRequest>& requests, MonotonicTime now) {
  for (TransferRequest& request : requests) {
    FinishTransfer();  // the one before may have ended in this very cycle
    Status begun = core_.TransferLeadership(request.to, now);
    if (!begun) {
      request.done(std::move(begun));
      continue;
    }
    // Before anybody is told: no thread may find a lease from here on (read rule 4).
    PublishView(now);
    transfer_done_ = std::move(request.done);
    transfer_to_ = core_.transferee();
    transfer_reason_ = request.reason;
  }
}

void GroupDriverImpl::FinishTransfer() {
  if (!transfer_done_ || core_.transferee() != kNoNode) return;
  TransferDone done = std::exchange(transfer_done_, nullptr);
  if (core_.role() != Role::kLeader) {
    if (gauges_) gauges_->CountHandOver(transfer_reason_);
    return done({});
  }
  done(MakeError(ErrorCode::kUnavailable,
                 fmt::format("node {} did not take over in time", transfer_to_.value())));
}

void GroupDriverImpl::FailTransfers(std::vector<TransferRequest>& requests, const Error& why) {
  if (transfer_done_) std::exchange(transfer_done_, nullptr)(std::unexpected(why));
  for (TransferRequest& request : requests) request.done(std::unexpected(why));
}

void GroupDriverImpl::LearnDisk(const Message& message) {
  const bool is_answer = message.type == MessageType::kHeartbeatResponse &&
                         message.term == core_.term() && core_.role() == Role::kLeader;
  if (is_answer) slow_disk_.OnReport(message.from, message.log_sync);
}

void GroupDriverImpl::HandOverIfSlow(MonotonicTime now) {
  // Writes end in the order in which they were queued.
  const Duration waited =
      pending_readys_.empty() ? Duration::zero() : now - pending_readys_.front().queued_at;
  if (!sync_latency_.Advance(now, waited) || core_.role() != Role::kLeader) return;
  if (core_.transferee() != kNoNode) return;
  const std::optional<SlowDiskHandOver> found =
      slow_disk_.Judge(sync_latency_, core_.GetStatus(), leader_since_, now);
  if (!found) return;
  Report(SlowDiskEvent::Kind::kHandingOver, *found);
  std::vector<TransferRequest> requests;
  requests.push_back({.to = found->to,
                      .done =
                          [this, hand_over = *found](Status status) {
                            if (status) return Report(SlowDiskEvent::Kind::kHandedOver, hand_over);
                            Report(SlowDiskEvent::Kind::kFailed, hand_over,
                                   status.error().message());
                          },
                      .reason = TransferReason::kSlowDisk});
  BeginTransfers(requests, now);
}

void GroupDriverImpl::Report(SlowDiskEvent::Kind kind, const SlowDiskHandOver& hand_over,
                             std::string why) const {
  if (!ports_.on_slow_disk) return;
  ports_.on_slow_disk({.kind = kind,
                       .group = group_,
                       .to = hand_over.to,
                       .own = hand_over.own,
                       .theirs = hand_over.theirs,
                       .why = std::move(why)});
}

}  // namespace seshat
