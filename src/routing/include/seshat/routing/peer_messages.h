// The requests that the services of two nodes send each other, and their replies, as values and as
// bytes (forward.proto, question.proto). Only the replies to polls are encoded elsewhere.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/trace_context.h"
#include "seshat/clients/key_tracking.h"
#include "seshat/clients/running_script.h"
#include "seshat/clients/traffic_pause.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {

// The numbers are on the wire.
enum class ForwardKind {
  kWrites = 0,
  kUpkeep = 1,       // writes that end what is under way: also a nearly full disk takes them
  kReads = 2,        // to any replica, from a node that has none. An empty reply: it needs the log
  kCoordinated = 4,  // to shard 1, for its leader's Coordinator
  kOrder = 5,        // as kUpkeep, but it waits for a turn (Routing::order_turns). Level 5
};

// The requests with messages that a node has broadcast (MissedMessages).
struct BroadcastCount {
  std::uint64_t first_session = 0;
  std::uint64_t count = 0;
  Duration age{0};  // of the last one
};

// Commands for the node that leads their group.
struct ForwardRequest {
  GroupId group = {};
  std::vector<std::string> commands = {};  // as they go into the log: DataCommand or SystemCommand
  RespVersion version = RespVersion::kResp2;
  Duration time_left{0};
  TraceContext trace = {};
  ForwardKind kind = ForwardKind::kWrites;
  bool may_skip_log = false;                      // see ProposalGate::Propose
  std::size_t reply_room = 0;                     // of reads: see ReadStage::LimitReplies
  std::optional<BroadcastCount> broadcasts = {};  // before this one
};

struct ForwardReply {
  enum class Status {
    kDone = 1,       // `replies` has one for each command; empty: not applied, `message` says why
    kNotLeader,      // nothing was done; `leader` may know better
    kRefused,        // nothing was done; `message` is an error reply's text
    kBusy,           // nothing was done for want of room, which `message` names; try again soon
    kOutcomeUnknown  // of some commands, and `message` says why
  };
  Status status = Status::kRefused;
  NodeId leader = {};
  std::vector<std::string> replies = {};  // RESP, in the request's version
  std::string message = {};
  std::string script_calls = {};  // as in CommandOutcome, of all commands
  LogIndex last_change = {};      // of the leader's EventLog
  bool has_used_share = false;    // as in CommandOutcome, of any command
};

// To a coordinator: is this transaction still open? A ForwardReply with kDone says yes.
struct TransactionQuestion {
  GroupId home = {};
  std::string name = {};
};

// Which events a node's clients want. Each includes those before it.
enum class Interest { kReplies, kMessages, kKeys };

struct EventPoll {
  GroupId group = {};
  LogIndex after = {};
  std::uint64_t first_session = 0;  // of the node that asks
  Interest interest = Interest::kReplies;
  Interest next_interest = Interest::kReplies;  // behind this page; if higher, it comes at once
};

// Whether a node has subscribers (SubscriberDirectory).
struct SubscriberNotice {
  NodeId node = {};
  std::uint64_t first_session = 0;
  std::uint64_t sequence = 0;  // rises while first_session stays
  bool has_subscribers = true;
  std::vector<BroadcastCount> broadcasts = {};  // its own, and those that it passes on
};

// See pinned_views.h. Needs kFeatureLevelKeptReplies.
struct PinnedRead {
  std::uint64_t id = 0;
  GroupId group = {};
  LogIndex index = {};
  std::vector<std::string> command = {};
  int database = 0;
  UnixMillis time = {};
};

struct NodeQuestion {
  bool wants_keys = false;  // all replicas there are to record changes of keys for a while
  bool wants_shards = false;
  bool wants_script = false;
  std::optional<SubscriberNotice> subscribers = {};
  std::string settings = {};  // for AdoptSettings
  // These need kFeatureLevelKeptReplies.
  PauseState pause = {};  // Routing::Ask sets it
  std::optional<Invalidation> invalidation = {};
  // The answer waits for ShardEvents::AwaitMessages.
  GroupId awaited_group = {};
  LogIndex awaited_index = {};
};

struct KeyCounts {
  std::uint64_t all = 0;
  std::uint64_t with_expiry = 0;
  std::uint64_t with_field_ttls = 0;
};

// A shard as its leader sees it.
struct LedShard {
  Term term = {};
  std::map<int, KeyCounts> databases = {};  // those that have keys
};

struct NodeAnswer {
  std::uint64_t first_session = 0;
  std::map<GroupId, LedShard> led = {};
  std::optional<ScriptStatus> script = {};
  bool is_adopting_settings = false;
  PauseState pause = {};
  bool has_client = false;  // of the invalidation
  bool has_writes_in_flight = false;
};

// std::monostate: a question that does not decode. Its reply is empty.
using PeerRequest = std::variant<std::monostate, ForwardRequest, TransactionQuestion, EventPoll,
                                 NodeQuestion, PinnedRead>;

std::string EncodePeerRequest(const ForwardRequest& request);
std::string EncodePeerRequest(const TransactionQuestion& question);
std::string EncodePeerRequest(const EventPoll& poll);
std::string EncodePeerRequest(const NodeQuestion& question);
std::string EncodePeerRequest(const PinnedRead& read);
std::string EncodeForwardReply(const ForwardReply& reply);
std::string EncodeNodeAnswer(const NodeAnswer& answer);

// Errors: kCorruption; kFailedPrecondition when the peer speaks a newer version.
Result<PeerRequest> DecodePeerRequest(std::string_view bytes);
Result<ForwardReply> DecodeForwardReply(std::string_view bytes);
// Nothing: the bytes are malformed, or none.
std::optional<NodeAnswer> DecodeNodeAnswer(const std::string& bytes);

// One element of ForwardReply::replies. If it does not decode, the reply says "outcome unknown".
Reply DecodeForwardedReply(std::string_view resp);

}  // namespace seshat
