// ClusterState: the cluster's members, shards and settings as this node knows them, and where the
// newest one is to be had. Only the system group's state machine publishes it.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "seshat/base/entry_rules.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/slot_set.h"
#include "seshat/cluster/cluster_settings.h"
#include "seshat/keyspace/replicated_limits.h"

namespace seshat {

// The first feature level at which a member's record has its zone.
inline constexpr FeatureLevel kFeatureLevelZones = kFeatureLevelBounded;

// Addresses are "host:port" in their advertised form.
struct ClusterMember {
  NodeId id;
  std::string store_id;  // 16 bytes; empty until the node has reported itself
  std::string client_address;
  std::string internal_address;
  std::string admin_address;
  FeatureLevel feature_level_max = kFeatureLevelMin;
  bool is_leaving = false;  // the groups are to do without it
  NodeId replaces = {};     // the member that leaves once this one is placed
  // The command budget that its memory allows. 0 until reported, from kFeatureLevelBounded on.
  std::uint64_t command_bytes_max = 0;
  std::string zone = {};  // its failure domain; empty: none, and always below kFeatureLevelZones

  bool operator==(const ClusterMember&) const = default;
};

// A shard: which group has which slots, and where its replicas are.
struct ShardPlacement {
  GroupId group = kFirstDataGroup;
  SlotSet slots;
  std::vector<NodeId> replicas;       // ascending; the group's voters, as its leader told last
  std::vector<NodeId> founders = {};  // its first voters; empty: they are the replicas still
  LogIndex placed_at = {};  // of the group's entry that made the replicas so; 0: the founders
  // Ascending; who are to be its voters. Empty for shard 1, which is on every node.
  std::vector<NodeId> wanted = {};
  std::string reason = {};            // why `wanted` was changed last
  std::vector<NodeId> learners = {};  // ascending; its other members, told with `replicas`
  std::uint64_t canceled_move = 0;    // the id of the last canceled move from it

  bool IsOnEveryNode() const { return wanted.empty(); }
  // Whether `node` is one of its voters or learners, or is wanted.
  bool Names(NodeId node) const;

  // Whom a node that opens the group for the first time takes for its voters.
  const std::vector<NodeId>& Founders() const { return founders.empty() ? replicas : founders; }

  bool operator==(const ShardPlacement&) const = default;
};

// Slots on their way to another shard. A shard has a part in one move at a time.
struct SlotMove {
  std::uint64_t id = 0;  // later moves have higher ones
  GroupId from;
  GroupId to;
  SlotSet slots;
  bool is_handed_over = false;  // `to` serves them, and `from` removes their keys
  std::string reason = {};
  // Of a split, from kFeatureLevelBounded on: `to` is not a shard yet. It starts on these nodes
  // once `from` has copied the keys to their disks. Ascending.
  std::vector<NodeId> founders = {};
  std::uint64_t preload = 0;  // the number of the last attempt at that
  bool is_canceling = false;  // the source decides whether the hand-over came first

  bool IsPreloading() const { return !founders.empty(); }
  bool Preloads(NodeId node) const;

  bool operator==(const SlotMove&) const = default;
};

// The newest correction of the shards' clocks. First each shard measures its lag behind shard 1,
// and last shard 1 its offset. Then shard 1 is corrected, and last the others.
// Source: docs/design.md#clock-correction.
struct ClockCorrection {
  std::uint64_t number = 0;    // 0: there was none
  std::int64_t offset_ms = 0;  // until it is measured: the lowest lag so far
  bool is_measured = false;
  std::vector<GroupId> waiting = {};  // the shards that have yet to report this phase

  bool Awaits(GroupId shard) const;
  bool operator==(const ClockCorrection&) const = default;
};

// Who a data group's members are, by its entry at `index`.
struct ReplicaPlacement {
  GroupId group;
  std::vector<NodeId> replicas;  // ascending
  LogIndex index;
  std::vector<NodeId> learners = {};  // ascending
};

// The most voters of a group: every write waits for a majority of them.
inline constexpr std::size_t kMembersMax = 7;

// Threads: a value type; immutable once published.
struct ClusterState {
  std::string cluster_id;  // 16 bytes; empty before bootstrap
  std::uint64_t membership_version = 0;
  std::vector<ClusterMember> members;  // ascending by id
  std::vector<NodeId> removed;         // ascending; their ids are never used again
  std::uint64_t shard_map_version = 0;
  std::vector<ShardPlacement> shards;    // ascending by group
  GroupId last_group = kFirstDataGroup;  // the highest id that a shard ever had
  std::vector<SlotMove> moves = {};      // ascending by id
  // The most replicas that a shard had when it lost one because too few members were left.
  std::size_t replicas_to_regain = 0;
  FeatureLevel feature_level = kFeatureLevelMin;
  ReplicatedLimits limits;
  ClockCorrection correction = {};
  ClusterSettings settings = {};

  bool IsBootstrapped() const { return !cluster_id.empty(); }
  // Null when `node` is not a member. Lifetime: that of this object.
  const ClusterMember* FindMember(NodeId node) const;
  bool WasRemoved(NodeId node) const;
  // Null: there is none. Lifetime: that of this object.
  const ShardPlacement* FindShard(GroupId group) const;
  const SlotMove* MoveOf(GroupId group) const;  // from it, or to it
  // Whether `move` is still listed, and is not being canceled.
  bool Wants(const SlotMove& move) const;
  // Whether there was such a shard, and is none any more.
  bool HasEnded(GroupId group) const;
  // The highest level that every member has reported.
  FeatureLevel SupportedLevel() const;
  // What leaders write into new entries of data groups.
  EntryRules Rules() const;
  // The most voters of a group that is on every node. It is kMembersMax, unless only a smaller
  // number of voters can keep a majority through the loss of any zone.
  std::size_t VotersMax() const;
  // The replicas that a shard is to have: `configured`, or if that is 0 enough to survive what the
  // initial members do, and at least three. Shards that exist keep their number.
  std::size_t ReplicasOfAShard(std::size_t configured) const;
  // Whether `node` has joined: it votes in shard 1, or learns there because that has enough voters.
  bool IsPlaced(NodeId node) const;
  // Whether any shard or split names `node`; and any that is not on every node.
  bool HasReplica(NodeId node) const;
  bool HasShardsToGiveAway(NodeId node) const;
  // Who may be a voter of a group: the members that are not leaving.
  std::vector<NodeId> DesiredVoters() const;

  bool operator==(const ClusterState&) const;
};

// The founding state of a cluster with one shard that owns every slot and lives on every member.
// It starts at the level that all members support.
ClusterState InitialClusterState(std::string cluster_id, std::vector<ClusterMember> members,
                                 const ReplicatedLimits& limits);

// How the cluster of `former` goes on as another one, of these members: with its slots and
// settings. Shard 1 is on all members. Each other shard is on `replicas` of them, as in
// ReplicasOfAShard, chosen by its id alone so that a standby keeps its shards when others come and
// go. Nodes that came and went, and moves in progress, are forgotten.
ClusterState RefoundedClusterState(const ClusterState& former, std::string cluster_id,
                                   std::vector<ClusterMember> members, std::size_t replicas = 0);

// Whether `node` is being removed and no shard names it any more. It hears of no further events, so
// none of its clients may wait in a shard.
bool IsDeparting(const ClusterState& state, NodeId node);

// Where the newest ClusterState is to be had.
// Threads: thread-safe.
class ClusterStateSource {
 public:
  using Listener = std::function<void(const std::shared_ptr<const ClusterState>&)>;

  ClusterStateSource();

  // Never null. The state is empty before bootstrap, and also below kFeatureLevelLiveMin: no part
  // of a node works with an older cluster, except the one that raises its level.
  std::shared_ptr<const ClusterState> Get() const SESHAT_EXCLUDES(mutex_);
  std::shared_ptr<const ClusterState> GetAtAnyLevel() const SESHAT_EXCLUDES(mutex_);
  // Changes with every Publish: cheap to compare on a hot path.
  std::uint64_t version() const { return version_.load(std::memory_order_acquire); }

  // `listener` is called whenever Get changes from now on, on the publisher's thread (the
  // system group's apply executor): it must not block.
  void Subscribe(Listener listener) SESHAT_EXCLUDES(mutex_);
  // For the system group's state machine, and tests.
  void Publish(ClusterState state) SESHAT_EXCLUDES(mutex_);

 private:
  std::atomic<std::uint64_t> version_{0};

  mutable Mutex mutex_;
  std::shared_ptr<const ClusterState> state_ SESHAT_GUARDED_BY(mutex_);
  std::shared_ptr<const ClusterState> latest_ SESHAT_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<const Listener>> listeners_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
