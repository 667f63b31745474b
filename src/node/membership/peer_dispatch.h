// PeerDispatch: the way from the transport to the parts of a node.
#pragma once

#include <atomic>
#include <functional>
#include <string>
#include <string_view>

#include "membership/joining.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/transport.h"

namespace seshat {

class Balancer;
class ClusterSteward;
class FitnessMonitor;
class GroupRegistry;
class NodeArchive;
class Service;
class SnapshotSender;

// Lifetime: all of it outlives the transport.
struct PeerServices {
  GroupRegistry* groups = nullptr;
  Service* service = nullptr;
  SnapshotSender* snapshots = nullptr;
  const JoinRequests* joins = nullptr;
  Balancer* balancer = nullptr;
  FitnessMonitor* fitness = nullptr;
  NodeArchive* archive = nullptr;  // may be null
  std::function<void(std::string call, UniqueFunction<void(std::string)> reply)> on_inquiry = {};
};

// Passes on what arrives from peers: Raft messages to the groups, commands to the service, requests
// for snapshots and to join to whoever serves them.
// The transport starts before what stands on it: until Connect, messages are dropped and calls
// broken, as a network may do with them.
// Threads: thread-safe.
class PeerDispatch final : public PeerHandler {
 public:
  using Reply = UniqueFunction<void(std::string)>;

  // Called once.
  void Connect(const PeerServices& services);
  // The steward starts last.
  void Connect(ClusterSteward& steward) { steward_ = &steward; }

  void OnMessage(NodeId from, Channel channel, std::string payload) override;
  void OnCall(NodeId from, CallKind kind, std::string request, Reply reply) override;
  void OnPeerLost() const;
  // As TransportOptions::on_join.
  void OnJoin(const PeerHello& from, const std::string& request, Reply reply) const;
  // The transport writes it, and the groups read it: see TransportOptions.
  std::atomic<MonotonicTime>& input_current_until() { return input_current_until_; }

 private:
  PeerServices services_;  // immutable once is_connected_
  std::atomic<bool> is_connected_{false};
  std::atomic<ClusterSteward*> steward_{nullptr};
  std::atomic<MonotonicTime> input_current_until_;
};

}  // namespace seshat
