// The replies that have ended the waits of blocked clients.
//
// A node learns of such a reply from an event, but events are only in memory, and a node that lags
// misses them. So from kFeatureLevelKeptReplies on, each reply also stays in a row until the node
// confirms it. The event of a large reply gives only its size (NoRoomFor), and the node reads the
// row once it has room.
#pragma once

#include <cstdint>
#include <span>

#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/client_events.h"
#include "seshat/keyspace/keyspace.h"

namespace seshat {

// Keeps the reply, and adds its event.
void SendServedReply(Keyspace& rows, ServedClient served);
// Adds the event again. False: there is no such reply.
bool RepeatServedReply(Keyspace& rows, std::uint64_t session, std::uint64_t number);
void ForgetServedReply(Keyspace& rows, std::uint64_t number);
// Those of nodes that have died. It reads all of them, so call it rarely.
void ForgetOldServedReplies(Keyspace& rows);

// SESHAT.SERVEDREPLY and SESHAT.CONFIRMSERVED: see reply_delivery.h.
std::span<const CommandSpec> ServedReplyCommands();

}  // namespace seshat
