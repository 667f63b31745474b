// The error replies that are ours: what a client is told when a command was not applied, or when
// nobody can say. Source: docs/design.md#retries.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/resp/reply.h"

namespace seshat {

// It was certainly not applied and may be sent again: "CLUSTERDOWN <why>; not applied".
Reply NotApplied(std::string_view why);
// The node refuses writes: "MISCONF <why>; not applied".
Reply WritesRefused(std::string_view why);
// It may or may not be applied, now or later: "UNKNOWN outcome: <why>".
Reply OutcomeUnknown(std::string_view why);
// The node has no cluster state. After a restart it has none until it opens the system group.
inline constexpr char kNoClusterState[] =
    "this node is starting, or the cluster is not bootstrapped yet";
Reply NotFoundedYet();
// A read that could not be served: "CLUSTERDOWN <why>".
Reply Unreadable(std::string_view why);

// By the error's code: NotApplied, or "TRYAGAIN <which limit>; not applied" when a limit was
// reached.
Reply NotAppliedBecause(const Error& error);
// The same for a read.
Reply UnreadableBecause(const Error& error);

// What an error reply says about its command.
enum class ReplyCode {
  kOther,
  kNotApplied,
  kScriptBusy,     // not applied either
  kWritesRefused,  // likewise
  kOutcomeUnknown,
};
// Replies reach a node as RESP, from peers of any release and from stored sessions. Only the
// functions below read their text, and what they look for must not change.
ReplyCode CodeOf(std::string_view error);
inline ReplyCode CodeOf(const Reply& reply) {
  return reply.IsError() ? CodeOf(reply.text) : ReplyCode::kOther;
}

// All that routing acts on in a reply. The default is that of a reply that is no error.
struct ReplyOutcome {
  bool is_error = false;
  ReplyCode code = ReplyCode::kOther;
  bool is_permanent = false;  // it is about the request, not about the state of a node or shard
  std::optional<TurnedAway> turned_away = {};
  std::size_t room_needed = 0;  // as in NoRoomFor

  bool IsNotApplied() const { return code != ReplyCode::kOther && !IsUnknown(); }
  bool IsUnknown() const { return code == ReplyCode::kOutcomeUnknown; }
};
// `error` is the text of an error reply, or empty.
ReplyOutcome DecodeOutcome(std::string_view error);
inline ReplyOutcome DecodeOutcome(const Reply& reply) {
  return reply.IsError() ? DecodeOutcome(reply.text) : ReplyOutcome();
}

// The `why` of one of the errors above.
std::string ReasonOf(const Reply& error);
// For the error of a step after which the client's command is certainly not applied, whatever has
// become of the step itself.
Reply AsNotApplied(Reply error);

// The reply of an EXEC that has changed nothing because of the error `why`.
Reply ExecAborted(const Reply& why);

// Redis's BUSY error. `command` is SCRIPT or FUNCTION.
Reply BusyWith(std::string_view command);

}  // namespace seshat
