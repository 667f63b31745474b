#include "seshat/raft/heartbeat_batcher.h"

#include <cstddef>
#include <string>
#include <utility>

#include "codec/message_codec.h"

namespace seshat {
namespace {

constexpr std::size_t kHeartbeatBatchBytes = 32 << 10;  // a longer batch leaves at once

}  // namespace

HeartbeatBatcher::HeartbeatBatcher(Transport& transport, Executor& executor, const Clock& clock)
    : transport_(transport), executor_(executor), clock_(clock) {}

HeartbeatBatcher::~HeartbeatBatcher() = default;

void HeartbeatBatcher::Add(GroupId group, const Message& message) {
  bool is_first = false;
  std::string full;
  {
    const MutexLock lock(mutex_);
    is_first = batches_.empty();
    std::unique_ptr<MessageBatchWriter>& batch = batches_[message.to];
    if (batch == nullptr) batch = std::make_unique<MessageBatchWriter>();
    if (batch->size_bytes() >= kHeartbeatBatchBytes) full = batch->Take();
    batch->Add(group, message);
  }
  if (!full.empty()) transport_.Send(message.to, Channel::kControl, std::move(full));
  if (is_first) executor_.PostAt(clock_.Now() + kDelay, [this] { Flush(); });
}

void HeartbeatBatcher::Flush() {
  Batches batches;
  {
    const MutexLock lock(mutex_);
    batches.swap(batches_);
  }
  for (const auto& [peer, batch] : batches) transport_.Send(peer, Channel::kControl, batch->Take());
}

}  // namespace seshat
