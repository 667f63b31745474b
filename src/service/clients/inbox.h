// Inbox: the way to a client's connection from anywhere else in this node.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "routing/io_lane.h"
#include "seshat/resp/reply.h"

namespace seshat {

// What a client may ask of another one's connection.
enum class ClientOrder {
  kClose,
  kEvict,               // closes and drops its output, to free memory
  kCloseAfterReply,     // its user was deleted
  kCheckSubscriptions,  // its user may have lost channels
  kStopWaiting,
  kStopWaitingWithError,
  kLeaveQueue,  // the node stops or departs
  kGoOn,        // CLIENT PAUSE may have ended
};

// Where a client gets what is no reply: messages of channels.
// Threads: thread-safe, except Close (owned by the lane's executor).
class Inbox : public std::enable_shared_from_this<Inbox> {
 public:
  using Deliver = std::function<void(const Reply&)>;
  using Obey = std::function<void(ClientOrder)>;

  // `deliver` and `obey` are called on the lane.
  Inbox(std::shared_ptr<IoLane> lane, Deliver deliver, Obey obey)
      : lane_(std::move(lane)), deliver_(std::move(deliver)), obey_(std::move(obey)) {}

  void Put(std::shared_ptr<const Reply> message);
  void Put(ClientOrder order);
  // Nothing is delivered any more.
  void Close() { deliver_ = nullptr; }

 private:
  const std::shared_ptr<IoLane> lane_;
  Deliver deliver_;
  const Obey obey_;
};

}  // namespace seshat
