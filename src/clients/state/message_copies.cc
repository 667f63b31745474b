#include "seshat/clients/message_copies.h"

#include <algorithm>

namespace seshat {
namespace {

// Each I/O thread of each start of a node is a publisher.
constexpr std::size_t kPublishersMax = 4096;
constexpr std::size_t kSingleCopiesMax = 1 << 16;  // of one publisher

}  // namespace

std::size_t MessageCopies::Publish(const PublishedMessage& message) {
  const auto kind = message.is_for_shard ? ChannelKind::kShardChannel : ChannelKind::kChannel;
  if (message.number == 0) return subscriptions_.Publish(kind, message.channel, message.text);
  // Held during delivery, or the next message could overtake this one on the other path.
  const MutexLock lock(mutex_);
  Publisher& publisher = PublisherOf(message.session);
  if (message.number < publisher.done_below) return 0;
  if (const auto first = publisher.receivers.extract(message.number)) return first.mapped();
  const std::size_t receivers = subscriptions_.Publish(kind, message.channel, message.text);
  publisher.receivers.emplace(message.number, receivers);
  if (publisher.receivers.size() > kSingleCopiesMax) {
    publisher.done_below = publisher.receivers.begin()->first + 1;
    publisher.receivers.erase(publisher.receivers.begin());
  }
  return receivers;
}

void MessageCopies::ForgetBelow(std::uint64_t session, std::uint64_t number) {
  const MutexLock lock(mutex_);
  Publisher& publisher = PublisherOf(session);
  publisher.done_below = std::max(publisher.done_below, number);
  publisher.receivers.erase(publisher.receivers.begin(), publisher.receivers.lower_bound(number));
}

MessageCopies::Publisher& MessageCopies::PublisherOf(std::uint64_t session) {
  Publisher& publisher = publishers_[session];
  publisher.last_use = ++uses_;
  if (publishers_.size() > kPublishersMax) {
    publishers_.erase(std::ranges::min_element(
        publishers_, {}, [](const auto& each) { return each.second.last_use; }));
  }
  return publisher;
}

}  // namespace seshat
