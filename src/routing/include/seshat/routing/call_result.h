// CallResult: the result of a call that this node makes to a shard. Protocols act on the kind of a
// failure, never on its text.
#pragma once

#include <expected>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/resp/reply.h"

namespace seshat {

struct CallFailure {
  // Except after kOutcomeUnknown, the call has changed nothing.
  enum class Kind {
    kMisrouted,       // the slots are not where the call looked for them
    kLockLost,        // another transaction has the lock, or this one was aborted
    kStillWaiting,    // for a lock; the call may be repeated
    kUnavailable,     // the shard has no leader, does not answer, or is overloaded
    kDiskFull,        // the shard's leader refuses writes that need space
    kOutcomeUnknown,  // it may take effect, now or later
    kPermanent,       // the request is at fault, and would fail again
  };

  // Whether the shard is healthy, and a new attempt may succeed at once.
  bool IsTurnedAway() const {
    return kind == Kind::kMisrouted || kind == Kind::kLockLost || kind == Kind::kStillWaiting;
  }

  Kind kind = Kind::kUnavailable;
  Reply reply = {};  // the error for a client or for the log
};

template <typename T>
using CallResult = std::expected<T, CallFailure>;
using CallStatus = CallResult<void>;

std::unexpected<CallFailure> CallTurnedAway(TurnedAway why);
std::unexpected<CallFailure> CallUnavailable(std::string_view why);
std::unexpected<CallFailure> CallUnavailable(const Error& why);

// Shards answer in RESP, from any release and from stored sessions. This gives an answer its type.
CallResult<Reply> ToCallResult(Reply answer);
// The answer or OK, or else the failure's error.
Reply ToReply(CallResult<Reply> result);
Reply ToReply(CallStatus status);

}  // namespace seshat
