// Environment: the options, ports, settings and command table of a service. It refers to no
// subsystem, so each of them may use it.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/base/random.h"
#include "seshat/clients/parameter_layers.h"
#include "seshat/clients/runtime_settings.h"
#include "seshat/clients/script_queue.h"
#include "seshat/clients/service_options.h"
#include "seshat/commands/command_table.h"

namespace seshat {

inline constexpr std::string_view kShownRedisVersion = "7.4.0";

// Threads: thread-safe.
struct Environment {
  Environment(const ServiceOptions& service_options, const ServicePorts& service_ports,
              const CommandTable& all_commands)
      : options(service_options),
        scripts(*service_ports.scripts),
        ports(WithScripts(service_ports, scripts)),
        commands(all_commands) {}

  MonotonicTime Now() const { return ports.clock->Now(); }
  std::shared_ptr<const ClusterState> Cluster() const { return ports.cluster->Get(); }
  bool KeepsAllReplies() const { return Cluster()->feature_level >= kFeatureLevelKeptReplies; }
  // For DropIfOverLimit.
  std::size_t StageReplyBytesMax() const {
    return KeepsAllReplies() ? SIZE_MAX : options.reply_bytes_max;
  }
  Executor& NextReader() { return *ports.read_pool[next_reader_++ % ports.read_pool.size()]; }
  std::uint64_t NextSeed() { return Random(options.first_session + ++last_seed_).Next(); }
  // Looks the counter up each time, so it is not for hot paths.
  void Count(const char* name, const char* help, std::size_t amount = 1) const {
    ports.metrics->GetCounter(name, help, {{"node_id", std::to_string(options.node.value())}})
        .Increment(static_cast<double>(amount));
  }
  void Audit(AuditEvent event) const {
    if (ports.auditor != nullptr) ports.auditor->Record(std::move(event));
  }
  void LogOfShard(LogLevel level, GroupId shard, std::string_view text) const {
    if (ports.log_of_shards) ports.log_of_shards(level, shard, text);
  }

  const ServiceOptions options;
  ScriptQueue scripts;  // it is ports.scripts
  const ServicePorts ports;
  const CommandTable& commands;  // all that a client can call
  const MonotonicTime started_at = Now();
  const UnixMillis started_at_wall = ports.clock->WallNow();
  const std::uint64_t allocated_at_start = ReadAllocatedBytes();
  RuntimeSettings settings;
  ParameterLayers parameters{settings, options, ports};
  std::atomic<bool> stopping{false};
  std::atomic<bool> snapshot_is_scheduled{false};  // BGREWRITEAOF has found one in progress

 private:
  static ServicePorts WithScripts(ServicePorts ports, Executor& scripts) {
    ports.scripts = &scripts;
    return ports;
  }

  std::atomic<std::uint64_t> last_seed_{0};
  std::atomic<std::size_t> next_reader_{0};
};

}  // namespace seshat
