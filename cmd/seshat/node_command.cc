#include "node_command.h"

#include <fmt/format.h>

#include <chrono>
#include <cstdio>
#include <functional>
#include <optional>
#include <thread>

#include "admin_address.h"
#include "answer_output.h"
#include "member_progress.h"
#include "seshat/v1/cluster.pb.h"
#include "status_command.h"

namespace seshat {
namespace {

constexpr std::chrono::milliseconds kLookInterval{500};
constexpr Duration kLeaderWaitMax = std::chrono::seconds(5);

// Waits for a leader as a client's command does: an election is no reason to ask again. Nor is an
// unknown outcome: to add or remove a member twice is to do it once.
template <typename Request>
Result<OperatorAnswer> Ask(const OperatorClient& asked, const Request& request) {
  ProgressLine line;
  const auto give_up_at = std::chrono::steady_clock::now() + kLeaderWaitMax;
  bool may_be_done = false;
  while (true) {
    Result<OperatorAnswer> answer = asked.Change(request);
    if (!answer) return answer;
    if (answer->outcome != ControlOutcome::kFailed && answer->outcome != ControlOutcome::kUnknown) {
      return answer;
    }
    may_be_done = may_be_done || answer->outcome == ControlOutcome::kUnknown;
    if (std::chrono::steady_clock::now() >= give_up_at) {
      if (may_be_done) answer->outcome = ControlOutcome::kUnknown;
      return answer;
    }
    line.Show({.text = "waiting for a leader: " + answer->problem, .done = std::nullopt});
    std::this_thread::sleep_for(kLookInterval);
  }
}

// One change may have to wait for another: asks until it has its turn.
template <typename Request>
Result<OperatorAnswer> AskUntilItsTurn(const OperatorClient& asked, const Request& request) {
  ProgressLine line;
  while (true) {
    Result<OperatorAnswer> answer = Ask(asked, request);
    if (!answer || answer->outcome != ControlOutcome::kTryAgain) return answer;
    line.Show({.text = "waiting: " + answer->problem, .done = std::nullopt});
    std::this_thread::sleep_for(kLookInterval);
  }
}

// Shows how `node` comes along until `is_done`. Errors: the node that is asked is silent.
Result<OperatorAnswer> Await(const OperatorClient& asked, std::uint64_t node,
                             const std::function<bool(const v1::StatusReport&)>& is_done) {
  return AwaitChange(asked, [&](const v1::StatusReport& status) {
    return is_done(status) ? std::nullopt : std::optional(ProgressOf(asked, status, node));
  });
}

// From where a removal is watched: not from the node that goes, which stops.
OperatorClient WatchFrom(const OperatorClient& asked, std::uint64_t leaving) {
  const Result<v1::StatusReport> status = asked.GetStatus();
  if (!status || status->node_id() != leaving) return asked;
  for (const v1::MemberReport& member : status->nodes()) {
    if (member.node_id() != leaving && member.is_connected()) {
      return asked.At(member.internal_address());
    }
  }
  return asked;
}

Result<OperatorAnswer> AwaitVoter(const OperatorClient& asked, std::uint64_t node) {
  return Await(asked, node,
               [node](const v1::StatusReport& status) { return IsVoter(status, node); });
}

Result<OperatorAnswer> AwaitGone(const OperatorClient& asked, std::uint64_t node) {
  return Await(asked, node, [node](const v1::StatusReport& status) {
    return FindMember(status, node) == nullptr;
  });
}

// How a node that was added is started, from the place where the cluster is asked.
std::string HowToJoin(const OperatorClient& asked, std::uint64_t node) {
  std::string member = "HOST:PORT";
  if (const Result<v1::StatusReport> status = asked.GetStatus()) {
    if (const v1::MemberReport* const self = FindMember(*status, status->node_id())) {
      member = self->internal_address();
    }
  }
  return fmt::format("seshat serve --node-id {} --data-dir DIR --join {}{}", node, member,
                     asked.has_secret() ? " --cluster-secret-file FILE" : "");
}

// Call it before the change, which may stop the asked node.
AnswerAsJson MemberJson(const OperatorClient& asked, bool as_json) {
  if (!as_json) return nullptr;
  const NodeId answering(asked.GetStatus().value_or(v1::StatusReport()).node_id());
  return [answering](const OperatorAnswer& answer) {
    return ToJson(MemberAnswer{.outcome = answer.outcome, .problem = answer.problem}, answering);
  };
}

int PrintMembers(const Result<v1::ListMembersResponse>& members, bool as_json) {
  if (!members) return PrintNoAnswer("node list", members.error());
  fmt::print("{}", as_json ? ToJson(*members) : ToMemberTable(members->nodes()));
  return 0;
}

}  // namespace

int RunNodeList(const OperatorClient& asked, bool as_json) {
  return PrintMembers(asked.ListMembers(), as_json);
}

int RunNodeListAtAdmin(const std::string& admin_address, bool as_json) {
  const Result<v1::StatusReport> status = GetStatusAtAdmin(admin_address);
  if (!status) return PrintNoAnswer("node list", status.error());
  v1::ListMembersResponse members;
  *members.mutable_nodes() = status->nodes();
  *members.mutable_removed_nodes() = status->removed_nodes();
  return PrintMembers(members, as_json);
}

int RunNodeAdd(const OperatorClient& asked, const NodeCommandOptions& options, bool as_json) {
  const AnswerAsJson to_json = MemberJson(asked, as_json);
  v1::AddMemberRequest request;
  request.set_node_id(options.node);
  request.set_internal_address(options.internal_address);
  Result<OperatorAnswer> answer = Ask(asked, request);
  const Result<v1::StatusReport> status = asked.GetStatus();
  std::string good =
      status && IsVoter(*status, options.node)
          ? fmt::format("node {} is a member already", options.node)
          : fmt::format("node {} may join: {}", options.node, HowToJoin(asked, options.node));
  if (answer && answer->outcome == ControlOutcome::kDone && options.waits) {
    answer = AwaitVoter(asked, options.node);
    good = fmt::format("node {} has joined", options.node);
  }
  return PrintAnswer("node add", answer, good, to_json);
}

int RunNodeRemove(std::string_view command, const OperatorClient& asked,
                  const NodeCommandOptions& options, bool as_json) {
  const OperatorClient watched = WatchFrom(asked, options.node);
  const AnswerAsJson to_json = MemberJson(asked, as_json);
  v1::RemoveMemberRequest request;
  request.set_node_id(options.node);
  Result<OperatorAnswer> answer = Ask(asked, request);
  if (answer && answer->outcome == ControlOutcome::kDone) answer = AwaitGone(watched, options.node);
  return PrintAnswer(command, answer, fmt::format("node {} is no member any more", options.node),
                     to_json);
}

int RunNodeReplace(const OperatorClient& asked, const NodeCommandOptions& options, bool as_json) {
  const OperatorClient watched = WatchFrom(asked, options.node);
  const AnswerAsJson to_json = MemberJson(asked, as_json);
  v1::ReplaceMemberRequest request;
  request.set_node_id(options.node);
  request.set_by(options.by);
  Result<OperatorAnswer> answer = AskUntilItsTurn(asked, request);
  if (answer && answer->outcome == ControlOutcome::kDone) {
    const Result<v1::StatusReport> status = watched.GetStatus();
    const v1::MemberReport* const newcomer = status ? FindMember(*status, options.by) : nullptr;
    if (newcomer == nullptr || newcomer->admin_address().empty()) {
      fmt::print(stderr, "start node {} now, if it is not running: {}\n", options.by,
                 HowToJoin(asked, options.by));
    }
    answer = AwaitVoter(watched, options.by);
    if (answer) answer = AwaitGone(watched, options.node);
  }
  return PrintAnswer(
      "node replace", answer,
      fmt::format("node {} has taken the place of node {}", options.by, options.node), to_json);
}

}  // namespace seshat
