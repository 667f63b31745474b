#include "peer_dispatch.h"

#include "seshat/base/check.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

std::string_view TextOf(LinkEvent::Kind kind) {
  switch (kind) {
    case LinkEvent::Kind::kConnected:
      return "connected to a peer";
    case LinkEvent::Kind::kDisconnected:
      return "lost a peer";
    case LinkEvent::Kind::kDialFailed:
      return "cannot reach a peer";
    case LinkEvent::Kind::kRefusedInbound:
      return "refused a peer";
  }
  return "";
}

}  // namespace

void PeerDispatch::Connect(const PeerServices& services) {
  SESHAT_CHECK(!is_connected_);
  services_ = services;
  is_connected_ = true;
}

void PeerDispatch::OnMessage(NodeId from, Channel /*channel*/, std::string payload) {
  if (!is_connected_) return;
  if (Status dispatched = services_.groups->Dispatch(from, payload); !dispatched) {
    Log(LogLevel::kWarn, "raft", "dropped a message: " + dispatched.error().message(),
        {{"peer", from.value()}});
  }
}

void PeerDispatch::OnCall(NodeId from, CallKind kind, std::string request, Reply reply) {
  if (!is_connected_) return;
  switch (kind) {
    case CallKind::kForward:
      if (Balancer::IsItsCall(request)) {
        return services_.balancer->OnCall(from, request, std::move(reply));
      }
      return services_.service->OnCall(from, std::move(request), std::move(reply));
    case CallKind::kSnapshot:
      return services_.snapshots->OnCall(from, std::move(request), std::move(reply));
  }
}

void PeerDispatch::OnJoin(const PeerHello& from, const std::string& request, Reply reply) const {
  if (is_connected_) services_.joins->OnJoin(from, request, std::move(reply));
}

void LogLinkEvent(const LinkEvent& event) {
  const bool is_good = event.kind == LinkEvent::Kind::kConnected;
  Log(is_good ? LogLevel::kInfo : LogLevel::kWarn, "transport", TextOf(event.kind),
      {{"peer", event.peer.value()}, {"detail", event.detail}});
}

}  // namespace seshat
