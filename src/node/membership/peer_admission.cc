#include "membership/peer_admission.h"

#include <fmt/format.h>

#include <algorithm>

#include "seshat/base/try.h"

namespace seshat {
namespace {

std::unexpected<Error> RefusePeer(std::string message) {
  return MakeError(ErrorCode::kPermissionDenied, std::move(message));
}

// A node that was away may find many new members, and any of them may lead.
constexpr std::size_t kNewcomersMax = 1024;

std::unexpected<Error> WipedDisk(NodeId node) {
  return RefusePeer(
      fmt::format("node {} {}: its disk was wiped or swapped, so it may have forgotten votes and "
                  "writes; start it with the data directory it had, or replace it on purpose",
                  node.value(), kWipedDiskWords));
}

}  // namespace

PeerIdentity DescribeSelf(const NodeConfig& config, const NodeIdentity& identity) {
  return {.store_id = identity.store_id,
          .cluster_id = identity.cluster_id,
          .bootstrap_hash = identity.bootstrap_hash,
          .feature_level_max = FeatureLevel(static_cast<std::uint32_t>(config.feature_level_max)),
          .internal_address = config.AdvertisedInternal().ToString()};
}

PeerAdmission::PeerAdmission(NodeId self, std::vector<NodeId> founders,
                             const ClusterStateSource& cluster, Remember remember)
    : self_(self),
      founders_(std::move(founders)),
      cluster_(cluster),
      remember_(std::move(remember)) {}

Status PeerAdmission::Admit(const PeerHello& peer) {
  const std::shared_ptr<const ClusterState> state = cluster_.GetAtAnyLevel();
  if (std::ranges::count(founders_, peer.node_id) > 0) {
    // Noted even of a peer that is refused: a node that is about to found must know of it.
    const MutexLock lock(mutex_);
    cluster_ids_[peer.node_id] = peer.identity.cluster_id;
  }
  SESHAT_TRY(CheckMember(peer, *state));
  SESHAT_TRY(CheckStoreId(peer));
  const MutexLock lock(mutex_);
  levels_[peer.node_id] = peer.identity.feature_level_max;
  if (peer.identity.internal_address.empty()) return {};
  announced_[peer.node_id] = peer.identity.internal_address;
  return {};
}

void PeerAdmission::SetClusterId(std::string cluster_id) {
  const MutexLock lock(mutex_);
  cluster_id_ = std::move(cluster_id);
}

std::set<NodeId> PeerAdmission::KnownNodes() const {
  const std::shared_ptr<const ClusterState> state = cluster_.GetAtAnyLevel();
  std::set<NodeId> nodes;
  for (const ClusterMember& member : state->members) nodes.insert(member.id);
  if (!nodes.empty()) return nodes;
  nodes.insert(founders_.begin(), founders_.end());
  for (const auto& [peer, address] : Announced(*state)) nodes.insert(peer);
  return nodes;
}

std::string PeerAdmission::ClusterIdOf(NodeId peer) const {
  const MutexLock lock(mutex_);
  const auto known = cluster_ids_.find(peer);
  return known == cluster_ids_.end() ? "" : known->second;
}

FeatureLevel PeerAdmission::LevelOf(NodeId peer) const {
  const MutexLock lock(mutex_);
  const auto known = levels_.find(peer);
  return known == levels_.end() ? kFeatureLevelLiveMin : known->second;
}

Status PeerAdmission::CheckMember(const PeerHello& peer, const ClusterState& state) {
  if (peer.node_id == self_) {
    return RefusePeer(fmt::format("node {} is this node's own id: two nodes are configured with it",
                                  self_.value()));
  }
  if (peer.identity.feature_level_max < kFeatureLevelLiveMin) {
    return RefusePeer(fmt::format(
        "node {} knows feature levels up to {}, and this release needs {}: stop all nodes before "
        "you start this release, or upgrade to 1.0.0 first",
        peer.node_id.value(), peer.identity.feature_level_max.value(),
        kFeatureLevelLiveMin.value()));
  }
  if (!state.IsBootstrapped()) {
    if (MayConnectBefore(peer)) return {};
    return RefusePeer(
        founders_.empty()
            ? fmt::format("node {} has not joined a cluster yet", self_.value())
            : fmt::format("node {} is not in initial_members here", peer.node_id.value()));
  }
  if (state.WasRemoved(peer.node_id)) {
    return RefusePeer(
        fmt::format("node {} {}: what its disk holds may be given up, and it joins again "
                    "only with an empty data directory and a new id",
                    peer.node_id.value(), kRemovedWords));
  }
  const ClusterMember* const member = state.FindMember(peer.node_id);
  if (member == nullptr) {
    SESHAT_TRY(CheckNewcomer(peer, state));
  } else if (!member->store_id.empty() && member->store_id != peer.identity.store_id) {
    return WipedDisk(peer.node_id);
  }
  if (peer.identity.feature_level_max < state.feature_level ||
      peer.identity.feature_level_min > state.feature_level) {
    return RefusePeer(fmt::format(
        "node {} knows feature levels {} to {}, the cluster is at {}: run a version that knows it",
        peer.node_id.value(), peer.identity.feature_level_min.value(),
        peer.identity.feature_level_max.value(), state.feature_level.value()));
  }
  return {};
}

Status PeerAdmission::CheckNewcomer(const PeerHello& peer, const ClusterState& state) {
  const std::uint64_t id = peer.node_id.value();
  if (peer.identity.cluster_id != state.cluster_id) {
    return RefusePeer(fmt::format("node {} is not a member of this cluster", id));
  }
  const MutexLock lock(mutex_);
  std::erase_if(newcomers_, [&state](NodeId node) {
    return state.FindMember(node) != nullptr || state.WasRemoved(node);
  });
  if (!newcomers_.contains(peer.node_id) && newcomers_.size() >= kNewcomersMax) {
    return RefusePeer(
        fmt::format("node {} is not a member of this cluster as far as node {} knows, and "
                    "neither are {} others that it speaks with",
                    id, self_.value(), newcomers_.size()));
  }
  newcomers_.insert(peer.node_id);
  return {};
}

std::map<NodeId, std::string> PeerAdmission::Announced(const ClusterState& state) const {
  const MutexLock lock(mutex_);
  std::map<NodeId, std::string> announced = announced_;
  std::erase_if(announced, [&state](const auto& peer) { return state.WasRemoved(peer.first); });
  return announced;
}

// Before this node knows the members.
bool PeerAdmission::MayConnectBefore(const PeerHello& peer) const {
  if (std::ranges::count(founders_, peer.node_id) > 0) return true;
  const MutexLock lock(mutex_);
  return !cluster_id_.empty() && cluster_id_ == peer.identity.cluster_id;
}

Status PeerAdmission::CheckStoreId(const PeerHello& peer) {
  std::string recorded;
  {
    const MutexLock lock(mutex_);
    const auto known = recorded_store_ids_.find(peer.node_id);
    if (known != recorded_store_ids_.end()) recorded = known->second;
  }
  if (recorded.empty()) {
    SESHAT_TRY_ASSIGN(recorded, remember_(peer.node_id, peer.identity.store_id));
    const MutexLock lock(mutex_);
    recorded_store_ids_[peer.node_id] = recorded;
  }
  if (recorded != peer.identity.store_id) return WipedDisk(peer.node_id);
  return {};
}

}  // namespace seshat
