#include "console_reports.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "seshat/operations/console_json.h"

namespace seshat {
namespace {

constexpr std::size_t kReportedSlowCommandsMax = 128;
constexpr std::size_t kReportedNameBytesMax = 1024;

// The entries of all nodes by time, each with its node. Entries with equal times keep their order.
template <typename Entry>
auto MergeNewestFirst(
    const v1::InquiryResponse& response,
    const google::protobuf::RepeatedPtrField<Entry>& (v1::ConsoleAnswer::*entries)() const) {
  std::multimap<std::int64_t, std::pair<std::uint64_t, const Entry*>, std::greater<>> merged;
  for (const v1::InquiryAnswer& node : response.nodes()) {
    for (const Entry& entry : (node.console().*entries)()) {
      merged.emplace(entry.time_ms(), std::pair(node.node_id(), &entry));
    }
  }
  return merged;
}

nlohmann::json QuantileJson(double ms) {
  if (ms == 0) return nullptr;
  return ms;
}

}  // namespace

void ReportSlowCommands(const Service& service, v1::ConsoleAnswer& answer) {
  for (const SlowCommand& slow : service.SlowCommands(kReportedSlowCommandsMax)) {
    v1::SlowLogEntry& entry = *answer.add_slow_commands();
    entry.set_id(slow.id);
    entry.set_time_ms(slow.at.value);
    entry.set_duration_us(std::chrono::duration_cast<std::chrono::microseconds>(slow.took).count());
    for (const std::string& argument : slow.arguments) entry.add_arguments(argument);
    entry.set_address(slow.address);
    entry.set_name(slow.client_name.substr(0, kReportedNameBytesMax));
  }
}

void ReportEvents(const Timeline& timeline, const v1::ConsoleQuestion& question,
                  v1::ConsoleAnswer& answer) {
  if (!question.audit_events() && !question.cluster_events()) return;
  std::vector<TimelineEvent> events = timeline.Recent();
  std::ranges::reverse(events);
  for (const TimelineEvent& event : events) {
    const bool is_audit = event.kind == TimelineKind::kAudit;
    if (!(is_audit ? question.audit_events() : question.cluster_events())) continue;
    v1::TimelineEntry& entry = *answer.add_events();
    entry.set_time_ms(event.time.value);
    entry.set_kind(std::string(ToString(event.kind)));
    entry.set_is_failure(event.is_failure);
    entry.set_text(event.text);
  }
}

nlohmann::json MissingNodesJson(const v1::InquiryResponse& response) {
  nlohmann::json missing = nlohmann::json::array();
  for (const v1::InquiryAnswer& node : response.nodes()) {
    if (node.missing().empty()) continue;
    missing.push_back({{"node_id", node.node_id()}, {"reason", node.missing()}});
  }
  return missing;
}

nlohmann::json ClusterResourcesJson(const v1::InquiryResponse& response) {
  nlohmann::json nodes = nlohmann::json::array();
  for (const v1::InquiryAnswer& node : response.nodes()) {
    if (!node.missing().empty()) continue;
    const v1::NodeResources& resources = node.console().resources();
    nodes.push_back({{"node_id", node.node_id()},
                     {"version", node.version()},
                     {"commit", node.commit()},
                     {"requests_per_second", resources.requests_per_second()},
                     {"read_p50_ms", QuantileJson(resources.read_p50_ms())},
                     {"read_p99_ms", QuantileJson(resources.read_p99_ms())},
                     {"write_p50_ms", QuantileJson(resources.write_p50_ms())},
                     {"write_p99_ms", QuantileJson(resources.write_p99_ms())},
                     {"cpu_cores", resources.cpu_cores()},
                     {"memory_bytes", resources.memory_bytes()},
                     {"memory_total_bytes", resources.memory_total_bytes()},
                     {"disk_free_bytes", resources.disk_free_bytes()},
                     {"disk_total_bytes", resources.disk_total_bytes()}});
  }
  return {{"nodes", std::move(nodes)}, {"missing", MissingNodesJson(response)}};
}

nlohmann::json ClusterSlowLogJson(const v1::InquiryResponse& response) {
  nlohmann::json entries = nlohmann::json::array();
  for (const auto& [time_ms, found] :
       MergeNewestFirst<v1::SlowLogEntry>(response, &v1::ConsoleAnswer::slow_commands)) {
    const auto& [node, entry] = found;
    if (entries.size() == kReportedSlowCommandsMax) break;
    std::vector<std::string> arguments;
    for (const std::string& argument : entry->arguments())
      arguments.push_back(EscapeUserText(argument));
    entries.push_back({{"node_id", node},
                       {"id", entry->id()},
                       {"time_s", time_ms / 1000},
                       {"duration_us", entry->duration_us()},
                       {"arguments", arguments},
                       {"address", EscapeUserText(entry->address())},
                       {"name", EscapeUserText(entry->name())}});
  }
  return {{"entries", std::move(entries)}, {"missing", MissingNodesJson(response)}};
}

nlohmann::json ClusterEventsJson(const v1::InquiryResponse& response) {
  nlohmann::json events = nlohmann::json::array();
  for (const auto& [time_ms, found] :
       MergeNewestFirst<v1::TimelineEntry>(response, &v1::ConsoleAnswer::events)) {
    const auto& [node, event] = found;
    events.push_back({{"node_id", node},
                      {"time_ms", time_ms},
                      {"kind", event->kind()},
                      {"is_failure", event->is_failure()},
                      {"text", event->text()}});
  }
  return {{"events", std::move(events)}, {"missing", MissingNodesJson(response)}};
}

}  // namespace seshat
