// `seshat leader transfer`: may be sent to any node, and follows redirects to the leader.
#include <fmt/format.h>

#include <cstdint>
#include <memory>

#include "operator_commands.h"
#include "seshat/admin/operator_output.h"

namespace seshat {
namespace {

struct TransferFlags {
  std::string group;
  std::uint64_t to = 0;  // 0: the leader chooses
};

// Two nodes may name each other for a moment, while leadership changes.
constexpr int kHopsMax = 3;

OperatorAnswer TransferFailed(std::string problem) {
  return {.outcome = ControlOutcome::kFailed, .problem = std::move(problem)};
}

// Follows each node's redirect. Errors: those of the first node.
Result<OperatorAnswer> FollowToLeader(const OperatorClient& node,
                                      const v1::TransferLeadershipRequest& request,
                                      v1::TransferLeadershipResponse& response) {
  Result<OperatorAnswer> answer = node.Change(request, &response);
  for (int hop = 0; answer && answer->outcome == ControlOutcome::kNotLeader; ++hop) {
    if (answer->leader_address.empty()) {
      return TransferFailed(answer->problem + ", whose internal address is not known");
    }
    if (hop == kHopsMax) {
      return TransferFailed(
          fmt::format("{}: gave up after {} nodes; does each advertise an internal "
                      "address of its own (advertise_internal_addr)?",
                      answer->problem, kHopsMax + 1));
    }
    Result<OperatorAnswer> next = node.At(answer->leader_address).Change(request, &response);
    if (!next) {
      return TransferFailed(fmt::format("{}, and it could not be asked: {}", answer->problem,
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

CommandResult RunLeaderTransfer(const OperatorClient& node, const TransferFlags& flags,
                                bool as_json) {
  v1::TransferLeadershipRequest request;
  request.set_group(flags.group);
  request.set_to(flags.to);
  v1::TransferLeadershipResponse response;
  const Result<OperatorAnswer> answer = FollowToLeader(node, request, response);
  const AnswerAsJson to_json = [&](const OperatorAnswer& given) {
    return TransferJson(node, ParseGroupName(flags.group).value(), given, response);
  };
  return PrintAnswer(answer,
                     fmt::format("node {} leads group {} now; node {} handed over",
                                 response.leader(), flags.group, response.node_id()),
                     as_json ? to_json : nullptr);
}

}  // namespace

void AddLeaderCommands(CLI::App& app) {
  CLI::App& leader = *app.add_subcommand("leader", "Transfer leadership")->require_subcommand(1);
  CLI::App& transfer =
      *leader.add_subcommand("transfer", "Make another node the leader of a Raft group");
  const auto flags = std::make_shared<TransferFlags>();
  const auto is_group = [](const std::string& text) { return ParseGroupName(text).has_value(); };
  AddOption(transfer, "--group", flags->group, "G", "the group: data, system, or a number")
      ->required()
      ->check(Allow("data, system, or a group's number", is_group));
  AddOption(transfer, "--to", flags->to, "N", "the new leader; default: chosen by the current one")
      ->check(IdOf("node"));
  SetOperatorAction(transfer, [flags](const OperatorClient& node, bool as_json) {
    return RunLeaderTransfer(node, *flags, as_json);
  });
}

}  // namespace seshat
