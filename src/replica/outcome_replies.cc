#include "seshat/replica/outcome_replies.h"

#include <fmt/format.h>

#include "seshat/keyspace/error_replies.h"

namespace seshat {
Reply NotApplied(std::string_view why) {
  return ErrorQuoting(fmt::format("CLUSTERDOWN {}; not applied", why));
}

Reply WritesRefused(std::string_view why) {
  return ErrorQuoting(fmt::format("MISCONF {}; not applied", why));
}

Reply OutcomeUnknown(std::string_view why) {
  return ErrorQuoting(fmt::format("UNKNOWN outcome: {}", why));
}

bool IsNotApplied(const Reply& reply) {
  return (reply.IsError() && reply.text.contains("; not applied")) || IsScriptBusy(reply);
}

Reply AsNotApplied(Reply error) {
  const std::string unknown = OutcomeUnknown("").text;
  if (error.text.starts_with(unknown)) return NotApplied(error.text.substr(unknown.size()));
  if (!IsNotApplied(error)) error.text += "; not applied";
  return error;
}

Reply ExecAborted(const Reply& why) {
  return Reply::Error("EXECABORT Transaction discarded because of: " + why.text);
}

Reply NotFoundedYet() {
  return NotApplied(kNoClusterState);
}

Reply Unreadable(std::string_view why) {
  return ErrorQuoting(fmt::format("CLUSTERDOWN {}", why));
}

Reply NotAppliedBecause(const Error& error) {
  if (error.code() == ErrorCode::kResourceExhausted) {
    return ErrorQuoting(fmt::format("TRYAGAIN {}; not applied", error.message()));
  }
  return NotApplied(error.message());
}

Reply UnreadableBecause(const Error& error) {
  if (error.code() == ErrorCode::kResourceExhausted) {
    return ErrorQuoting(fmt::format("TRYAGAIN {}", error.message()));
  }
  return Unreadable(error.message());
}

bool IsScriptBusy(const Reply& reply) {
  return reply.IsError() && reply.text.contains(kBusyPrefix);
}

}  // namespace seshat
