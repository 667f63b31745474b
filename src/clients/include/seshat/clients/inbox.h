// Inbox: the way to a client's connection from anywhere else in this node.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "seshat/base/unique_function.h"
#include "seshat/resp/connection.h"
#include "seshat/resp/reply.h"

namespace seshat {

// What a client may ask of another one's connection.
enum class ClientOrder {
  kClose,
  kEvict,            // closes and drops its output, to free memory
  kNoteServed,       // tells the memory account that the connection's thread runs
  kCloseAfterReply,  // its user was deleted
  kCloseForLostMessages,
  kCheckSubscriptions,  // its user may have lost channels
  kStopWaiting,
  kStopWaitingWithError,
  kLeaveQueue,     // the node stops or departs
  kGoOn,           // CLIENT PAUSE may have ended, or the client has read its output
  kReleaseOutput,  // see Session::holds_output
};

// Where a client gets what is no reply: messages of channels.
// Threads: thread-safe, except Close, which the connection's executor calls.
class Inbox : public std::enable_shared_from_this<Inbox> {
 public:
  using Post = std::function<void(UniqueFunction<void()>)>;
  using Deliver = std::function<void(const Reply&)>;
  using Obey = std::function<void(ClientOrder)>;

  // `deliver`, `obey` and `sink` are called through `post`, on the connection's executor.
  Inbox(Post post, Deliver deliver, Obey obey, ReplySink* sink = nullptr)
      : post_(std::move(post)), deliver_(std::move(deliver)), obey_(std::move(obey)), sink_(sink) {}

  void Put(std::shared_ptr<const Reply> message) {
    post_([self = shared_from_this(), message = std::move(message)] {
      if (self->deliver_) self->deliver_(*message);
    });
  }
  void Put(ClientOrder order) {
    post_([self = shared_from_this(), order] {
      if (self->deliver_) self->obey_(order);
    });
  }
  // See ReplySink::SendRaw. Pre: there is a sink.
  void PutRaw(std::string bytes, UniqueFunction<void()> sent) {
    post_([self = shared_from_this(), bytes = std::move(bytes), sent = std::move(sent)]() mutable {
      if (self->deliver_) self->sink_->SendRaw(std::move(bytes), std::move(sent));
    });
  }
  // A task that puts `order` here if the inbox still exists.
  auto Later(ClientOrder order) {
    return [weak = weak_from_this(), order] {
      if (const auto self = weak.lock()) self->Put(order);
    };
  }
  // Nothing is delivered any more.
  void Close() { deliver_ = nullptr; }
  // See Subscriptions::Mute.
  void Mute() { is_muted_ = true; }
  bool is_muted() const { return is_muted_; }

 private:
  const Post post_;
  Deliver deliver_;
  const Obey obey_;
  ReplySink* const sink_;
  std::atomic<bool> is_muted_{false};
};

}  // namespace seshat
