// What the node gives its Service: options, and ports to the outside.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/log_level.h"
#include "seshat/base/redis_mode.h"
#include "seshat/base/size_limits.h"
#include "seshat/base/time.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/auditor.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/state_store.h"
#include "seshat/ports/tracer.h"
#include "seshat/ports/transport.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/snapshot_keeper.h"
#include "seshat/resp/memory_account.h"
#include "seshat/resp/reply.h"

namespace seshat {

struct ServiceOptions {
  NodeId node;
  std::string seshat_version;
  std::string seshat_commit = {};
  std::string run_id;  // 40 hex digits, new at each start: INFO's run_id
  // Random, new at each start: this node's commands are told from all others by it.
  std::uint64_t first_session = 1;
  std::string idempotency_key;  // secret and random: makes idempotency ids unpredictable
  // From this node's password file (apply/cluster_password.h); empty: it has none.
  std::string password;
  UnixMillis password_edited_at = {};
  std::string raw_password;            // accepted too, unless it is empty
  bool default_user_recovery = false;  // this node ignores what ACL SETUSER made of `default`
  bool protected_mode = true;
  bool debug_is_on = false;      // DEBUG
  bool debug_is_local = false;   // only from this machine
  bool reads_are_stale = false;  // they show what this node has applied, and ask nobody
  bool leases = true;            // false: scripts rely on no clock, and always ask shard 1

  RedisMode redis_mode = RedisMode::kHybrid;
  std::string sentinel_name = "mymaster";
  // A Sentinel that knows no leader for so long gives up its master. Longer than an election.
  Duration sentinel_down_after = std::chrono::seconds(2);

  LogLevel log_level = LogLevel::kInfo;  // until CONFIG SET changes it

  std::size_t clients_max = 10'000;
  std::size_t request_bytes_max = kDefaultRequestBytesMax;
  std::size_t reply_bytes_max = 64 << 20;  // of the values in one reply
  std::size_t unauthenticated_request_bytes_max = 16 << 10;
  // Reading from a client pauses while it has more than this in flight.
  std::size_t connection_commands_max = 4096;
  std::size_t connection_bytes_max = 16 << 20;
  // Commands without a leader to go to: how long, and how many on this node.
  Duration leaderless_wait = std::chrono::seconds(5);
  std::size_t parked_commands_max = 1024;
  Duration request_timeout = std::chrono::seconds(30);
  Duration guard_trial_period = std::chrono::seconds(2);  // see GuardedRunner
  // A bundle with so many units across shards calls most shards anyway, so others may join it.
  std::size_t large_bundle_units = 8;
  Duration state_comparison_interval = std::chrono::seconds(60);
  // In flight to one peer, and through the log of one shard. Further stages wait in order.
  std::size_t forward_bytes_max = 64 << 20;
  std::size_t proposals_max = 10'000;
  std::size_t proposal_bytes_max = 64 << 20;
  // A move of slots: the rows in one log command, and how fast they are copied; 0: no limit.
  std::size_t move_chunk_bytes = 256 << 10;
  std::uint64_t move_bytes_per_second_max = 0;
  std::size_t move_changes_bytes_max = 512 << 20;  // for the keys that change during a pass

  // More parameters for CONFIG GET, such as {"dir", "/var/lib/seshat"}.
  std::vector<std::pair<std::string, std::string>> config_parameters;
};

// A client that has asked for an RDB file of the cluster.
struct ClientExport {
  bool only_functions = false;
  // Queues the next bytes, as ReplySink::SendRaw does. Call it on any thread.
  std::function<void(std::string_view bytes, UniqueFunction<void()> sent)> send = {};
};

// Commands for another Redis server, over a connection of their own.
struct ServerCall {
  using Command = std::vector<std::string>;

  std::string host = {};
  std::uint16_t port = 0;
  Duration timeout = {};            // of each wait for the server
  std::vector<Command> setup = {};  // AUTH and SELECT: nothing is sent after one that fails
  std::vector<Command> commands = {};
};

// Lifetime: everything outlives the service, which outlives the executors' last task for it: stop
// the executors before destroying it.
struct ServicePorts {
  const Clock* clock = nullptr;
  const StateStore* store = nullptr;
  Transport* transport = nullptr;
  Metrics* metrics = nullptr;
  Tracer* tracer = nullptr;         // null: nothing is traced
  Auditor* auditor = nullptr;       // null: nothing is audited
  GroupRegistry* groups = nullptr;  // the system group, when registered, is found here
  ClusterStateSource* cluster = nullptr;
  SnapshotKeeper* snapshots = nullptr;  // null: BGSAVE and LASTSAVE are errors
  FatalHandler* fatal = nullptr;        // a keyspace that cannot be read stops the node
  std::vector<Executor*> read_pool;     // may block on the disk
  Executor* background = nullptr;       // may block: scans for what expires
  Executor* scripts = nullptr;          // may block for ever: a script need not end
  Executor* peers = nullptr;            // the coordinator, and forwarded reads; null: `background`
  Executor* bulk = nullptr;             // reads the keys of a split; null: `background`
  // Passes a call to this node's ReplicaSteward::OnPreloadCall. Never blocks.
  std::function<void(std::string, UniqueFunction<void(std::string)>)> preload_here;
  // As Archiver::DelaysHandOver. May be empty.
  std::function<bool(GroupId target)> delays_hand_over;
  // SYNC. Never blocks. Empty: it is refused.
  std::function<void(ClientExport, UniqueFunction<void(Status)> done)> export_to_client;
  // MIGRATE. Never blocks. `done` gets a reply for each command; that of a failed setup stands for
  // all of them. Errors: kUnavailable: nothing was sent; kIo. Empty: it is refused.
  std::function<void(ServerCall, UniqueFunction<void(Result<std::vector<Reply>>)> done)>
      call_server;
  std::shared_ptr<MemoryAccount> memory = std::make_shared<MemoryAccount>();
  // A reason to refuse writes, such as a disk that is nearly full; called for every batch of
  // writes on any thread, so it must be cheap. May be empty.
  std::function<std::optional<std::string>()> write_refusal;
  // What clients write into the node's log: redis.log, DEBUG LOG. May be empty; on any thread.
  std::function<void(LogLevel level, std::string_view text)> log_of_clients;
  // What happens to shards, for operators; likewise.
  std::function<void(LogLevel level, GroupId shard, std::string_view text)> log_of_shards;
  // CONFIG SET loglevel, likewise.
  std::function<void(LogLevel level)> set_log_level;
  // CONFIG SET maxmemory: how much memory the node may take, in bytes; 0: as much as there is.
  // Never blocks. May be empty.
  std::function<void(std::uint64_t bytes)> set_memory_max;
  // CONFIG REWRITE: puts what CONFIG SET has changed, by name, into the node's configuration file.
  // On `background`. Empty: there is no such file.
  std::function<Status(const std::map<std::string, std::string>& changed)> rewrite_config;
  // For tests without a system group: takes its place for changes of cluster settings.
  std::function<void(std::string, UniqueFunction<void(Result<Reply>)>)> propose_settings;
  std::function<void()> request_stop;  // SHUTDOWN: begins an orderly stop of the node. Never blocks
};

}  // namespace seshat
