#include "seshat/routing/call_result.h"

#include <utility>

#include "seshat/resp/outcome_replies.h"

namespace seshat {

std::unexpected<CallFailure> CallTurnedAway(TurnedAway why) {
  CallFailure failure{CallFailure::Kind::kStillWaiting, ReplyOf(why)};
  if (why == TurnedAway::kElsewhere) failure.kind = CallFailure::Kind::kMisrouted;
  if (why == TurnedAway::kLocked) failure.kind = CallFailure::Kind::kLockLost;
  return std::unexpected(std::move(failure));
}

std::unexpected<CallFailure> CallUnavailable(std::string_view why) {
  return std::unexpected(CallFailure{CallFailure::Kind::kUnavailable, NotApplied(why)});
}

std::unexpected<CallFailure> CallUnavailable(const Error& why) {
  return std::unexpected(CallFailure{CallFailure::Kind::kUnavailable, NotAppliedBecause(why)});
}

CallResult<Reply> ToCallResult(Reply answer) {
  if (!answer.IsError()) return answer;
  if (answer.turned_away) return CallTurnedAway(*answer.turned_away);
  using Kind = CallFailure::Kind;
  Kind kind = answer.error_code() == "ERR" ? Kind::kPermanent : Kind::kUnavailable;
  if (answer.outcome == ReplyOutcome::kWritesRefused) kind = Kind::kDiskFull;
  if (answer.IsUnknown()) kind = Kind::kOutcomeUnknown;
  return std::unexpected(CallFailure{kind, std::move(answer)});
}

Reply ToReply(CallResult<Reply> result) {
  return std::move(result ? *result : result.error().reply);
}

Reply ToReply(CallStatus status) {
  return status ? Reply::Ok() : std::move(status.error().reply);
}

}  // namespace seshat
