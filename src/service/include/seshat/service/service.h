// Service: from a client's request to its reply: look up, check, route, propose or read, answer.
//
// The node makes one, gives it to the TCP server as the factory of request handlers, and hands it
// the calls of other nodes. It owns no thread; it runs on the executors it is given. It knows
// neither RocksDB nor sockets.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/unique_function.h"
#include "seshat/clients/observations.h"
#include "seshat/clients/parameter_state.h"
#include "seshat/clients/service_options.h"
#include "seshat/cluster/cluster_settings.h"
#include "seshat/cluster/shard_host.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/resp/connection.h"
#include "seshat/resp/reply.h"

namespace seshat {

class Bundler;
class Coordinator;
class GuardedRunner;
class CredentialSync;
struct Environment;
class ForwardReceiver;
class IoLane;
class KeyScanner;
class RedirectedInvalidations;
class ShardGroup;
class ShardUpkeep;
struct Subsystems;
namespace v1 {
class KeyScan;
class KeyScanQuestion;
class TrafficReport;
}  // namespace v1

// A shard in which nothing changes for now. Every replica that has applied `index` has its keys.
struct HeldShard {
  GroupId group = {};
  SlotSet slots = {};
  LogIndex index = {};
};
// Lets clients go on. `released` gets OK only if all shards were held until now.
using ReleaseShards = UniqueFunction<void(UniqueFunction<void(Status)> released)>;

// The requests that this node has answered since its start or CONFIG RESETSTAT.
struct RequestTotals {
  struct Kind {
    std::uint64_t calls = 0;
    // Calls that took up to 1 us, 2 us, 4 us and so on, without those of blocking commands.
    std::vector<std::uint64_t> by_duration = {};
  };

  Kind reads = {};
  Kind writes = {};  // also EXEC, and scripts that may write
  Kind others = {};
  std::uint64_t errors = 0;
};

// Contains no secrets, keys or values.
struct ServiceDiagnostics {
  std::string info = {};
  std::map<std::string, std::string> parameters = {};  // as CONFIG GET shows them
};

// Threads: thread-safe.
class Service final : public RequestHandlerFactory, public ShardHost {
 public:
  Service(const ServiceOptions& options, const ServicePorts& ports);
  ~Service() override;
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  // ShardHost.
  void AddDataGroup(GroupId group, std::shared_ptr<GroupDriver> driver,
                    std::shared_ptr<DataGroupInfo> info) override;
  void RemoveDataGroup(GroupId group) override;
  std::shared_ptr<const DataGroupInfo> InfoOf(GroupId group) const override;
  void NoteLeader(GroupId group, NodeId leader) override;
  TrafficByShard TakeTraffic() override;
  void ProposeSystemCommand(std::string command, UniqueFunction<void(Result<Reply>)> done) override;

  // For tests, which have groups of their own making.
  void AddDataGroup(GroupId id, std::shared_ptr<ShardGroup> group,
                    std::shared_ptr<DataGroupInfo> info);

  // Locks all slots, users and scripts: every client waits until the release. The callbacks run
  // on `background`. Errors: kUnavailable, as while slots are handed over: try again.
  void HoldShards(UniqueFunction<void(Result<std::vector<HeldShard>>, ReleaseShards)> held);

  // Takes the table [redis] and log.level of the node's configuration; the latter defaults to that
  // of the options. Errors: kInvalidArgument, in the words of CONFIG SET.
  Status SetParameters(const std::map<std::string, std::string>& parameters,
                       std::optional<LogLevel> log_level = {});
  // Sets a parameter for all nodes, or without `value` removes that setting. `name` is in lower
  // case. `done` runs once the reachable nodes use the change, or never if this node stops.
  // Errors: kOutcomeUnknown. Nothing has changed after kInvalidArgument, kFailedPrecondition
  //         or kUnavailable.
  void ChangeClusterSetting(const std::string& name, const std::optional<std::string>& value,
                            UniqueFunction<void(Status)> done);
  // The same for settings that the caller has checked.
  void ChangeClusterSettings(SettingsChange change, UniqueFunction<void(Status)> done);
  std::vector<ParameterState> DescribeParameters() const;
  // They may be newer than those of the cluster state.
  ClusterSettings SharedSettings() const;

  // RequestHandlerFactory.
  std::unique_ptr<RequestHandler> Accept(const PeerAddress& peer, ReplySink& sink,
                                         Executor& executor, std::string& refusal) override;
  void CountTraffic(std::size_t bytes_in, std::size_t bytes_out) override;

  // Another node's commands for a group that this node may lead: PeerHandler::OnCall of kind
  // kForward.
  void OnCall(NodeId from, std::string request, UniqueFunction<void(std::string)> reply);

  // Until then it serves no client.
  bool HasLoadedUsers() const;
  // Whether a client may do everything without a password. False until the users are loaded.
  bool IsOpenToAll() const;
  // Whether the user exists and needs a password, as far as this node has applied.
  bool NeedsPassword(std::string_view user) const;
  // As ACL DRYRUN: it runs and logs nothing. Pre: `command` is not empty.
  Permission PermissionOf(std::string_view user, const std::vector<std::string>& command) const;

  bool IsAboveMaxMemory() const;
  RequestTotals CountRequests() const;
  // The busiest keys, commands and clients of this node.
  v1::TrafficReport ReportTraffic() const;
  // Starts or polls this node's scan of the whole cluster. Never blocks.
  v1::KeyScan ScanKeys(const v1::KeyScanQuestion& question);
  // Newest first.
  std::vector<SlowCommand> SlowCommands(std::size_t count) const;
  static ResourceUsage MeasureUsage();
  // Needs no login, no quorum and no other thread.
  ServiceDiagnostics Diagnose() const;

  // Sets the gauges of memory, of clients that wait and of snapshots. Asks the allocator: call it
  // every few seconds.
  void RefreshMetrics() const;

  // Takes this node's blocked clients out of their queues and disconnects them. Call it before
  // their connections are drained: they count as in flight until they are out.
  void ReleaseBlockedClients();
  // Drops the writes that wait for their turn, without a reply. Call it before a group's driver is
  // destroyed while the service still refers to it.
  void DropQueuedWrites();
  // From now on commands that need a group are answered with "CLUSTERDOWN ...; not applied", and
  // expiry stops. Call before the groups are stopped; IsIdle() tells when what was in flight has
  // been answered.
  void StopAccepting();
  bool IsIdle() const;

  // For tests.
  Subsystems& subsystems() { return *node_; }

 private:
  std::shared_ptr<IoLane> LaneOf(Executor& executor, const Environment& env)
      SESHAT_EXCLUDES(mutex_);

  std::shared_ptr<Subsystems> node_;           // immutable after the constructor
  std::shared_ptr<ForwardReceiver> forwards_;  // likewise
  std::shared_ptr<Coordinator> coordinator_;   // likewise
  std::shared_ptr<Bundler> bundler_;
  std::shared_ptr<GuardedRunner> guarded_;
  std::shared_ptr<ShardUpkeep> upkeep_;  // likewise
  std::shared_ptr<KeyScanner> scanner_;  // likewise
  std::shared_ptr<IoLane> peer_lane_;
  std::shared_ptr<RedirectedInvalidations> redirects_;
  std::shared_ptr<CredentialSync> credentials_;  // likewise

  Mutex mutex_;
  std::map<Executor*, std::shared_ptr<IoLane>> lanes_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
