#include "reports.h"

#include <algorithm>
#include <chrono>

#include "seshat/v1/balance.pb.h"

namespace seshat {
namespace {

constexpr std::chrono::milliseconds kMillisecond{1};
constexpr std::uint64_t kUptimeMsMax = std::uint64_t{1} << 40;  // fits a Duration

void WriteFigures(const ShardFigures& figures, v1::ShardFigures& message) {
  message.set_group_id(figures.group.value());
  message.set_leader(figures.leader.value());
  message.set_term(figures.term.value());
  message.set_keys(figures.keys);
  message.set_bytes(figures.bytes);
  message.set_load(figures.load);
  message.set_keys_moved(figures.keys_moved);
  message.set_is_shrinking(figures.is_shrinking);
}

ShardFigures ReadFigures(const v1::ShardFigures& message) {
  return {.group = GroupId(message.group_id()),
          .leader = NodeId(message.leader()),
          .term = Term(message.term()),
          .keys = message.keys(),
          .bytes = message.bytes(),
          .load = message.load(),
          .keys_moved = message.keys_moved(),
          .is_shrinking = message.is_shrinking()};
}

}  // namespace

std::string EncodeNodeReport(const NodeReport& report) {
  v1::NodeReport message;
  for (const ShardFigures& figures : report.led) WriteFigures(figures, *message.add_led());
  message.set_uptime_ms(static_cast<std::uint64_t>(report.uptime / kMillisecond));
  message.set_log_sync_ms(static_cast<std::uint32_t>(report.log_sync / kMillisecond));
  message.set_is_full(report.is_full);
  message.set_known_term(report.known_term.value());
  message.set_known_version(report.known_version);
  message.set_replicas(report.replicas);
  std::string bytes(1, kReportMark);
  message.AppendToString(&bytes);
  return bytes;
}

std::optional<NodeReport> DecodeNodeReport(std::string_view bytes) {
  v1::NodeReport message;
  if (!bytes.starts_with(kReportMark) ||
      !message.ParseFromArray(bytes.data() + 1, static_cast<int>(bytes.size() - 1))) {
    return std::nullopt;
  }
  NodeReport report{
      .uptime = std::chrono::milliseconds(std::min(message.uptime_ms(), kUptimeMsMax)),
      .log_sync = std::chrono::milliseconds(message.log_sync_ms()),
      .is_full = message.is_full(),
      .known_term = Term(message.known_term()),
      .known_version = message.known_version(),
      .replicas = message.replicas()};
  for (const v1::ShardFigures& each : message.led()) report.led.push_back(ReadFigures(each));
  return report;
}

std::string EncodeBriefing(const Briefing& briefing) {
  v1::Briefing message;
  message.set_term(briefing.term.value());
  message.set_version(briefing.version);
  for (const ShardFigures& figures : briefing.shards) WriteFigures(figures, *message.add_shards());
  for (const auto& [group, to] : briefing.hand_overs) {
    WriteFigures({.group = group, .leader = to}, *message.add_hand_overs());
  }
  for (const std::string& step : briefing.steps) message.add_steps(step);
  return message.SerializeAsString();
}

std::optional<Briefing> DecodeBriefing(const std::string& bytes) {
  v1::Briefing message;
  if (!message.ParseFromString(bytes) || message.term() == 0) return std::nullopt;
  Briefing briefing{.term = Term(message.term()), .version = message.version()};
  for (const v1::ShardFigures& each : message.shards()) {
    briefing.shards.push_back(ReadFigures(each));
  }
  for (const v1::ShardFigures& each : message.hand_overs()) {
    briefing.hand_overs[GroupId(each.group_id())] = NodeId(each.leader());
  }
  briefing.steps.assign(message.steps().begin(), message.steps().end());
  return briefing;
}

}  // namespace seshat
