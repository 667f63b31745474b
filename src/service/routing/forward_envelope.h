// The envelope in which commands travel to the node that leads their shard, and the answer, as
// bytes (messages ForwardRequest and ForwardReply). Nothing else in this layer knows the encoding.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/trace_context.h"
#include "seshat/resp/request.h"

namespace seshat {

// The numbers are on the wire.
enum class ForwardKind {
  kWrites = 0,
  kUpkeep = 1,  // writes that end what is under way: also a nearly full disk takes them
  kReads = 2,   // to any replica, from a node that has none. An empty reply: it needs the log
  kIsOpen = 3,  // to a coordinator, with the name of a transaction; kDone says yes
};

struct ForwardRequest {
  GroupId group;
  std::vector<std::string> commands;  // as they go into the log: DataCommand or SystemCommand
  RespVersion version = RespVersion::kResp2;
  std::string user;
  Duration time_left{0};
  std::uint64_t request_id = 0;
  TraceContext trace = {};
  ForwardKind kind = ForwardKind::kWrites;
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
  NodeId leader;
  std::vector<std::string> replies;  // RESP, in the request's version
  std::string message;
  std::string script_calls = {};  // as in CommandOutcome, of all commands
  LogIndex last_change = {};      // of the leader's EventLog
};

std::string EncodeForwardRequest(const ForwardRequest& request);
std::string EncodeForwardReply(const ForwardReply& reply);

// Errors: kCorruption; kFailedPrecondition when the peer speaks a newer version.
Result<ForwardRequest> DecodeForwardRequest(std::string_view bytes);
Result<ForwardReply> DecodeForwardReply(std::string_view bytes);

}  // namespace seshat
