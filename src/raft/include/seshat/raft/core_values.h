// What goes into a Core and what comes out of it: options, what the disk holds, Readys, status.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/raft/configuration.h"
#include "seshat/raft/entry.h"
#include "seshat/raft/message.h"

namespace seshat {

enum class Role : std::uint8_t { kFollower, kPreCandidate, kCandidate, kLeader, kLearner };
std::string_view ToString(Role role);

struct CoreOptions {
  NodeId id;
  std::uint64_t seed = 0;  // of the election timeouts
  Duration heartbeat_interval = std::chrono::milliseconds(100);
  // Heartbeats are due at multiples of the interval, so that those of many groups leave together.
  bool aligns_heartbeats = false;
  Duration election_timeout_min = std::chrono::milliseconds(500);
  Duration election_timeout_max = std::chrono::milliseconds(1000);  // exclusive
  // How long this node, after hearing from a leader, promises to vote for nobody else.
  // At most election_timeout_min, so that an honest election is never refused for ever.
  Duration stickiness = std::chrono::milliseconds(500);
  // False: what is read here is confirmed by a quorum each time, whoever leads, and no clock is
  // trusted for it.
  bool leases = true;
  std::size_t append_bytes_max = 512 * 1024;     // of one message; a larger entry goes alone
  std::size_t inflight_messages_max = 64;        // unacknowledged, per follower
  std::size_t inflight_bytes_max = 8 << 20;      // likewise
  std::size_t uncommitted_bytes_max = 64 << 20;  // proposals beyond it are refused
  std::size_t cached_bytes_max = 64 << 20;       // applied entries kept for followers
  std::size_t pending_reads_max = 1024;          // read contexts waiting for a round
};

// What a restarted node found on its disk. A new one has only `snapshot.configuration`.
struct RestoredState {
  HardState hard_state;
  SnapshotDescriptor snapshot;
  std::vector<TermRun> terms;  // of every entry on disk, ascending
  LogIndex last_index;         // snapshot.index when the log is empty
  LogIndex applied;            // what the state machine holds
  // Configuration entries on disk, ascending.
  std::vector<std::pair<LogIndex, Configuration>> configurations;
  bool is_restart = false;  // it may have voted before: read rule 7 applies
};

// Bodies of entries that are no longer in memory: read [first, end) from the log, up to
// `bytes_max`, and pass them to OnFetched.
struct FetchRequest {
  NodeId follower;
  LogIndex first;
  LogIndex end;
  std::size_t bytes_max = 0;
};

// A leader has a snapshot for this node, which lacks entries that the leader's log does not hold
// any more. Get it from there, then call InstallSnapshot.
struct SnapshotOffer {
  NodeId from;
  SnapshotDescriptor snapshot;
};

// A linearizable read may be served once `index` is applied here.
struct ReadGrant {
  std::uint64_t context = 0;
  LogIndex index;
  UnixMillis leader_time;  // set by the leader's driver; 0 for a grant of this node itself
};

struct Ready {
  std::uint64_t number = 0;  // ascending by one
  // To be written atomically, in this order. Durable before `messages_after_persist` leave.
  // The whole log is replaced by an empty one after this snapshot, and the applied state by its.
  std::optional<SnapshotDescriptor> install;
  // The log begins after this from now on.
  std::optional<SnapshotDescriptor> compact;
  std::optional<LogIndex> truncate_from;
  std::vector<Entry> entries;
  std::optional<HardState> hard_state;

  std::vector<Message> messages;
  std::vector<Message> messages_after_persist;

  std::vector<ReadGrant> reads;             // granted
  std::vector<std::uint64_t> failed_reads;  // leadership changed or was lost: ask again
  std::vector<FetchRequest> fetches;
  std::optional<SnapshotOffer> offer;  // repeated until it is installed or needless

  // False when nothing has to reach the disk and OnPersisted may be called at once.
  bool NeedsWrite() const {
    return install.has_value() || compact.has_value() || truncate_from.has_value() ||
           !entries.empty() || hard_state.has_value();
  }
};

struct FollowerStatus {
  enum class State : std::uint8_t { kProbe, kReplicate, kSnapshot };
  NodeId id;
  State state = State::kProbe;
  LogIndex match;
  LogIndex next;
  std::size_t inflight_messages = 0;
  MonotonicTime last_contact;  // when it was heard of last
  bool recently_active = false;
  bool is_learner = false;
};

struct CoreStatus {
  NodeId id;
  Role role = Role::kFollower;
  Term term;
  NodeId vote;
  NodeId leader;  // kNoNode: unknown
  LogIndex first_index;
  LogIndex last_index;
  LogIndex durable_index;
  LogIndex commit_index;
  LogIndex applied_index;
  MonotonicTime lease_until;
  Configuration configuration;
  LogIndex configuration_index;           // of the entry that it comes from; 0: the founding one
  std::vector<FollowerStatus> followers;  // leader only, ascending
  bool needs_snapshot = false;  // a follower waits for one, and none is kept that would serve it

  // Whether no change of members is under way, as far as this node knows.
  bool HasSettledMembers() const {
    return !configuration.IsJoint() && configuration_index <= commit_index;
  }
};

struct ProposalPosition {
  Term term;
  LogIndex index;
};

// Errors: kInvalidArgument naming the field, its value and what is allowed.
Status ValidateCoreOptions(const CoreOptions& options);

// What a disk holds is not our bug: check it before it is given to a Core.
// Errors: kCorruption: term runs, bounds, applied index or configurations contradict each other.
Status ValidateRestoredState(const RestoredState& restored);

}  // namespace seshat
