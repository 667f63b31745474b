// The error replies that are ours: what a client is told when a command was not applied, or when
// nobody can say. Source: docs/design.md#retries.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/resp/reply.h"

namespace seshat {

// It was certainly not applied and may be sent again: "CLUSTERDOWN <why>; not applied".
Reply NotApplied(std::string_view why);
// The node refuses writes: "MISCONF <why>; not applied".
Reply WritesRefused(std::string_view why);
// It may or may not be applied, now or later: "UNKNOWN outcome: <why>".
Reply OutcomeUnknown(std::string_view why);
// It was applied, but its reply is lost. The client hears "UNKNOWN outcome" too.
Reply ReplyDropped(std::string_view why);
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

// An error reply that no command and no script can give.
Reply ReplyOf(TurnedAway why);
// TurnedAway::kNoRoom, with the size of the reply.
Reply NoRoomFor(std::size_t reply_bytes);
// That size; 0 if the reply gives none.
std::size_t RoomNeededBy(const Reply& reply);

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
