// Balancer: a node's part in keeping shards evenly spread. Every node has one.
//
// It reports this node's load and the shards that it leads to the system group's leader, and learns
// from the answer who leads the others. On that leader it also plans, and proposes the steps. It
// moves no data itself. Source: docs/design.md#balancing.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/balance/balance_options.h"
#include "seshat/balance/cluster_limit.h"
#include "seshat/balance/shard_figures.h"
#include "seshat/base/ids.h"
#include "seshat/base/unique_function.h"
#include "seshat/cluster/load_figures.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/transport.h"

namespace seshat {

class ClusterStateSource;
class FitnessMonitor;
class GroupRegistry;
class ShardHost;

// The functions run on `executor`, and each may be empty.
// Lifetime: all of it outlives the balancer.
struct BalancerPorts {
  const Clock* clock = nullptr;
  Executor* executor = nullptr;  // if it blocks for seconds, the node counts as silent
  Transport* transport = nullptr;
  const GroupRegistry* groups = nullptr;
  const ClusterStateSource* cluster = nullptr;
  ShardHost* service = nullptr;
  Metrics* metrics = nullptr;
  const FitnessMonitor* fitness = nullptr;
  std::function<std::uint64_t(GroupId shard)> bytes_of = {};  // of this node's replica
  // Frees the room of keys that were removed. Never blocks; `done` may run on any thread.
  std::function<void(GroupId shard, UniqueFunction<void()> done)> compact = {};
  std::function<bool()> is_full = {};              // this node's disk
  std::function<std::uint64_t()> disk_bytes = {};  // its size; 0: unknown
  std::function<CpuUse()> cpu = {};                // of the last few seconds
  std::function<BalanceOptions()> options = {};    // they replace those of Start
  std::function<void(GroupId shard, std::string_view step)> log = {};
  std::function<bool(GroupId shard)> delays_removal = {};  // as Archiver::DelaysRemoval
};

// The load of the whole cluster.
struct LoadSummary {
  std::map<NodeId, CpuUse> cpu = {};  // of the nodes that report
  ClusterLimit limit = {};

  bool operator==(const LoadSummary&) const = default;
};

// What a node has heard last.
struct ShardOverview {
  std::map<GroupId, ShardFigures> shards = {};
  std::vector<std::string> steps = {};  // the balancer's latest, oldest first, with their reasons
  LoadSummary load = {};                // empty if it has not been heard lately
};

// Threads: thread-safe. Lifetime: it works until it is dropped or its executor stops.
class Balancer {
 public:
  static std::shared_ptr<Balancer> Start(NodeId self, const BalanceOptions& options,
                                         BalancerPorts ports);
  virtual ~Balancer() = default;

  // Whether a call of kind kForward is for OnCall.
  static bool IsItsCall(std::string_view request);
  virtual void OnCall(NodeId from, std::string_view request,
                      UniqueFunction<void(std::string)> reply) = 0;

  virtual ShardOverview Overview() const = 0;
};

}  // namespace seshat
