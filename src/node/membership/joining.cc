#include "membership/joining.h"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "seshat/cluster/system_state_machine.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

// More than a proposal takes while an election goes on.
constexpr Duration kAnswerMax = std::chrono::seconds(10);
constexpr Duration kPause = std::chrono::milliseconds(500);

JoinReply Refusal(std::string why, bool is_permanent) {
  return {.refusal = std::move(why), .is_permanent = is_permanent, .cluster_id = {}, .members = {}};
}

}  // namespace

Result<std::optional<JoinReply>> JoinAttempts::Round(const ClusterMember& own) {
  if (refusal_) return std::unexpected(*refusal_);
  const MonotonicTime now = clock_.Now();
  if (reply_ || now < not_before_) return reply_;
  not_before_ = kNever;
  ask_(EncodeJoinRequest(own), now + kAnswerMax,
       [executor = &executor_, weak = std::weak_ptr(self_)](Result<std::string> answer) {
         executor->Post([weak, answer = std::move(answer)] {
           if (const auto self = weak.lock()) (*self)->OnAnswer(answer);
         });
       });
  return reply_;
}

void JoinAttempts::OnAnswer(const Result<std::string>& answer) {
  not_before_ = clock_.Now() + kPause;
  bool is_permanent = false;
  if (!answer) {
    problem_ = answer.error().message();
    is_permanent = answer.error().code() == ErrorCode::kPermissionDenied;
    if (!is_permanent) problem_ += "; is that the internal address of a running member?";
  } else if (Result<JoinReply> reply = DecodeJoinReply(*answer); !reply) {
    problem_ = reply.error().message();
  } else if (reply->refusal.empty()) {
    reply_ = *std::move(reply);
  } else {
    problem_ = reply->refusal;
    is_permanent = reply->is_permanent;
  }
  if (!is_permanent) return;
  refusal_ = Error(ErrorCode::kFailedPrecondition,
                   fmt::format("join = \"{}\": this node may not join: {}", address_, problem_));
}

void JoinRequests::OnJoin(const PeerHello& from, const std::string& request, Answer answer) const {
  Result<ClusterMember> node = DecodeJoinRequest(request);
  if (!node) return answer(EncodeJoinReply(Refusal(node.error().message(), true)));
  // Of who it is, what the handshake says counts.
  node->id = from.node_id;
  node->store_id = from.identity.store_id;
  node->feature_level_max = from.identity.feature_level_max;
  node->is_leaving = false;
  node->replaces = kNoNode;
  if (!cluster_.Get()->IsBootstrapped()) {
    return answer(EncodeJoinReply(
        Refusal(fmt::format("node {} is not part of a cluster yet itself", self_.value()), false)));
  }
  std::string command = has_secret_ ? EncodeAddNode(*node) : EncodeRegisterNode(*node);
  propose_(std::move(command),
           [this, node = *node, answer = std::move(answer)](const Result<Reply>& reply) mutable {
             answer(EncodeJoinReply(Outcome(node, reply)));
           });
}

JoinReply JoinRequests::Outcome(const ClusterMember& node, const Result<Reply>& reply) const {
  if (!reply) return Refusal(reply.error().message(), false);
  const std::shared_ptr<const ClusterState> state = cluster_.Get();
  if (!reply->IsError()) {
    Log(LogLevel::kInfo, "node", "let a node join", {{"peer", node.id.value()}});
    return {.refusal = {},
            .is_permanent = false,
            .cluster_id = state->cluster_id,
            .members = state->members};
  }
  auto [kind, why] = ParseSystemRefusal(*reply);
  // It asks again soon, and logs what it waits for itself.
  if (kind == SystemRefusal::kTryAgain) return Refusal(std::move(why), false);
  Log(LogLevel::kWarn, "node", "refused a node that wants to join",
      {{"peer", node.id.value()}, {"why", why}});
  if (!has_secret_ && state->FindMember(node.id) == nullptr && !state->WasRemoved(node.id)) {
    why += fmt::format(
        ": allowed: `seshat node add {}` first, or a cluster secret (cluster_secret_file) on every "
        "node",
        node.id.value());
  }
  return Refusal(std::move(why), true);
}

}  // namespace seshat
