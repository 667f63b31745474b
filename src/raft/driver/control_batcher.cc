#include "seshat/raft/control_batcher.h"

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "codec/message_codec.h"
#include "seshat/ports/turn.h"

namespace seshat {
namespace {

constexpr std::size_t kControlBatchBytes = 32 << 10;  // a longer batch leaves at once

}  // namespace

ControlBatcher::ControlBatcher(Transport& transport) : transport_(transport) {}

ControlBatcher::~ControlBatcher() = default;

void ControlBatcher::Add(GroupId group, const Message& message) {
  const void* queue = nullptr;
  bool is_full = false;
  {
    const MutexLock lock(mutex_);
    std::unique_ptr<MessageBatchWriter>& batch = batches_[message.to];
    if (batch == nullptr) batch = std::make_unique<MessageBatchWriter>();
    batch->Add(group, message);
    queue = batch.get();
    is_full = batch->size_bytes() >= kControlBatchBytes;
  }
  if (is_full) return Flush(message.to);
  Turn::Defer(Turn::Step::kOutput, queue, [this, peer = message.to] { Flush(peer); });
}

void ControlBatcher::FlushAll() {
  std::vector<NodeId> peers;
  {
    const MutexLock lock(mutex_);
    for (const auto& [peer, batch] : batches_) peers.push_back(peer);
  }
  for (const NodeId peer : peers) Flush(peer);
}

void ControlBatcher::Flush(NodeId peer) {
  std::string payload;
  {
    const MutexLock lock(mutex_);
    payload = batches_.at(peer)->Take();
  }
  if (!payload.empty()) transport_.Send(peer, Channel::kControl, std::move(payload));
}

}  // namespace seshat
