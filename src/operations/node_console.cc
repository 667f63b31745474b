#include "seshat/operations/node_console.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <deque>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "console_lists.h"
#include "console_reports.h"
#include "console_top.h"
#include "key_browser.h"
#include "seshat/base/try.h"
#include "seshat/ports/periodic_task.h"

namespace seshat {
namespace {

// Counted back from now, so that samples stay in order when the wall clock is set.
struct WallTimes {
  MonotonicTime now = {};
  UnixMillis wall_now = {};

  std::int64_t Of(MonotonicTime then) const {
    return wall_now.value -
           std::chrono::duration_cast<std::chrono::milliseconds>(now - then).count();
  }
};

nlohmann::json RoundedOrNull(std::optional<double> value) {
  if (!value) return nullptr;
  return std::round(*value * 1000) / 1000;
}

// One array per series, as the plots take them.
nlohmann::json SeriesJson(const std::deque<ActivitySample>& samples, const WallTimes& times) {
  nlohmann::json series = nlohmann::json::object();
  for (const ActivitySample& sample : samples) {
    series["time_ms"].push_back(times.Of(sample.at));
    series["cluster_commands"].push_back(RoundedOrNull(sample.cluster_commands));
    series["reads"].push_back(RoundedOrNull(sample.reads));
    series["writes"].push_back(RoundedOrNull(sample.writes));
    series["others"].push_back(RoundedOrNull(sample.others));
    series["errors"].push_back(RoundedOrNull(sample.errors));
    series["read_p50_ms"].push_back(RoundedOrNull(sample.read_p50_ms));
    series["read_p99_ms"].push_back(RoundedOrNull(sample.read_p99_ms));
    series["write_p50_ms"].push_back(RoundedOrNull(sample.write_p50_ms));
    series["write_p99_ms"].push_back(RoundedOrNull(sample.write_p99_ms));
    series["apply_lag_entries"].push_back(sample.apply_lag_entries);
    series["follower_lag_entries"].push_back(sample.follower_lag_entries);
  }
  return series;
}

nlohmann::json BackupJson(const std::optional<BackupTransfer>& transfer, const WallTimes& times) {
  if (!transfer) return nullptr;
  nlohmann::json groups = nlohmann::json::array();
  for (const auto& [id, group] : transfer->groups) {
    groups.push_back(
        {{"group_id", id.value()}, {"keys", group.keys}, {"is_complete", group.is_complete}});
  }
  return {{"is_open", transfer->is_open},
          {"started_ms", times.Of(transfer->started_at)},
          {"read_ms", times.Of(transfer->read_at)},
          {"bytes", transfer->bytes},
          {"groups", std::move(groups)}};
}

}  // namespace

NodeConsole::NodeConsole(const NodeConsolePorts& ports)
    : ports_(ports), sampler_("console", *ports.clock) {
  sampler_.Post([this] { Sample(); });
  RunPeriodically(sampler_, *ports_.clock, ActivityHistory::kInterval, [this] {
    Sample();
    return true;
  });
}

void NodeConsole::Stop() {
  is_stopping_ = true;
  sampler_.Stop();
}

void NodeConsole::Sample() {
  const v1::StatusReport status = ports_.health->GetStatus();
  RequestTotals totals = ports_.service->CountRequests();
  v1::NodeResources resources = MeasureResources();
  const MutexLock lock(mutex_);
  history_.Add(ports_.clock->Now(), std::move(totals), status);
  resources_ = std::move(resources);
  if (history_.samples().empty()) return;
  const ActivitySample& sample = history_.samples().back();
  resources_.set_requests_per_second(sample.reads + sample.writes + sample.others);
  resources_.set_read_p50_ms(sample.read_p50_ms.value_or(0));
  resources_.set_read_p99_ms(sample.read_p99_ms.value_or(0));
  resources_.set_write_p50_ms(sample.write_p50_ms.value_or(0));
  resources_.set_write_p99_ms(sample.write_p99_ms.value_or(0));
}

v1::NodeResources NodeConsole::MeasureResources() {
  v1::NodeResources resources;
  const ResourceUsage usage = Service::MeasureUsage();
  const MonotonicTime now = ports_.clock->Now();
  if (cpu_seconds_ > 0) {
    const std::chrono::duration<double> elapsed = now - measured_at_;
    resources.set_cpu_cores((usage.cpu_seconds - cpu_seconds_) / elapsed.count());
  }
  measured_at_ = now;
  cpu_seconds_ = usage.cpu_seconds;
  resources.set_memory_bytes(usage.resident_bytes);
  resources.set_memory_total_bytes(usage.memory_total_bytes);
  const DiskSpace disk = ports_.engine->MeasureDisk().value_or(DiskSpace());
  resources.set_disk_free_bytes(disk.free_bytes);
  resources.set_disk_total_bytes(disk.total_bytes);
  return resources;
}

std::string NodeConsole::GetActivity() const {
  std::deque<ActivitySample> samples;
  {
    const MutexLock lock(mutex_);
    samples = history_.samples();
  }
  const WallTimes times{ports_.clock->Now(), ports_.clock->WallNow()};
  const nlohmann::json activity = {{"now_ms", times.wall_now.value},
                                   {"series", SeriesJson(samples, times)},
                                   {"backup", BackupJson(ports_.backups->LatestTransfer(), times)}};
  return activity.dump() + "\n";
}

void NodeConsole::Answer(const v1::InquiryRequest& request, v1::InquiryAnswer& answer) const {
  if (!request.has_console()) return;
  v1::ConsoleAnswer& part = *answer.mutable_console();
  ReportEvents(*ports_.timeline, request.console(), part);
  if (request.console().slow_commands()) ReportSlowCommands(*ports_.service, part);
  if (request.console().resources()) {
    const MutexLock lock(mutex_);
    *part.mutable_resources() = resources_;
  }
}

v1::InquiryResponse NodeConsole::AskAll(void (v1::ConsoleQuestion::*topic)(bool)) const {
  v1::InquiryRequest request;
  (request.mutable_console()->*topic)(true);
  return ports_.inquiry->Ask(request);
}

std::string NodeConsole::GetNodes() {
  return ConsoleResponse(200, ClusterResourcesJson(AskAll(&v1::ConsoleQuestion::set_resources)))
      .body;
}

std::string NodeConsole::GetEvents() {
  return ConsoleResponse(200, ClusterEventsJson(AskAll(&v1::ConsoleQuestion::set_cluster_events)))
      .body;
}

ConsoleResult<nlohmann::json> NodeConsole::ReadList(ConsoleList list, const ConsoleCaller& caller,
                                                    const ConsoleQuery& query) {
  ConsoleSession session(*ports_.service, *ports_.clock, is_stopping_);
  SESHAT_TRY(session.LogIn(caller, *ports_.commands));
  switch (list) {
    case ConsoleList::kLogin:
      return nlohmann::json::object();
    case ConsoleList::kSlowLog: {
      SESHAT_TRY_ASSIGN(const Reply reply, session.Run({"SLOWLOG", "GET", "128"}));
      return SlowLogJson(reply);
    }
    case ConsoleList::kClients: {
      SESHAT_TRY_ASSIGN(const Reply reply, session.Run({"CLIENT", "LIST"}));
      return ClientListJson(reply);
    }
    case ConsoleList::kClusterSlowLog:
      // Users are the same on all nodes, so the check on this one holds for the others.
      SESHAT_TRY(session.Require({"SLOWLOG", "GET"}));
      return ClusterSlowLogJson(AskAll(&v1::ConsoleQuestion::set_slow_commands));
    case ConsoleList::kAudit:
      // Audit events name failed logins, users and settings.
      SESHAT_TRY(session.Require({"ACL", "LOG"}));
      SESHAT_TRY(session.Require({"ACL", "LIST"}));
      SESHAT_TRY(session.Require({"CONFIG", "GET", "*"}));
      return ClusterEventsJson(AskAll(&v1::ConsoleQuestion::set_audit_events));
    case ConsoleList::kBusiest:
      return ListBusiest(session, *ports_.inquiry);
    case ConsoleList::kLargest:
      return ListLargest(session, query, *ports_.service);
    case ConsoleList::kKeys:
      return SearchKeys(session, query, ports_.health->GetStatus());
    case ConsoleList::kKey:
      break;
  }
  return BrowseKey(session, query, ports_.health->GetStatus());
}

AdminResponse NodeConsole::GetList(ConsoleList list, const ConsoleCaller& caller,
                                   const ConsoleQuery& query) {
  const ConsoleResult<nlohmann::json> body = ReadList(list, caller, query);
  return body ? ConsoleResponse(200, *body) : body.error();
}

}  // namespace seshat
