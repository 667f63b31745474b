#include "seshat/replica/outcome_replies.h"

#include <fmt/format.h>

#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

constexpr std::string_view kNotAppliedSuffix = "; not applied";
constexpr std::string_view kUnknownPrefix = "UNKNOWN outcome: ";
constexpr std::string_view kRefusedPrefix = "MISCONF ";
constexpr std::string_view kBusyPrefix = "BUSY Redis is busy running a script.";
constexpr std::string_view kExecAbortPrefix = "EXECABORT Transaction discarded because of: ";

}  // namespace

ReplyCode CodeOf(std::string_view error) {
  if (error.starts_with(kUnknownPrefix)) return ReplyCode::kOutcomeUnknown;
  if (error.starts_with(kExecAbortPrefix)) error.remove_prefix(kExecAbortPrefix.size());
  if (error.starts_with(kBusyPrefix)) return ReplyCode::kScriptBusy;
  if (!error.ends_with(kNotAppliedSuffix)) return ReplyCode::kOther;
  return error.starts_with(kRefusedPrefix) ? ReplyCode::kWritesRefused : ReplyCode::kNotApplied;
}

Reply NotApplied(std::string_view why) {
  return ErrorQuoting(fmt::format("CLUSTERDOWN {}{}", why, kNotAppliedSuffix));
}

Reply WritesRefused(std::string_view why) {
  return ErrorQuoting(fmt::format("{}{}{}", kRefusedPrefix, why, kNotAppliedSuffix));
}

Reply OutcomeUnknown(std::string_view why) {
  return ErrorQuoting(fmt::format("{}{}", kUnknownPrefix, why));
}

std::string ReasonOf(const Reply& error) {
  std::string_view text = error.text;
  if (text.ends_with(kNotAppliedSuffix)) text.remove_suffix(kNotAppliedSuffix.size());
  const bool is_unknown = text.starts_with(kUnknownPrefix);
  return std::string(text.substr(is_unknown ? kUnknownPrefix.size() : text.find(' ') + 1));
}

ReplyOutcome DecodeOutcome(std::string_view error) {
  if (error.empty()) return {};
  return {.is_error = true,
          .code = CodeOf(error),
          .is_permanent = error.starts_with("ERR "),
          .turned_away = WhyTurnedAway(error),
          .room_needed = RoomNeededBy(error)};
}

Reply AsNotApplied(Reply error) {
  if (CodeOf(error) == ReplyCode::kOutcomeUnknown)
    return NotApplied(error.text.substr(kUnknownPrefix.size()));
  if (!DecodeOutcome(error).IsNotApplied()) error.text += kNotAppliedSuffix;
  return error;
}

Reply ExecAborted(const Reply& why) {
  return Reply::Error(std::string(kExecAbortPrefix) + why.text);
}

Reply NotFoundedYet() {
  return NotApplied(kNoClusterState);
}

Reply Unreadable(std::string_view why) {
  return ErrorQuoting(fmt::format("CLUSTERDOWN {}", why));
}

Reply NotAppliedBecause(const Error& error) {
  if (error.code() == ErrorCode::kResourceExhausted) {
    return ErrorQuoting(fmt::format("TRYAGAIN {}{}", error.message(), kNotAppliedSuffix));
  }
  return NotApplied(error.message());
}

Reply UnreadableBecause(const Error& error) {
  if (error.code() == ErrorCode::kResourceExhausted) {
    return ErrorQuoting(fmt::format("TRYAGAIN {}", error.message()));
  }
  return Unreadable(error.message());
}

Reply BusyWith(std::string_view command) {
  return Reply::Error(
      fmt::format("{} You can only call {} KILL or SHUTDOWN NOSAVE.", kBusyPrefix, command));
}

}  // namespace seshat
