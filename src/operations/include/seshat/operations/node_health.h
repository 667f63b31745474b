// NodeHealth: how this node and its cluster are, put together for operators.
#pragma once

#include <atomic>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "seshat/admin/health_source.h"
#include "seshat/archive/archive_status.h"
#include "seshat/balance/balancer.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/config/node_config.h"
#include "seshat/operations/fault_tolerance.h"
#include "seshat/ports/clock.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/group_registry.h"
#include "seshat/runtime/disk_guard.h"
#include "seshat/telemetry/metric_registry.h"
#include "seshat/transport/tcp_transport.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// Lifetime: all of it outlives the health.
struct NodeHealthPorts {
  const Clock* clock = nullptr;
  const GroupRegistry* groups = nullptr;
  const ClusterStateSource* cluster = nullptr;
  const TcpTransport* transport = nullptr;
  // Why the node has no part in its cluster yet, and when it last worked on that.
  std::function<std::vector<std::string>()> obstacles = {};
  std::function<MonotonicTime()> last_round = {};
  const DiskGuard* disk = nullptr;
  const Balancer* balancer = nullptr;
  const FitnessMonitor* fitness = nullptr;
  std::function<std::size_t()> replicas = {};  // shards.replicas
  std::function<bool()> is_expiry_held = {};
  std::function<bool()> is_out_of_memory = {};
  std::function<ArchiveStatus()> archive_status = {};  // called only if the archive is enabled
};

// One group's picture from what its driver says; the problem, if any, in words.
v1::GroupReport ReportOf(const GroupStatus& status);

// Threads: thread-safe.
class NodeHealth final : public HealthSource {
 public:
  NodeHealth(const NodeConfig& config, const std::string& store_id, const NodeHealthPorts& ports);

  // From now on the node is not ready.
  void SetStopping() { is_stopping_ = true; }

  // Sets the gauges that are about the cluster as a whole. One caller at a time.
  void ExportMetrics(MetricRegistry& metrics);

  HealthAnswer GetLiveness() const override;
  HealthAnswer GetReadiness() const override;
  HealthAnswer GetHealth() const override;
  v1::StatusReport GetStatus() const override;

 private:
  std::vector<v1::GroupReport> Groups() const;
  std::vector<v1::MemberReport> Members() const;
  bool IsReachable(NodeId node) const;
  // Of the shards that clients depend on, in order, and then of the system group.
  std::vector<VoterSet> VoterSets(const ClusterState& state) const;
  void ExportVoters(MetricRegistry& metrics);
  void ExportFitness(MetricRegistry& metrics);
  // Of those in which this node does not vote.
  std::vector<std::string> ProblemsOfOtherShards() const;
  void AddShards(const ClusterState& state, v1::StatusReport& report) const;

  const NodeConfig config_;
  const std::string store_id_;
  const NodeHealthPorts ports_;
  const std::string data_dir_;  // absolute, as text
  const MonotonicTime started_at_;
  std::atomic<bool> is_stopping_{false};
  std::set<GroupId> exported_groups_;  // owned by the caller of ExportMetrics
  std::set<NodeId> exported_nodes_;    // likewise
  ArchiveStatus exported_archive_;     // likewise
};

}  // namespace seshat
