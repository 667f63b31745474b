// PeerOutbox: completes the core's messages with what only the driver knows, and sends them in one
// payload per peer and channel.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "codec/message_codec.h"
#include "driver/group_context.h"
#include "driver/proposals.h"

namespace seshat {

// A heartbeat that no read waits for, or the answer to one.
bool IsPlainHeartbeat(const Message& message);
std::size_t SizeOfEntries(std::span<const Entry> entries);

// Threads: owned by the group's raft executor.
class PeerOutbox {
 public:
  PeerOutbox(GroupContext& group, const ProposalsInFlight& in_flight)
      : group_(group), in_flight_(in_flight) {}

  // The messages leave at the next Flush, or earlier if a payload is full.
  void Send(std::vector<Message>& messages);
  void Flush();

  // Sends the output of this thread's turn first, if copying so many bytes would delay it.
  static void FlushTurnBeforeCopying(std::size_t bytes);

 private:
  struct Outgoing {
    NodeId to;
    Channel channel = Channel::kControl;
    MessageBatchWriter writer;
  };

  void AddDriverFields(Message& message);

  GroupContext& group_;
  const ProposalsInFlight& in_flight_;
  std::vector<Outgoing> outgoing_;
};

}  // namespace seshat
