#include "membership/peer_dispatch.h"

#include <utility>

#include "membership/cluster_steward.h"
#include "seshat/balance/balancer.h"
#include "seshat/base/check.h"
#include "seshat/operations/cluster_inquiry.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/group_preload.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/snapshot_sender.h"
#include "seshat/runtime/node_archive.h"
#include "seshat/service/service.h"
#include "seshat/telemetry/log.h"

namespace seshat {

void PeerDispatch::Connect(const PeerServices& services) {
  SESHAT_CHECK(!is_connected_);
  services_ = services;
  is_connected_ = true;
}

void PeerDispatch::OnMessage(NodeId from, Channel /*channel*/, std::string payload) {
  if (!is_connected_) return;
  Status dispatched;
  if (CutCollector::IsItsMessage(payload)) {
    if (services_.archive) dispatched = services_.archive->cuts().OnMessage(from, payload);
  } else if (FitnessMonitor::IsReport(payload)) {
    dispatched = services_.fitness->OnReport(from, payload);
  } else {
    dispatched = services_.groups->Dispatch(from, payload);
  }
  if (!dispatched) {
    Log(LogLevel::kWarn, "raft",
        LogText::ShareableUpToCause("dropped a message: " + dispatched.error().message()),
        {{"peer", from.value()}});
  }
}

void PeerDispatch::OnCall(NodeId from, CallKind kind, std::string request, Reply reply) {
  if (!is_connected_) return;
  switch (kind) {
    case CallKind::kForward:
      if (Archiver::IsItsCall(request)) {
        if (services_.archive == nullptr) return reply("");
        return services_.archive->archiver().OnCall(std::move(request), std::move(reply));
      }
      if (Balancer::IsItsCall(request)) {
        return services_.balancer->OnCall(from, request, std::move(reply));
      }
      return services_.service->OnCall(from, std::move(request), std::move(reply));
    case CallKind::kSnapshot:
      if (request.starts_with(kInquiryMark)) {
        return services_.on_inquiry(std::move(request), std::move(reply));
      }
      if (!IsPreloadRequest(request)) {
        return services_.snapshots->OnCall(from, std::move(request), std::move(reply));
      }
      if (ClusterSteward* const steward = steward_) {
        steward->OnPreloadCall(std::move(request), std::move(reply));
      }
  }
}

void PeerDispatch::OnPeerLost() const {
  if (!is_connected_) return;
  for (const auto& [group, driver] : services_.groups->All()) driver->Wake();
}

void PeerDispatch::OnJoin(const PeerHello& from, const std::string& request, Reply reply) const {
  if (is_connected_) services_.joins->OnJoin(from, request, std::move(reply));
}

}  // namespace seshat
