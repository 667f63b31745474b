// What arrives from peers, to whom it belongs: Raft messages to the groups, commands to the
// service, requests for snapshots and to join to whoever serves them.
#pragma once

#include <atomic>
#include <string>

#include "membership/joining.h"
#include "seshat/balance/balancer.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/transport.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/snapshot_sender.h"
#include "seshat/service/service.h"
#include "seshat/transport/transport_options.h"

namespace seshat {

// Lifetime: all of it outlives the transport.
struct PeerServices {
  GroupRegistry* groups = nullptr;
  Service* service = nullptr;
  SnapshotSender* snapshots = nullptr;
  const JoinRequests* joins = nullptr;
  Balancer* balancer = nullptr;
};

// The transport starts before what stands on it: until Connect, messages are dropped and calls
// broken, as a network may do with them.
// Threads: thread-safe.
class PeerDispatch final : public PeerHandler {
 public:
  using Reply = UniqueFunction<void(std::string)>;

  // Called once.
  void Connect(const PeerServices& services);

  void OnMessage(NodeId from, Channel channel, std::string payload) override;
  void OnCall(NodeId from, CallKind kind, std::string request, Reply reply) override;
  // As TransportOptions::on_join.
  void OnJoin(const PeerHello& from, const std::string& request, Reply reply) const;

 private:
  PeerServices services_;  // immutable once is_connected_
  std::atomic<bool> is_connected_{false};
};

// Logs what happens on the links between nodes.
void LogLinkEvent(const LinkEvent& event);

}  // namespace seshat
