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
#include <vector>

#include "seshat/clients/access_times.h"
#include "seshat/clients/client_registry.h"
#include "seshat/clients/command_watch.h"
#include "seshat/clients/environment.h"
#include "seshat/clients/key_tracking.h"
#include "seshat/clients/request_metrics.h"
#include "seshat/clients/running_script.h"
#include "seshat/clients/sampled_traffic.h"
#include "seshat/clients/subscriptions.h"
#include "seshat/clients/traffic_pause.h"
#include "seshat/clients/traffic_tally.h"
#include "seshat/clients/users.h"

namespace seshat {

// As in RefusedAccess, and as INFO names them.
inline constexpr std::array<std::pair<std::string_view, std::string_view>, 4> kRefusalReasons = {
    {{"auth", "auth"}, {"command", "cmd"}, {"key", "key"}, {"channel", "channel"}}};

// What the scripts of a stage have done that their client's node has to follow up.
struct ScriptEffects {
  bool publishes = false;
  bool lists_reads = false;  // as in v1::ScriptCalls
  bool omits_reads = false;
  std::vector<std::string> read_keys = {};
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
  void ReportScriptCalls(const std::string& encoded, const ClientRecord* client,
                         ScriptEffects& effects);
  // Gives all clients that are paused the order to look again.
  void ResumeClients() const;
  // Disconnects the clients that were subscribed at `time`, when a message may have been lost.
  void DisconnectSubscribers(MonotonicTime time) const;
  // The client gets no further message, and is closed after the replies that it awaits.
  void CloseForLostMessages(const ClientRecord& client) const;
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
  TrafficTally load;

 private:
  void OnUserChanged(const User& user, bool must_disconnect) const;

  const Environment& env_;
};

}  // namespace seshat
