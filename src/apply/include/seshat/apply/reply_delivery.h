// What a shard and the node of a client agree on, so that no reply of an applied write is lost.
//
// The node reserves room for the replies of a stage before it sends the commands. The shard rolls
// back a command whose reply does not fit, and keeps every other reply until the node confirms it.
// Source: docs/design.md#retries.
#pragma once

#include <cstddef>
#include <string_view>

#include "seshat/resp/reply.h"

namespace seshat {

// A reply up to this size takes no room, so that ordinary writes cost nothing extra.
inline constexpr std::size_t kSmallReplyBytesMax = 256;

// The room that a reply takes, which is close to its size in RESP. Part of feature level 5.
inline std::size_t RoomOf(const Reply& reply) {
  std::size_t bytes = 8 + reply.text.size();
  for (const Reply& item : reply.items) bytes += RoomOf(item);
  return bytes;
}

// The error for a command that was rolled back, because its reply could never be delivered.
Reply ReplyTooLarge(std::size_t bytes, std::size_t bytes_max);

// Commands that nodes send, and that no client can send. All need kFeatureLevelKeptReplies.

// SESHAT.CONFIRM session end [first end ...]: the node has the replies to all numbers below the
// first `end`, except those in the ranges that follow. The ranges ascend, and exclude their ends.
inline constexpr std::string_view kConfirmReplies = "seshat.confirm";
// SESHAT.REFUSE error: replies with the error. Sent under the number of another command, it either
// returns the kept reply of that command, or prevents it from ever running.
inline constexpr std::string_view kRefuseCommand = "seshat.refuse";
// SESHAT.SERVEDREPLY number: reads the reply that has ended the wait of a blocked client.
inline constexpr std::string_view kReadServedReply = "seshat.servedreply";
// SESHAT.CONFIRMSERVED number [number ...]: the node has these replies.
inline constexpr std::string_view kConfirmServed = "seshat.confirmserved";
// SESHAT.ABSENTNODES [node ...]: the blocked clients of these nodes are skipped, until the next
// such command or the end of the term.
inline constexpr std::string_view kSetAbsentNodes = "seshat.absentnodes";

}  // namespace seshat
