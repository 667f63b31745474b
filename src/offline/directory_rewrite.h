// What restores and `seshat recover` share: the groups of a directory become those of another
// cluster.
//
// IDENTITY says from the beginning to the end that the directory is half done, so that no node
// starts on it whatever happens in between; the same command again begins anew with what is there.
// Why the new cluster is another one: docs/design.md#restore.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/config/node_config.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/offline/directory_recovery.h"
#include "seshat/offline/snapshot_restore.h"
#include "seshat/offline/state_inspection.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/storage/identity_file.h"
#include "seshat/storage/snapshot_source.h"
#include "seshat/storage/storage_engine.h"
#include "seshat/telemetry/metric_registry.h"

namespace seshat {

inline constexpr std::string_view kRestoreCommand = "seshat snapshot restore";
inline constexpr std::string_view kReplayCommand = "seshat restore";
inline constexpr std::string_view kRecoverCommand = "seshat recover";

struct OfflinePorts {
  Clock* clock = nullptr;
  Rng* rng = nullptr;
  FatalHandler* fatal = nullptr;
  Metrics* metrics = nullptr;
  rocksdb::Env* env = nullptr;  // null: RocksDB's own; tests put a faulty disk here
  StorageMemory memory = {};
};

// The ports of a real process.
struct SystemPorts {
  SystemClock clock;
  SystemRng rng;
  ProcessFatalHandler fatal;
  MetricRegistry metrics;

  OfflinePorts Get() {
    return {.clock = &clock, .rng = &rng, .fatal = &fatal, .metrics = &metrics};
  }
};

// What the shards' own states say. The shard map may be of another moment.
using SlotsByShard = std::map<GroupId, SlotSet>;

// Errors: kFailedPrecondition, naming the slots, unless each is in exactly one shard.
Status CheckSlots(const SlotsByShard& shards);

// As RefoundedClusterState, with `shards` in the place of the former ones.
ClusterState RefoundWithShards(ClusterState former, const SlotsByShard& shards,
                               std::string cluster_id, std::vector<ClusterMember> members,
                               std::size_t replicas);

// A group's replica on its way into the new cluster.
struct MovingGroup {
  GroupId group;
  AppliedState applied;                       // as its rows say
  Term highest;                               // that they or its log know
  std::shared_ptr<IncomingState> state = {};  // in the place of what the engine holds
  bool keeps_moves = false;  // the new cluster continues the moves and the clock correction
};

// Threads: owned by its user. Lifetime: the ports outlive it.
class DirectoryRewrite {
 public:
  // Opens the directory, which is made when missing, and marks its IDENTITY: `marked`, which says
  // what is unfinished, in the place of `expected`.
  // Errors: kFailedPrecondition: a running node has it, or has changed IDENTITY since `expected`
  //         was read; those of StorageEngine::Open.
  static Result<DirectoryRewrite> Begin(const std::filesystem::path& data_dir,
                                        const std::optional<NodeIdentity>& expected,
                                        NodeIdentity marked, const OfflinePorts& ports);

  StorageEngine& engine() { return *engine_; }

  // Gives the groups to `cluster`, with the voters that it names, and IDENTITY the cluster's id.
  // Pre:        every group of the engine is among them; `cluster` has this node as a member, with
  //             the marked store id or none.
  // Errors:     kIo.
  // Durability: all of it is synced at return.
  Status Finish(const ClusterState& cluster, std::vector<MovingGroup> groups);

 private:
  DirectoryRewrite(std::filesystem::path data_dir, NodeIdentity marked, const OfflinePorts& ports,
                   std::unique_ptr<StorageEngine> engine);

  std::filesystem::path data_dir_;
  NodeIdentity marked_;
  OfflinePorts ports_;
  std::unique_ptr<StorageEngine> engine_;
};

// Errors: kInvalidArgument unless the node is among the members.
Status CheckIsMember(const RestoreOptions& options);

// Whether ReserveForRestore wrote it, and nothing was restored since.
bool IsOnlyReserved(const NodeIdentity& identity);

// The IDENTITY of a reservation or an interrupted `command`; empty if the directory is unused.
// Errors: kFailedPrecondition if it holds anything else.
Result<std::optional<NodeIdentity>> CheckRestoreTarget(const std::filesystem::path& data_dir,
                                                       std::string_view command);

// The members of a cluster of which no node has reported itself yet.
std::vector<ClusterMember> MembersOf(const std::vector<FoundingMember>& founders);

// A snapshot that was read and found whole, and what it holds.
struct VerifiedSnapshot {
  ClusterState cluster;
  std::vector<InspectedSnapshotGroup> groups;  // that are restored
  SlotsByShard shards;
  std::unique_ptr<StateView> system;  // keeps the files open from one group to the next
};

// Errors: as RestoreSnapshot.
Result<VerifiedSnapshot> VerifyForRestore(const SnapshotSource& source);

// RestoreSnapshot and RecoverDirectory on given ports. A restore marks the directory as unfinished
// by `command`, and overwrites a directory that has this mark.
Result<RestoredDirectory> RestoreSnapshotOn(const OfflinePorts& ports,
                                            const RestoreOptions& options,
                                            std::string_view command = kRestoreCommand);
Result<RecoveredDirectory> RecoverDirectoryOn(const OfflinePorts& ports,
                                              const std::filesystem::path& data_dir);

// 32 bytes that are equal for two members of the new cluster exactly when they were restored from
// the same state of the same cluster, with the same name and list of members. The cluster's id is
// cut from them. No list of members that a cluster is founded with gives them (BootstrapHash).
std::string RestoredClusterHash(const RestoreOptions& options, const std::string& former_cluster_id,
                                const std::vector<InspectedSnapshotGroup>& groups);

// Several findings in one message, each on a line of its own.
Error DamageError(const std::vector<std::string>& damage);

}  // namespace seshat
