// LocalClients: this node's clients, and what they see of each other.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "acl/users.h"
#include "clients/access_times.h"
#include "clients/client_registry.h"
#include "clients/command_watch.h"
#include "clients/environment.h"
#include "clients/key_tracking.h"
#include "clients/request_metrics.h"
#include "clients/running_script.h"
#include "clients/sampled_traffic.h"
#include "clients/subscriptions.h"

namespace seshat {

// As in RefusedAccess, and as INFO names them.
inline constexpr std::array<std::pair<std::string_view, std::string_view>, 4> kRefusalReasons = {
    {{"auth", "auth"}, {"command", "cmd"}, {"key", "key"}, {"channel", "channel"}}};

// CLIENT PAUSE: until when this node's clients wait.
// Threads: thread-safe.
class TrafficPause {
 public:
  // A second one never makes the first one shorter, nor does it let anybody through.
  void Begin(MonotonicTime now, Duration time, bool only_writes) {
    pauses_reads_.store(!only_writes || (IsOn(now) && pauses_reads_.load()));
    until_ns_.store(std::max(until_ns_.load(), (now + time).since_boot.count()));
  }
  void End() {
    until_ns_.store(0);
    pauses_reads_.store(false);
  }
  // When it ends. In the past: there is none.
  MonotonicTime until() const { return MonotonicTime{Duration(until_ns_.load())}; }
  bool IsOn(MonotonicTime now) const {
    const std::int64_t until = until_ns_.load(std::memory_order_relaxed);
    return until != 0 && now.since_boot.count() < until;
  }
  bool pauses_reads() const { return pauses_reads_.load(); }

 private:
  std::atomic<std::int64_t> until_ns_{0};
  std::atomic<bool> pauses_reads_{false};
};

// Threads: thread-safe.
struct LocalClients {
  // Lifetime: `env` outlives it.
  explicit LocalClients(const Environment& env);

  // Reads the users from this node's replica of `group`. Only shard 1 has any.
  void ReadUsers(GroupId group);
  // Adds a command to SLOWLOG and LATENCY if it exceeds their thresholds.
  void NoteIfSlow(const ClientRecord& client, const CommandSpec& spec, Arguments arguments,
                  Duration took);
  // The same for a DataCommand; each command of a transaction has the time of all.
  void NoteIfSlow(const ClientRecord& client, std::string_view data_command, Duration took);
  // Adds an entry to ACL LOG.
  void NoteRefusal(RefusedAccess refused);
  // Adds v1::ScriptCalls to the statistics and tells the monitors. Ignores what does not decode.
  // The calls are audited as those of `client`, unless it is null.
  void ReportScriptCalls(const std::string& encoded, const ClientRecord* client);
  // BUSY, while a script on this node has run for longer than busy-reply-threshold.
  std::optional<Reply> BusyReply() const;

  RequestMetrics metrics;
  ClientRegistry registry;
  Users users;
  KeyTracking tracking{registry};
  Subscriptions subscriptions;
  Monitors monitors;
  SlowLog slow_log;
  AccessLog access_log;
  std::array<std::atomic<std::uint64_t>, kRefusalReasons.size()> refusals{};  // by reason
  LatencyMonitor latency;
  TrafficPause pause;
  RunningScript running_script;
  AccessTimes access_times;
  SampledTraffic traffic;

 private:
  void OnUserChanged(const User& user, bool must_disconnect) const;

  const Environment& env_;
};

}  // namespace seshat
