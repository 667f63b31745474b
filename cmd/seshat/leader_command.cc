#include "leader_command.h"

#include <fmt/format.h>

#include "answer_output.h"
#include "seshat/admin/group_names.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {
namespace {

// Two nodes may name each other for a moment, while leadership changes.
constexpr int kHopsMax = 3;

OperatorAnswer Failed(std::string problem) {
  return {.outcome = ControlOutcome::kFailed, .problem = std::move(problem), .leader_address = ""};
}

// Follows the word of each node to the leader. Errors: those of the first node.
Result<OperatorAnswer> FollowToLeader(const OperatorClient& node,
                                      const v1::TransferLeadershipRequest& request,
                                      v1::TransferLeadershipResponse& response) {
  Result<OperatorAnswer> answer = node.TransferLeadership(request, response);
  for (int hop = 0; answer && answer->outcome == ControlOutcome::kNotLeader; ++hop) {
    if (answer->leader_address.empty()) {
      return Failed(answer->problem + ", whose internal address is not known");
    }
    if (hop == kHopsMax) {
      return Failed(
          fmt::format("{}: gave up after {} nodes; does each advertise an internal "
                      "address of its own (advertise_internal_addr)?",
                      answer->problem, kHopsMax + 1));
    }
    Result<OperatorAnswer> next =
        node.At(answer->leader_address).TransferLeadership(request, response);
    if (!next) {
      return Failed(fmt::format("{}, and it could not be asked: {}", answer->problem,
                                next.error().message()));
    }
    answer = std::move(next);
  }
  return answer;
}

// A call that fails has no response, so the asked node's status supplies the fields.
std::string TransferJson(const OperatorClient& node, GroupId group, const OperatorAnswer& answer,
                         const v1::TransferLeadershipResponse& response) {
  TransferAnswer shown{.outcome = answer.outcome,
                       .node = NodeId(response.node_id()),
                       .leader = NodeId(response.leader()),
                       .leader_address = answer.leader_address,
                       .problem = answer.problem};
  v1::StatusReport status;
  if (answer.outcome != ControlOutcome::kDone) {
    status = node.GetStatus().value_or(status);
    shown.node = NodeId(status.node_id());
    for (const v1::GroupReport& each : status.groups()) {
      if (each.group_id() == group.value()) shown.leader = NodeId(each.leader());
    }
  }
  return ToJson(shown, group, status);
}

}  // namespace

int RunLeaderTransfer(const OperatorClient& node, const LeaderTransferOptions& options,
                      bool as_json) {
  v1::TransferLeadershipRequest request;
  request.set_group(options.group);
  request.set_to(options.to);
  v1::TransferLeadershipResponse response;
  const Result<OperatorAnswer> answer = FollowToLeader(node, request, response);
  const AnswerAsJson to_json = [&](const OperatorAnswer& given) {
    return TransferJson(node, ParseGroupName(options.group).value(), given, response);
  };
  return PrintAnswer("leader transfer", answer,
                     fmt::format("node {} leads group {} now; node {} handed over",
                                 response.leader(), options.group, response.node_id()),
                     as_json ? to_json : nullptr);
}

}  // namespace seshat
