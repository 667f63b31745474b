// ServiceContext: what everything in this layer shares.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "acl/users.h"
#include "clients/client_registry.h"
#include "clients/command_watch.h"
#include "clients/key_tracking.h"
#include "clients/process_usage.h"
#include "clients/request_metrics.h"
#include "clients/subscriptions.h"
#include "cross_shard/open_transactions.h"
#include "routing/router.h"
#include "scripts/recent_scripts.h"
#include "scripts/running_script.h"
#include "seshat/base/log_level.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/encoding_limits.h"
#include "seshat/ports/fatal.h"
#include "seshat/service/service.h"

namespace seshat {

class EventFeeds;
class NodeSurvey;
class RemoteScripts;

// Redis's levels debug, verbose, notice and warning, in this order, as levels of this node's log.
inline constexpr std::array kLogLevelsOfRedis = {LogLevel::kDebug, LogLevel::kDebug,
                                                 LogLevel::kInfo, LogLevel::kWarn};

// What CONFIG SET changes on this node, until it stops.
// Threads: thread-safe. Each value is read and written by itself.
class RuntimeSettings {
 public:
  using Value = std::atomic<std::uint64_t>;

  // As of the last MeasureMemory(): to ask the allocator is dear.
  bool IsOutOfMemory() const {
    const std::uint64_t limit = memory_bytes_max.load(std::memory_order_relaxed);
    return limit != 0 && memory_bytes_used_.load(std::memory_order_relaxed) > limit;
  }
  void MeasureMemory() {
    memory_bytes_used_.store(ReadAllocatedBytes(), std::memory_order_relaxed);
  }

  bool IsLate(Duration took) const {
    const std::uint64_t above = latency_above_ms.load(std::memory_order_relaxed);
    return above != 0 && took >= std::chrono::milliseconds(above);
  }
  bool IsSlow(Duration took) const {
    const auto above = static_cast<std::int64_t>(slow_above_us.load(std::memory_order_relaxed));
    return above >= 0 && took >= std::chrono::microseconds(above);
  }

  EncodingLimits Encodings() const {
    return {.hash_entries = hash_entries.load(std::memory_order_relaxed),
            .hash_value_bytes = hash_value_bytes.load(std::memory_order_relaxed),
            .set_entries = set_entries.load(std::memory_order_relaxed),
            .sorted_set_entries = sorted_set_entries.load(std::memory_order_relaxed),
            .sorted_set_value_bytes = sorted_set_value_bytes.load(std::memory_order_relaxed)};
  }

  Value memory_bytes_max{0};  // 0: no limit
  Value busy_after_ms{5000};  // so long a script may run before others are told
  Value keyspace_events{0};   // ParseEventKinds
  Value latency_above_ms{0};  // LATENCY knows of what takes so long; 0: of nothing
  // SLOWLOG. Here a command's time includes the disks of a majority, so Redis's 10 ms would be too
  // few. A negative time: nothing is noted.
  Value slow_above_us{100'000};
  Value slow_log_entries{128};
  Value access_log_entries{128};
  Value tracked_keys_max{1'000'000};
  Value redirects{0};  // 1: MOVED for connections that have not said CLIENT REDIRECT
  Value log_level{0};  // of kLogLevelsOfRedis

  // What was set of Redis's parameters that change nothing here, by name.
  std::map<std::string, std::string> WithoutEffect() const SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    return without_effect_;
  }
  void SetWithoutEffect(const std::string& name, std::string value) SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    without_effect_.insert_or_assign(name, std::move(value));
  }

  // What CONFIG SET has changed since the start, as it was given.
  std::map<std::string, std::string> Changes() const SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    return changes_;
  }
  void NoteChange(const std::string& name, std::string_view text) SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    changes_.insert_or_assign(name, std::string(text));
  }
  void ForgetChanges() SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    changes_.clear();
  }

  // Redis has lists in blocks of this size, and compresses some. Here they change nothing.
  Value list_block_size{static_cast<std::uint64_t>(-2)};
  Value list_blocks_not_compressed{0};
  Value hash_entries{EncodingLimits{}.hash_entries};
  Value hash_value_bytes{EncodingLimits{}.hash_value_bytes};
  Value set_entries{EncodingLimits{}.set_entries};
  Value sorted_set_entries{EncodingLimits{}.sorted_set_entries};
  Value sorted_set_value_bytes{EncodingLimits{}.sorted_set_value_bytes};

 private:
  Value memory_bytes_used_{0};

  mutable Mutex mutex_;
  std::map<std::string, std::string> without_effect_ SESHAT_GUARDED_BY(mutex_);
  std::map<std::string, std::string> changes_ SESHAT_GUARDED_BY(mutex_);
};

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
struct ServiceContext {
  ServiceContext(const ServiceOptions& service_options, const ServicePorts& service_ports)
      : options(service_options),
        ports(service_ports),
        started_at(service_ports.clock->Now()),
        started_at_wall(service_ports.clock->WallNow()),
        metrics(*service_ports.metrics, service_options.node),
        clients(service_options.clients_max, service_ports.memory),
        users(clients, UserRules::OfDefault(service_options.password, service_options.raw_password),
              service_options.default_user_recovery),
        tracking(clients),
        router(*service_ports.cluster, service_options.node) {
    // Redis has no level for errors alone.
    const LogLevel level = std::min(options.log_level, LogLevel::kWarn);
    settings.log_level = std::ranges::find(kLogLevelsOfRedis, level) - kLogLevelsOfRedis.begin();
  }

  const ServiceOptions options;
  const ServicePorts ports;
  const MonotonicTime started_at;
  const UnixMillis started_at_wall;
  const std::uint64_t allocated_at_start = ReadAllocatedBytes();
  RequestMetrics metrics;
  ClientRegistry clients;
  Users users;
  KeyTracking tracking;
  std::shared_ptr<EventFeeds> feeds;  // the Service sets these three
  std::shared_ptr<NodeSurvey> survey;
  std::shared_ptr<RemoteScripts> remote_scripts;
  Subscriptions subscriptions;
  Monitors monitors;
  SlowLog slow_log;
  AccessLog access_log;
  LatencyMonitor latency;
  TrafficPause pause;
  Router router;
  RuntimeSettings settings;
  RunningScript running_script;
  RecentScripts recent_scripts;
  const std::unique_ptr<ScriptRunner> scripts =
      std::make_unique<ScriptRunner>(*this);  // on ports.scripts
  OpenTransactions transactions{options.node, options.first_session};
  std::atomic<std::size_t> parked_commands{0};
  std::atomic<std::uint64_t> last_request_id{0};
  std::atomic<std::size_t> next_reader{0};  // round robin over ports.read_pool
  std::atomic<bool> stopping{false};

  Executor& NextReader() {
    return *ports.read_pool[next_reader.fetch_add(1, std::memory_order_relaxed) %
                            ports.read_pool.size()];
  }
  std::uint64_t NextSeed() { return Random(options.first_session + ++last_request_id).Next(); }
  // For what is slow anyway: it looks the counter up each time.
  void Count(const char* name, const char* help) const {
    ports.metrics->GetCounter(name, help, {{"node_id", std::to_string(options.node.value())}})
        .Increment();
  }
  void LogOfShard(LogLevel level, GroupId shard, std::string_view text) const {
    if (ports.log_of_shards) ports.log_of_shards(level, shard, text);
  }

  // Of the first data group; others have none.
  void ReadUsers(GroupId group) {
    if (group != kFirstDataGroup) return;
    if (const Status read = users.Read(*ports.store, group); !read) {
      ports.fatal->StopNode(Error(read.error()).WithContext("users"));
    }
  }
};

}  // namespace seshat
