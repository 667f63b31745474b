#include "routing/forward_envelope.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/v1/forward.pb.h"

namespace seshat {
namespace {

constexpr std::uint32_t kEnvelopeVersion = 1;
constexpr std::uint64_t kTimeLeftMsMax = std::uint64_t{1} << 40;  // fits in nanoseconds

Status CheckVersion(std::string_view what, bool decoded, std::uint32_t version) {
  if (!decoded || version == 0) {
    return MakeError(ErrorCode::kCorruption, std::string(what) + " does not decode");
  }
  if (version > kEnvelopeVersion) {
    return MakeError(ErrorCode::kFailedPrecondition, std::string(what) + " is of version " +
                                                         std::to_string(version) +
                                                         ", newer than this node's");
  }
  return {};
}

}  // namespace

std::string EncodeForwardRequest(const ForwardRequest& request) {
  v1::ForwardRequest message;
  message.set_version(kEnvelopeVersion);
  message.set_group_id(request.group.value());
  for (const std::string& command : request.commands) message.add_commands(command);
  message.set_resp_version(static_cast<std::uint32_t>(request.version));
  message.set_user(request.user);
  const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(request.time_left);
  message.set_deadline_ms(static_cast<std::uint64_t>(std::max<std::int64_t>(0, left.count())));
  message.set_request_id(request.request_id);
  message.set_kind(static_cast<std::uint32_t>(request.kind));
  if (request.trace.IsSet()) message.set_trace_parent(ToTraceParent(request.trace));
  return message.SerializeAsString();
}

std::string EncodeForwardReply(const ForwardReply& reply) {
  v1::ForwardReply message;
  message.set_version(kEnvelopeVersion);
  message.set_status(static_cast<v1::ForwardStatus>(reply.status));
  message.set_leader_hint(reply.leader.value());
  for (const std::string& bytes : reply.replies) message.add_replies(bytes);
  message.set_message(reply.message);
  message.set_last_change(reply.last_change.value());
  if (!reply.script_calls.empty()) message.set_script_calls(reply.script_calls);
  return message.SerializeAsString();
}

Result<ForwardRequest> DecodeForwardRequest(std::string_view bytes) {
  v1::ForwardRequest message;
  const bool decoded = message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
  if (Status status = CheckVersion("forwarded request", decoded, message.version()); !status) {
    return std::unexpected(std::move(status).error());
  }
  if (message.resp_version() != 2 && message.resp_version() != 3) {
    return MakeError(ErrorCode::kCorruption,
                     "forwarded request: RESP version " + std::to_string(message.resp_version()));
  }
  if (message.kind() > static_cast<std::uint32_t>(ForwardKind::kIsOpen)) {
    return MakeError(ErrorCode::kCorruption, "forwarded request: unknown kind");
  }
  ForwardRequest request{
      .group = GroupId(message.group_id()),
      .commands = {std::make_move_iterator(message.mutable_commands()->begin()),
                   std::make_move_iterator(message.mutable_commands()->end())},
      .version = message.resp_version() == 3 ? RespVersion::kResp3 : RespVersion::kResp2,
      .user = message.user(),
      .time_left = std::chrono::milliseconds(std::min(message.deadline_ms(), kTimeLeftMsMax)),
      .request_id = message.request_id(),
      .trace = ParseTraceParent(message.trace_parent()).value_or(TraceContext()),
      .kind = static_cast<ForwardKind>(message.kind())};
  if (request.commands.empty()) {
    return MakeError(ErrorCode::kCorruption, "forwarded request: no commands");
  }
  return request;
}

Result<ForwardReply> DecodeForwardReply(std::string_view bytes) {
  v1::ForwardReply message;
  const bool decoded = message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
  if (Status status = CheckVersion("forwarded reply", decoded, message.version()); !status) {
    return std::unexpected(std::move(status).error());
  }
  if (!v1::ForwardStatus_IsValid(message.status()) || message.status() == 0) {
    return MakeError(ErrorCode::kCorruption, "forwarded reply: unknown status");
  }
  return ForwardReply{.status = static_cast<ForwardReply::Status>(message.status()),
                      .leader = NodeId(message.leader_hint()),
                      .replies = {std::make_move_iterator(message.mutable_replies()->begin()),
                                  std::make_move_iterator(message.mutable_replies()->end())},
                      .message = message.message(),
                      .script_calls = message.script_calls(),
                      .last_change = LogIndex(message.last_change())};
}

}  // namespace seshat
