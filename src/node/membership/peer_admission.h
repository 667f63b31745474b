// PeerAdmission: which peers this node speaks with, beyond what the transport checks itself.
//
// It guards against wiped disks: a node that lost its data may vote again in a term in which it
// has voted. So each node remembers, durably, the store id that a peer came with first, and
// refuses the same node id with another (docs/design.md#bootstrap).
//
// And it lets newcomers in: while this node was away, members may have come that it has not heard
// of, and only they can tell it (docs/design.md#membership).
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/config/node_config.h"
#include "seshat/storage/identity_file.h"
#include "seshat/transport/handshake_policy.h"

namespace seshat {

// What this node says of itself to its peers.
PeerIdentity DescribeSelf(const NodeConfig& config, const NodeIdentity& identity);

// Threads: thread-safe.
class PeerAdmission final : public HandshakePolicy {
 public:
  // `remember` gives the store id on record for a peer, after making the given one the record if
  // there was none; durable at return (StorageEngine::RememberPeer). It is asked once per peer and
  // start, so its one sync on a transport thread does not add up.
  using Remember = std::function<Result<std::string>(NodeId peer, std::string_view store_id)>;

  // While `cluster` is not bootstrapped here, `founders` may connect, and whoever shows the cluster
  // id that this node has. Lifetime: `cluster` outlives it.
  PeerAdmission(NodeId self, std::vector<NodeId> founders, const ClusterStateSource& cluster,
                Remember remember);

  // This node belongs to that cluster, of which it may know nothing else yet.
  void SetClusterId(std::string cluster_id) SESHAT_EXCLUDES(mutex_);

  Status Admit(const PeerHello& peer) override SESHAT_EXCLUDES(mutex_);

  // Where peers that were admitted say they are reached, but for those that `state` knows to have
  // been removed.
  std::map<NodeId, std::string> Announced(const ClusterState& state) const SESHAT_EXCLUDES(mutex_);

  // The members. While this node knows of none: the founders and the peers that were admitted.
  std::set<NodeId> KnownNodes() const SESHAT_EXCLUDES(mutex_);

  // The cluster id that `peer` last showed us; empty when it has none, or has not been met.
  std::string ClusterIdOf(NodeId peer) const SESHAT_EXCLUDES(mutex_);

  // The highest level that `peer` offered in its last handshake; the lowest if there was none.
  FeatureLevel LevelOf(NodeId peer) const SESHAT_EXCLUDES(mutex_);

 private:
  Status CheckMember(const PeerHello& peer, const ClusterState& state) SESHAT_EXCLUDES(mutex_);
  Status CheckNewcomer(const PeerHello& peer, const ClusterState& state) SESHAT_EXCLUDES(mutex_);
  bool MayConnectBefore(const PeerHello& peer) const SESHAT_EXCLUDES(mutex_);
  Status CheckStoreId(const PeerHello& peer) SESHAT_EXCLUDES(mutex_);

  const NodeId self_;
  const std::vector<NodeId> founders_;
  const ClusterStateSource& cluster_;
  const Remember remember_;

  mutable Mutex mutex_;
  std::string cluster_id_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, std::string> recorded_store_ids_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, std::string> cluster_ids_ SESHAT_GUARDED_BY(mutex_);
  // Not members as far as is known; their number is bounded.
  std::set<NodeId> newcomers_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, std::string> announced_ SESHAT_GUARDED_BY(mutex_);
  std::map<NodeId, FeatureLevel> levels_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
