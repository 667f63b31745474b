#include "driver/peer_outbox.h"

#include <algorithm>

#include "seshat/ports/turn.h"
#include "seshat/raft/control_batcher.h"
#include "seshat/raft/fitness_monitor.h"
#include "seshat/raft/heartbeat_repeater.h"

namespace seshat {
namespace {

// A payload is closed once it is this long; one larger append goes alone.
constexpr std::size_t kPayloadBytes = 512 * 1024;
// Copying this much takes long enough to matter for heartbeats.
constexpr std::size_t kLargeCopyBytes = std::size_t{4} << 20;

Channel ChannelOf(MessageType type) {
  const bool is_log = type == MessageType::kAppendRequest || type == MessageType::kAppendResponse ||
                      type == MessageType::kSnapshotRequest ||
                      type == MessageType::kSnapshotResponse;
  return is_log ? Channel::kAppend : Channel::kControl;
}

}  // namespace

bool IsPlainHeartbeat(const Message& message) {
  return message.read_context == 0 && (message.type == MessageType::kHeartbeatRequest ||
                                       message.type == MessageType::kHeartbeatResponse);
}

std::size_t SizeOfEntries(std::span<const Entry> entries) {
  std::size_t bytes = 0;
  for (const Entry& entry : entries) bytes += entry.SizeBytes();
  return bytes;
}

void PeerOutbox::AddDriverFields(Message& message) {
  if (message.type == MessageType::kHeartbeatRequest) {
    message.leader_time = group_.time.Current(group_.Now());
    message.hint_index = group_.core.commit_index();
  } else if (message.type == MessageType::kVoteResponse ||
             (message.type == MessageType::kReadIndexResponse && !message.reject)) {
    message.leader_time = group_.time.Current(group_.Now());
    if (message.type == MessageType::kVoteResponse && !message.reject) {
      group_.time.OnVote(message.term);
    }
  } else if (message.type == MessageType::kHeartbeatResponse) {
    message.leader_time = group_.WallReading();
    if (group_.ports.fitness != nullptr) message.log_sync = group_.ports.fitness->sync_latency();
  }
  if (group_.ports.tracer == nullptr || message.entries.empty()) return;
  const TraceContext command =
      in_flight_.SampledTrace(message.entries.front().index, message.entries.back().index);
  if (command.IsSet()) message.trace = FollowerTrace(command);
}

void PeerOutbox::Send(std::vector<Message>& messages) {
  for (Message& message : messages) {
    AddDriverFields(message);
    FlushTurnBeforeCopying(SizeOfEntries(message.entries));
    const Channel channel = ChannelOf(message.type);
    if (channel == Channel::kControl && group_.ports.repeater != nullptr) {
      group_.ports.repeater->Remember(group_.id, message, group_.Now());
    }
    if (channel == Channel::kControl && group_.ports.control != nullptr) {
      group_.ports.control->Add(group_.id, message);
      continue;
    }
    auto it = std::ranges::find_if(outgoing_, [&](const Outgoing& out) {
      return out.to == message.to && out.channel == channel;
    });
    if (it == outgoing_.end()) it = outgoing_.insert(it, Outgoing{message.to, channel, {}});
    it->writer.Add(group_.id, message);
    if (it->writer.size_bytes() >= kPayloadBytes) {
      group_.ports.transport->Send(message.to, channel, it->writer.Take());
    }
  }
}

void PeerOutbox::Flush() {
  for (Outgoing& out : outgoing_) {
    if (!out.writer.empty()) group_.ports.transport->Send(out.to, out.channel, out.writer.Take());
  }
}

void PeerOutbox::FlushTurnBeforeCopying(std::size_t bytes) {
  if (bytes >= kLargeCopyBytes) Turn::FlushOutput();
}

}  // namespace seshat
