#include "seshat/resp/outcome_replies.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

// Shards store these texts, and released nodes send them, so they must not change.
constexpr std::string_view kNotAppliedSuffix = "; not applied";
constexpr std::string_view kUnknownPrefix = "UNKNOWN outcome: ";
constexpr std::string_view kDroppedPrefix = "UNKNOWN outcome: the command was applied, but ";
constexpr std::string_view kRefusedPrefix = "MISCONF ";
constexpr std::string_view kBusyPrefix = "BUSY Redis is busy running a script.";
constexpr std::string_view kExecAbortPrefix = "EXECABORT Transaction discarded because of: ";
constexpr std::string_view kBeforeNeededRoom = "TRYAGAIN no room for a reply of ";
constexpr std::string_view kAfterNeededRoom = " bytes; not applied";
// In the order of TurnedAway. A client gets one when its request has run out of time.
constexpr std::array<std::string_view, 7> kTurnedAwayTexts = {
    "TRYAGAIN a slot is moving to another shard; not applied",
    "TRYAGAIN a slot is locked by a transaction across shards; not applied",
    "TRYAGAIN a slot is locked; not applied",
    "TRYAGAIN an earlier command had to wait for its slot; not applied",
    "TRYAGAIN a slot is still locked; not applied",
    "TRYAGAIN a read is too large to run among the writes of its pipeline; not applied",
    "TRYAGAIN no room for the reply; not applied",
};

ReplyOutcome DecodeOutcome(std::string_view error) {
  using enum ReplyOutcome;
  if (error.starts_with(kDroppedPrefix)) return kReplyDropped;
  if (error.starts_with(kUnknownPrefix)) return kUnknown;
  if (error.starts_with(kExecAbortPrefix)) error.remove_prefix(kExecAbortPrefix.size());
  if (error.starts_with(kBusyPrefix)) return kScriptBusy;
  if (!error.ends_with(kNotAppliedSuffix)) return kResult;
  return error.starts_with(kRefusedPrefix) ? kWritesRefused : kNotApplied;
}

}  // namespace

Reply Reply::Error(std::string text) {
  Reply error{.type = Type::kError, .text = std::move(text), .items = {}};
  error.outcome = DecodeOutcome(error.text);
  if (error.outcome != ReplyOutcome::kNotApplied) return error;
  const auto* const found = std::ranges::find(kTurnedAwayTexts, error.text);
  if (found != kTurnedAwayTexts.end()) {
    error.turned_away = static_cast<TurnedAway>(found - kTurnedAwayTexts.begin());
  } else if (RoomNeededBy(error) > 0) {
    error.turned_away = TurnedAway::kNoRoom;
  }
  return error;
}

Reply ReplyOf(TurnedAway why) {
  return Reply::Error(std::string(kTurnedAwayTexts.at(static_cast<std::size_t>(why))));
}

Reply NoRoomFor(std::size_t reply_bytes) {
  return Reply::Error(fmt::format("{}{}{}", kBeforeNeededRoom, reply_bytes, kAfterNeededRoom));
}

std::size_t RoomNeededBy(const Reply& reply) {
  std::string_view text = reply.text;
  if (!reply.IsNotApplied() || !text.starts_with(kBeforeNeededRoom)) return 0;
  text.remove_prefix(kBeforeNeededRoom.size());
  if (!text.ends_with(kAfterNeededRoom)) return 0;
  text.remove_suffix(kAfterNeededRoom.size());
  return static_cast<std::size_t>(std::max<std::int64_t>(ParseInteger(text).value_or(0), 0));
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

Reply ReplyDropped(std::string_view why) {
  return ErrorQuoting(fmt::format("{}{}", kDroppedPrefix, why));
}

std::string ReasonOf(const Reply& error) {
  std::string_view text = error.text;
  if (text.ends_with(kNotAppliedSuffix)) text.remove_suffix(kNotAppliedSuffix.size());
  if (error.outcome == ReplyOutcome::kReplyDropped)
    return std::string(text.substr(kDroppedPrefix.size()));
  return std::string(text.substr(error.IsUnknown() ? kUnknownPrefix.size() : text.find(' ') + 1));
}

Reply AsNotApplied(Reply error) {
  if (error.IsUnknown()) return NotApplied(error.text.substr(kUnknownPrefix.size()));
  return error.IsNotApplied() ? error : Reply::Error(error.text.append(kNotAppliedSuffix));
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
