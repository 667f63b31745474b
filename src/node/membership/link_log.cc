#include "membership/link_log.h"

#include <memory>

namespace seshat {
namespace {

LogText TextOf(LinkEvent::Kind kind) {
  switch (kind) {
    case LinkEvent::Kind::kConnected:
      return "connected to a peer";
    case LinkEvent::Kind::kDisconnected:
      return "lost a peer";
    case LinkEvent::Kind::kDialFailed:
      return "cannot reach a peer";
    case LinkEvent::Kind::kRelayFailed:
      return "cannot use a relay";
    case LinkEvent::Kind::kRefusedInbound:
      return "refused a peer";
  }
  return "";
}

bool IsLeavingOrRemoved(NodeId node, const ClusterState& state) {
  const ClusterMember* const member = state.FindMember(node);
  return member != nullptr ? member->is_leaving : state.WasRemoved(node);
}

}  // namespace

void LinkLog::OnEvent(const LinkEvent& event) {
  // What a refused caller has sent may be anything.
  const bool is_refusal = event.kind == LinkEvent::Kind::kRefusedInbound;
  const LogText detail = is_refusal ? LogText(event.detail) : LogText::Shareable(event.detail);
  Log(LevelOf(event), "transport", TextOf(event.kind),
      {{"peer", event.peer.value()}, {"detail", detail}});
}

LogLevel LinkLog::LevelOf(const LinkEvent& event) {
  using enum LinkEvent::Kind;
  const std::shared_ptr<const ClusterState> state = cluster_.GetAtAnyLevel();
  if (event.kind == kRefusedInbound) {
    // Members dial a new node before it has read the cluster's id in the reply to its request.
    return joins_ && !state->IsBootstrapped() ? LogLevel::kDebug : LogLevel::kWarn;
  }
  const MonotonicTime now = clock_.Now();
  const MutexLock lock(mutex_);
  if (event.kind == kConnected) {
    warns_from_[event.peer] = now;
    return LogLevel::kInfo;
  }
  if (IsLeavingOrRemoved(event.peer, *state) || IsLeavingOrRemoved(self_, *state)) {
    return event.kind == kDisconnected ? LogLevel::kInfo : LogLevel::kDebug;
  }
  if (event.kind == kDisconnected) return LogLevel::kWarn;
  // If the direct link is down, it has its own warning.
  if (event.kind == kRelayFailed) return LogLevel::kDebug;
  // An operator has added this member, and has yet to start it.
  const ClusterMember* const member = state->FindMember(event.peer);
  if (member != nullptr && member->store_id.empty() && !warns_from_.contains(event.peer)) {
    return LogLevel::kInfo;
  }
  const MonotonicTime from =
      warns_from_.try_emplace(event.peer, now + kFirstLinkWait).first->second;
  return now < from ? LogLevel::kDebug : LogLevel::kWarn;
}

}  // namespace seshat
