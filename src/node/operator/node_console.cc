#include "operator/node_console.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <deque>
#include <future>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "operator/console_lists.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/service/console_address.h"

namespace seshat {
namespace {

constexpr Duration kConsoleCommandTimeout = std::chrono::seconds(5);
constexpr std::string_view kPasswordRequired =
    "NOAUTH Log in as a user that has a password. Without a password, this list is shown only at "
    "localhost on the node's own machine.";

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
  const MutexLock lock(mutex_);
  history_.Add(ports_.clock->Now(), std::move(totals), status);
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

Reply NodeConsole::Run(CommandClient& client, CommandClient::Command command) const {
  const auto promise = std::make_shared<std::promise<Reply>>();
  std::future<Reply> reply = promise->get_future();
  client.Ask({std::move(command)},
             [promise](std::vector<Reply> replies) { promise->set_value(std::move(replies[0])); });
  const MonotonicTime deadline = ports_.clock->Now() + kConsoleCommandTimeout;
  while (reply.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) {
    if (is_stopping_) return Reply::Error("TRYAGAIN the node is shutting down");
    if (ports_.clock->Now() > deadline) {
      return Reply::Error("TRYAGAIN cannot check the login in time; this node may have no quorum");
    }
  }
  return reply.get();
}

// Each request is a new connection, so a changed or deleted user takes effect at once.
AdminResponse NodeConsole::GetList(ConsoleList list, const ConsoleCaller& caller) {
  if (!caller.is_local && !caller.login) return RefusedListResponse(kPasswordRequired);
  const std::shared_ptr<CommandClient> client =
      CommandClient::Make(*ports_.service, *ports_.commands,
                          {.remote = caller.address,
                           .local = std::string(kConsoleAddress),
                           .is_loopback = caller.is_local,
                           .can_be_redirected = false});
  if (caller.login) {
    const Reply reply = Run(*client, {"AUTH", caller.login->user, caller.login->password});
    if (reply.IsError()) return RefusedListResponse(reply.text);
    // AUTH accepts any password for a user that has none. Protected mode is not enough here: this
    // port is open to browsers, and asks for no client certificate.
    if (!caller.is_local && !ports_.service->NeedsPassword(caller.login->user)) {
      return RefusedListResponse(kPasswordRequired);
    }
  }
  const bool is_slow_log = list == ConsoleList::kSlowLog;
  const Reply reply =
      is_slow_log ? Run(*client, {"SLOWLOG", "GET", "128"}) : Run(*client, {"CLIENT", "LIST"});
  if (reply.IsError()) return RefusedListResponse(reply.text);
  return is_slow_log ? SlowLogResponse(reply) : ClientListResponse(reply);
}

}  // namespace seshat
