// What a node tells the system group's leader, what it is told in return, and both as bytes.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/balance/shard_figures.h"
#include "seshat/base/time.h"

namespace seshat {

// A report begins with it. No protobuf message does, so no forwarded request does.
inline constexpr char kReportMark = 7;

struct NodeReport {
  std::vector<ShardFigures> led = {};
  Duration uptime{0};
  Duration log_sync{0};  // GroupStatus::log_sync
  bool is_full = false;
  // Of the last briefing that it got.
  Term known_term = {};
  std::uint64_t known_version = 0;
  std::uint64_t replicas = 0;  // its BalanceOptions::replicas

  bool operator==(const NodeReport&) const = default;
};

struct Briefing {
  Term term = {};  // of the system group
  std::uint64_t version = 0;
  // Those whose leader is news to the node, those whose slots move, and some others in turn.
  std::vector<ShardFigures> shards = {};
  std::map<GroupId, NodeId> hand_overs = {};  // what the node shall let others lead
  std::vector<std::string> steps = {};        // ShardOverview::steps; empty: no news

  bool operator==(const Briefing&) const = default;
};

std::string EncodeNodeReport(const NodeReport& report);
std::string EncodeBriefing(const Briefing& briefing);
// Nothing: the bytes are malformed, or empty.
std::optional<NodeReport> DecodeNodeReport(std::string_view bytes);
std::optional<Briefing> DecodeBriefing(const std::string& bytes);

}  // namespace seshat
