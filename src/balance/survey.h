// The nodes' reports to the system group's leader, its briefings in return, and the Survey: what
// that leader remembers of the reports during one term.
//
// None of it is in a log. The next leader begins anew, so all waiting times begin anew, too.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "planner.h"
#include "seshat/balance/balance_options.h"
#include "seshat/balance/balancer.h"
#include "seshat/balance/shard_figures.h"
#include "seshat/base/time.h"
#include "seshat/cluster/cluster_state.h"

namespace seshat {

// A report begins with it. No protobuf message does, so no forwarded request does.
inline constexpr char kReportMark = 7;

// Means over about ten seconds.
struct NodeLoad {
  CpuUse cpu = {};
  std::uint64_t disk_bytes = 0;
  TrafficByShard traffic = {};  // a second, from the node's own clients

  bool operator==(const NodeLoad&) const = default;
};

struct NodeReport {
  std::vector<ShardFigures> led = {};
  Duration uptime{0};
  Duration log_sync{0};
  bool is_full = false;
  bool is_behind = false;  // its replica of shard 1 is catching up
  // Of the last briefing that it got.
  Term known_term = {};
  std::uint64_t known_version = 0;
  // Of its BalanceOptions; 0 from a release that does not report it.
  std::uint64_t replicas = 0;
  std::uint64_t count_min = 0;
  std::optional<NodeLoad> load = {};  // about once a second

  bool operator==(const NodeReport&) const = default;
};

struct Briefing {
  Term term = {};  // of the system group
  std::uint64_t version = 0;
  // Those whose leader is news to the node, those whose slots move, and some others in turn.
  std::vector<ShardFigures> shards = {};
  std::map<GroupId, NodeId> hand_overs = {};  // what the node shall let others lead
  std::vector<std::string> steps = {};        // ShardOverview::steps; empty: no news
  std::optional<LoadSummary> load = {};       // if the report had its load

  bool operator==(const Briefing&) const = default;
};

std::string EncodeNodeReport(const NodeReport& report);
std::string EncodeBriefing(const Briefing& briefing);
// Nothing: the bytes are malformed, or empty.
std::optional<NodeReport> DecodeNodeReport(std::string_view bytes);
std::optional<Briefing> DecodeBriefing(const std::string& bytes);

// Threads: owned by one thread. It reads no clock.
class Survey {
 public:
  // `steps`: those of earlier leaders, as far as they are known.
  Survey(const BalanceOptions& options, Term term, std::vector<std::string> steps);

  Term term() const { return term_; }
  void set_options(const BalanceOptions& options) { options_ = options; }

  // Call it before the others, and several times a second.
  void Observe(std::shared_ptr<const ClusterState> state, MonotonicTime now);
  Briefing OnReport(NodeId from, const NodeReport& report);
  // A change was decided, or a leader is to be told to hand over.
  void OnStep(const BalanceStep& step);

  // Whether every node has reported, or has had the time.
  bool IsComplete() const;
  // For the state that was observed last.
  ClusterCondition Condition() const;

 private:
  struct NodeRecord {
    NodeCondition condition;
    bool has_reported = false;
    MonotonicTime heard_at;
    MonotonicTime present_since;  // without a restart or a silence
    MonotonicTime calm_at;        // when it was last not busy
    TrafficByShard traffic;
    std::size_t next_shard = 0;  // whose figures it is told next
  };
  struct ShardRecord {
    ShardFigures figures;
    std::uint64_t version = 0;  // at which its leader became known
    MonotonicTime heard_at;
    MonotonicTime cool_at;  // when its load was last below the limit
    MonotonicTime warm_at;  // when it was last not cold
    ShardTraffic traffic;
    double forwarded = 0;
    ShardPlacement placement;
    bool is_moving = false;
    MonotonicTime changed_at;
    bool is_changed_by_hand = false;
    MonotonicTime led_since;
    NodeId lost_by;    // the former leader, unless it was told to hand over
    NodeId successor;  // who is to lead
    bool is_leader_told = false;
    MonotonicTime ordered_at;
  };

  void ObserveChanges();
  void AddUpLoad();
  bool IsCold(const ShardRecord& shard) const;
  void Take(const ShardFigures& figures, Briefing& briefing);
  ShardCondition ConditionOf(const ShardRecord& shard) const;

  BalanceOptions options_;
  const Term term_;
  std::shared_ptr<const ClusterState> state_;
  MonotonicTime now_;
  MonotonicTime began_at_;
  MonotonicTime added_up_at_;
  MonotonicTime members_changed_at_;
  std::optional<MonotonicTime> spread_at_;  // when slots last moved kForAllNodes
  LoadSummary summary_;
  std::uint64_t version_ = 1;
  std::map<NodeId, NodeRecord> nodes_;     // the members of state_
  std::map<GroupId, ShardRecord> shards_;  // the shards of state_
  std::vector<std::string> steps_;
};

}  // namespace seshat
