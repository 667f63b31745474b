#include "change_routes.h"

#include <fmt/format.h>

#include <charconv>
#include <cstdint>

#include "seshat/admin/answer_json.h"
#include "seshat/admin/group_names.h"
#include "seshat/base/try.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {
namespace {

int HttpStatusOf(ControlOutcome outcome) {
  switch (outcome) {
    case ControlOutcome::kDone:
      return 200;
    case ControlOutcome::kNotLeader:
      return 421;
    case ControlOutcome::kTryAgain:
    case ControlOutcome::kRefused:
      return 409;
    case ControlOutcome::kFailed:
    case ControlOutcome::kUnknown:
      break;
  }
  return 503;
}

Result<NodeId> NodeParameter(const QueryParameters& parameter, const char* name) {
  const std::string text = parameter(name).value_or("");
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc() && end == text.data() + text.size() && number > 0) return NodeId(number);
  return MakeError(ErrorCode::kInvalidArgument,
                   fmt::format("{}: allowed: a node's number, 1 and above", name));
}

Result<AdminResponse> TransferRoute(const QueryParameters& parameter,
                                    const AdminHandlers& handlers) {
  const std::optional<GroupId> group = ParseGroupName(parameter("group").value_or(""));
  if (!group) {
    return MakeError(ErrorCode::kInvalidArgument,
                     "group: allowed: data, system, or a group's number");
  }
  NodeId to = kNoNode;
  if (parameter("to")) {
    SESHAT_TRY_ASSIGN(to, NodeParameter(parameter, "to"));
  }
  const TransferAnswer answer = handlers.control->Transfer(*group, to);
  return AdminResponse{HttpStatusOf(answer.outcome),
                       ToJson(answer, *group, handlers.health.GetStatus())};
}

Result<MemberAnswer> ChangeMembers(std::string_view path, const QueryParameters& parameter,
                                   NodeControl& control) {
  SESHAT_TRY_ASSIGN(const NodeId node, NodeParameter(parameter, "node"));
  if (path == "/node/add") return control.AddMember(node, parameter("internal_addr").value_or(""));
  if (path == "/node/remove") return control.RemoveMember(node);
  SESHAT_TRY_ASSIGN(const NodeId by, NodeParameter(parameter, "by"));
  return control.ReplaceMember(node, by);
}

}  // namespace

bool IsChangeRoute(std::string_view path) {
  return path == "/leader/transfer" || path == "/snapshot" || path == "/node/add" ||
         path == "/node/remove" || path == "/node/replace";
}

Result<AdminResponse> RunChangeRoute(std::string_view path, const QueryParameters& parameter,
                                     const AdminHandlers& handlers) {
  if (path == "/leader/transfer") return TransferRoute(parameter, handlers);
  if (path == "/snapshot") {
    const SnapshotAnswer answer = handlers.control->TakeSnapshot();
    return AdminResponse{HttpStatusOf(answer.outcome), ToJson(answer)};
  }
  const NodeId self(handlers.health.GetStatus().node_id());
  SESHAT_TRY_ASSIGN(const MemberAnswer answer, ChangeMembers(path, parameter, *handlers.control));
  return AdminResponse{HttpStatusOf(answer.outcome), ToJson(answer, self)};
}

}  // namespace seshat
