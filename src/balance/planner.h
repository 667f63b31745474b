// The planner: from the shard map and what is known of nodes and shards to the next steps.
//
// It is a pure function. What needs a memory or a clock is in survey.h.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/balance/balance_options.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/load_figures.h"
#include "seshat/cluster/shard_changes.h"

namespace seshat {

// A node that has not reported for so long gets nothing new.
inline constexpr Duration kSilentAfter = std::chrono::seconds(3);
// A node that has missed a report gets no leadership. It may have just lost its shards by failing,
// and writes would wait until the transfer times out.
inline constexpr Duration kOverdueAfter = std::chrono::milliseconds(400);

// The reason of each move that spreads the slots over all nodes begins with this.
inline constexpr std::string_view kForAllNodes = "the load needs all nodes";

struct NodeCondition {
  Duration silence{0};
  bool is_unfit = false;  // to lead, now or lately
  bool is_full = false;
  bool is_behind = false;        // NodeReport::is_behind
  std::uint64_t replicas = 0;    // NodeReport::replicas
  std::uint64_t count_min = 0;   // NodeReport::count_min
  std::uint64_t disk_bytes = 0;  // 0: unknown
  Duration log_sync{0};
  CpuUse cpu = {};
  Duration busy_for{0};       // `cpu` has been at kBusyCpu or above
  double commands_taken = 0;  // a second, from its own clients
};

struct ShardCondition {
  NodeId leader = {};   // or who was told to take over; kNoNode: none has reported lately
  Duration silence{0};  // since a leader reported it, or since it began
  std::uint64_t bytes = 0;
  ShardTraffic traffic = {};    // a second, from the clients of all nodes
  double forwarded = 0;         // the part of it that other nodes than the leader took
  bool is_shrinking = false;    // ShardFigures::is_shrinking
  bool is_hot = false;          // its load has been above `split_load` for `rest`
  Duration cold_for{0};         // it has been unchanged, with little load on nodes that do little
  Duration unchanged_for{0};    // its slots and replicas
  bool is_held = false;         // an operator has changed those lately
  Duration led_for{0};          // by `leader`
  bool is_leader_held = false;  // somebody else has chosen `leader` lately, or it is taking over
};

// In the order of ClusterState::members and ClusterState::shards.
struct ClusterCondition {
  std::vector<NodeCondition> nodes = {};
  std::vector<ShardCondition> shards = {};
  Duration members_unchanged_for{0};
  bool is_spreading = false;  // slots have lately moved kForAllNodes
};

struct BalanceStep {
  GroupId shard = {};
  std::optional<ShardChange> change = {};  // nothing: `leader` is to lead the shard
  NodeId leader = {};
  std::string_view cause = {};  // a literal, for metrics: "dead_node"
  std::string text = {};        // what is done and why
};

// At most one step for each shard. All may be taken at once.
std::vector<BalanceStep> PlanSteps(const ClusterState& state, const ClusterCondition& condition,
                                   const BalanceOptions& options);

}  // namespace seshat
