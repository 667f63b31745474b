#include "driver/role_changes.h"

#include <fmt/format.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "codec/state_codec.h"
#include "seshat/base/try.h"
#include "seshat/raft/fitness_monitor.h"

namespace seshat {
namespace {

std::vector<NodeId> FitNodes(const FitnessMonitor* fitness) {
  if (fitness == nullptr) return {};
  std::vector<NodeId> fit;
  for (const auto& [node, report] : fitness->Reports()) {
    if (report.impairment == Impairment::kNone) fit.push_back(node);
  }
  return fit;
}

}  // namespace

void MemberChanger::Begin(GroupEvents::MemberChange& change, MonotonicTime now) {
  Poll();  // the previous change may have ended in this cycle
  const Configuration present = core_.GetStatus().configuration;
  const Configuration& target = change.target;
  Status begun;
  if (change_ || present.IsJoint()) {
    begun = MakeError(ErrorCode::kFailedPrecondition, "another change of members is under way");
  } else if (present != target) {
    const bool is_one_step = present.voters == target.voters;
    begun =
        Propose(is_one_step ? target : EnterJoint(present, target.voters, target.learners), now);
  }
  if (!begun) return change.done(std::move(begun));
  change_ = std::move(change);
}

Status MemberChanger::Propose(const Configuration& next, MonotonicTime now) {
  SESHAT_TRY(core_.ProposeConfiguration(
      next, std::make_shared<const std::string>(EncodeConfiguration(next)), now));
  return {};
}

void MemberChanger::LeaveJointIfDue(MonotonicTime now) {
  if (!core_.MustLeaveJoint()) return;
  // Refused during a leadership transfer: then the next leader does it.
  [[maybe_unused]] const Status proposed =
      Propose(LeaveJoint(core_.GetStatus().configuration), now);
}

void MemberChanger::Poll() {
  if (!change_) return;
  const CoreStatus status = core_.GetStatus();
  const bool is_committed = status.configuration_index <= status.commit_index;
  if (is_committed && status.configuration == change_->target) return Finish({});
  if (status.role == Role::kLeader) return;
  Finish(MakeError(ErrorCode::kUnavailable, "leadership changed: the members may yet change"));
}

void MemberChanger::Finish(Status outcome) {
  if (change_) std::exchange(change_, std::nullopt)->done(std::move(outcome));
}

bool LeaderTransfer::Begin(GroupEvents::Transfer transfer, MonotonicTime now) {
  Poll();  // the previous transfer may have ended in this cycle
  if (Status begun = BeginInCore(transfer, now); !begun) {
    transfer.done(std::move(begun));
    return false;
  }
  transfer.to = group_.core.transferee();
  transfer_ = std::move(transfer);
  return true;
}

Status LeaderTransfer::BeginInCore(const GroupEvents::Transfer& transfer, MonotonicTime now) {
  NodeId to = transfer.to;
  if (const FitnessMonitor* const fitness = group_.ports.fitness) {
    SESHAT_TRY_ASSIGN(to, fitness->ResolveTransferee(group_.id, group_.core.GetStatus(), to));
  }
  SESHAT_TRY(group_.core.TransferLeadership(to, now));
  // Another attempt would use the same lossy connections, on which TCP backs off for seconds.
  if (transfer.reason == TransferReason::kPacketLoss) {
    group_.core.StepDownIfTransferFails(FitNodes(group_.ports.fitness));
  }
  return {};
}

void LeaderTransfer::Poll() {
  if (!transfer_ || group_.core.transferee() != kNoNode) return;
  if (group_.IsLeader()) {
    return Finish(
        MakeError(ErrorCode::kUnavailable,
                  fmt::format("node {} did not take over in time", transfer_->to.value())));
  }
  if (group_.gauges) group_.gauges->CountHandOver(transfer_->reason);
  Finish({});
}

void LeaderTransfer::Finish(Status outcome) {
  if (transfer_) std::exchange(transfer_, std::nullopt)->done(std::move(outcome));
}

}  // namespace seshat
