// PeerOutbox: completes the core's messages with what only the driver knows, and sends them in one
// payload per peer and channel.
#pragma once

#include <cstddef>
#include <map>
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

  // One cycle copies a large entry for the proposal, the log and each follower. On a busy CPU that
  // can outlast the election timeout. A repeated heartbeat is a duplicate like any that the network
  // makes: it delays elections, and extends no lease.
  void RepeatHeartbeatsBeforeCopying(std::size_t bytes);

 private:
  struct Outgoing {
    NodeId to;
    Channel channel = Channel::kControl;
    MessageBatchWriter writer;
  };

  void AddDriverFields(Message& message);
  void RepeatHeartbeats();

  GroupContext& group_;
  const ProposalsInFlight& in_flight_;
  std::vector<Outgoing> outgoing_;
  std::map<NodeId, Message> last_heartbeats_;  // by follower
  MonotonicTime repeat_heartbeats_at_;         // at the earliest
};

}  // namespace seshat
