// ClusterSteward: brings this node into its cluster and keeps what it says of itself current.
//
// Founding (docs/design.md#bootstrap), each step idempotent, so that a crash
// anywhere is followed by the same steps again:
//   1. A node without groups waits until every other founding member has admitted it. From then on
//      all of them know its store id, and it knows theirs.
//   2. The system group starts with the founding members as voters.
//   3. Its leader proposes the cluster: id, members, one shard with every slot, limits.
//   4. Once that is applied here: cluster id into IDENTITY and the handshakes, data groups opened.
//   5. The node registers its addresses and store id, and again whenever they change.
// A node that joins asks a member to be let in instead of 1 to 3 (docs/design.md#membership),
// takes the cluster's id from the answer, and opens its groups without voters: the leaders feed it.
// From then on it keeps the replicas that the shard map gives it (ReplicaSteward), until it is
// removed itself.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "membership/joining.h"
#include "membership/member_dialer.h"
#include "membership/peer_admission.h"
#include "seshat/base/mutex.h"
#include "seshat/cluster/replica_steward.h"
#include "seshat/config/node_config.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/metrics.h"
#include "seshat/replica/state_reports.h"
#include "seshat/runtime/group_host.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/service/service.h"
#include "seshat/storage/identity_file.h"
#include "seshat/storage/storage_engine.h"
#include "seshat/transport/tcp_transport.h"

namespace seshat {

// Lifetime: all of it outlives the steward.
struct StewardPorts {
  Clock* clock = nullptr;
  Rng* rng = nullptr;
  StorageEngine* engine = nullptr;
  TcpTransport* transport = nullptr;
  PeerAdmission* admission = nullptr;
  GroupHost* groups = nullptr;
  ClusterStateSource* cluster = nullptr;
  Service* service = nullptr;
  FatalHandler* fatal = nullptr;
  Metrics* metrics = nullptr;
  // Runs every 2 s on the steward's thread, so a disk that hangs fails the liveness check.
  std::function<void()> housekeeping = {};
  std::function<std::optional<std::string>()> write_refusal = {};  // as in ServicePorts
};

// Threads: it works on a thread of its own, which may block on the disk; the methods that say so
// are thread-safe.
class ClusterSteward {
 public:
  // `on_failure` is called once, on the steward's thread, when the node cannot go on; the steward
  // does nothing more then.
  ClusterSteward(const NodeConfig& config, NodeIdentity identity, const StewardPorts& ports,
                 std::function<void(const Error&)> on_failure);
  // Stops.
  ~ClusterSteward();

  // The admin port really bound, for the node's own entry. Before Start.
  void SetPorts(std::uint16_t internal, std::uint16_t admin) {
    config_.internal_addr.port = internal;
    config_.admin_addr.port = admin;
  }
  // Begins. Once.
  void Start();
  // Finishes the step at hand, then does nothing more. May be called twice.
  void Stop();

  // As ReplicaSteward::OnPreloadCall, but `reply` is always called. Thread-safe.
  void OnPreloadCall(std::string request, UniqueFunction<void(std::string)> reply);

  // Why the node has no part in its cluster yet; empty once it has. Thread-safe.
  std::vector<std::string> Obstacles() const SESHAT_EXCLUDES(mutex_);
  // When it last got round: a measure of whether the node lives. Thread-safe.
  MonotonicTime LastRound() const;

 private:
  // Where the others' streams go that have this internal address.
  std::string PeerAddressOf(const std::string& internal_address) const;
  // Runs `task` now and then every `interval`, until the steward stops or fails.
  void Repeat(Duration interval, std::function<void()> task);
  // Until a later series of rounds begins.
  void RepeatRounds(std::uint64_t series);
  void Round();
  Status Advance();
  // Whether the system group may begin here. Errors: this node is refused for good.
  Result<bool> MayOpenSystemGroup();
  // Whether every other founding member has admitted this node. Errors: as above.
  Result<bool> HasMetFounders();
  // Whether this node stopped while it joined and is not told any more whom to ask.
  bool WasAboutToJoin();
  // Whether a member has let this node in. Errors: as above.
  Result<bool> HasJoined();
  // Whether the cluster is known to be the one that initial_members or join describes. No shard
  // opens before. Errors: it is another one, as when the node first ran alone.
  Result<bool> MatchesSettings(const ClusterState& state);
  // Errors: the node that join names belongs to another cluster.
  Status CompareWithJoin();
  Status OpenSystemGroup();
  // Until the system group's first entry is applied here.
  Status AwaitState();
  Status AdoptClusterId(const std::string& cluster_id);
  void ProposeCluster();
  void RegisterIfNeeded(const ClusterState& state);
  // Errors: the cluster's level is above the configured feature_level_max.
  Status CheckLevel(const ClusterState& state) const;
  void RaiseOldLevel(const ClusterState& state);
  void RaiseLevelIfSupported(const ClusterState& state);
  // Errors: the cluster has removed this node, or only waits for it to stop.
  Status CheckNotRemoved(const ClusterState& state) const;
  void Propose(std::string what, std::string command);
  // For operators to see; if this node's replica is the odd one, its end.
  void OnStateVerdict(const StateVerdict& verdict);
  void Quarantine(const StateVerdict& verdict);
  ClusterMember OwnEntry() const;
  // What keeps this node from its part, for those who ask and, now and then, in the log.
  void Report(std::vector<std::string> obstacles);
  void SetObstacles(std::vector<std::string> obstacles) SESHAT_EXCLUDES(mutex_);

  NodeConfig config_;  // immutable from Start on
  const StewardPorts ports_;
  const std::function<void(const Error&)> on_failure_;
  const std::uint64_t command_bytes_max_;

  // Owned by `executor_`.
  NodeIdentity identity_;
  MemberDialer dialer_;
  bool has_system_group_ = false;
  bool has_failed_ = false;
  std::set<NodeId> founders_met_;
  bool has_joined_ = false;
  bool has_been_member_ = false;  // since this start, so a removal is no surprise
  bool has_compared_ = false;
  bool has_compared_limits_ = false;
  bool has_matched_ = false;
  bool is_catching_up_ = false;  // with the system group, for MatchesSettings
  bool has_caught_up_ = false;
  std::optional<ReplicaSteward> replicas_;  // from Start on
  MonotonicTime propose_not_before_;        // kNever while a proposal is in flight
  MonotonicTime progress_logged_at_;
  MonotonicTime settled_at_;  // rounds are frequent until then
  std::uint64_t round_series_ = 0;

  std::atomic<std::int64_t> last_round_ns_;
  std::atomic<bool> is_stopping_{false};

  mutable Mutex mutex_;
  std::vector<std::string> obstacles_ SESHAT_GUARDED_BY(mutex_){"starting"};

  std::optional<JoinAttempts> joining_;  // owned by `executor_`; of a node that is to join

  ThreadExecutor executor_;  // last: its thread uses everything above
};

}  // namespace seshat
