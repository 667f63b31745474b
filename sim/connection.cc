#include "connection.h"

#include <algorithm>
#include <chrono>
#include <span>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "seshat/base/check.h"

namespace seshat {

std::string ShortText(const std::vector<CommandText>& commands) {
  std::string text;
  for (const CommandText& command : commands) {
    text += fmt::format("{}{:.24}", text.empty() ? "" : "; ", fmt::join(command, " "));
  }
  return text;
}

SimTime SimConnection::NextArrival(SimTime& last) {
  const Duration delay =
      scheduler_.Between(std::chrono::microseconds(20), std::chrono::microseconds(200));
  return last = std::max(last, scheduler_.now() + delay);
}

void SimConnection::Open(RequestHandlerFactory& factory, Executor& executor) {
  std::string refusal;
  handler_ = factory.Accept({"127.0.0.1:50000", "127.0.0.1:6379", true}, *this, executor, refusal);
  SESHAT_CHECK(handler_ != nullptr);
  executor_ = &executor;
}

void SimConnection::Send(std::vector<CommandText> commands) {
  scheduler_.At(NextArrival(last_to_node_),
                [weak = weak_from_this(), commands = std::move(commands)]() mutable {
                  const auto self = weak.lock();
                  if (!self || self->executor_ == nullptr) return;
                  // A frozen process reads it once it goes on.
                  self->executor_->Post([weak, commands = std::move(commands)] {
                    if (const auto reader = weak.lock()) reader->Deliver(commands);
                  });
                });
}

void SimConnection::Deliver(const std::vector<CommandText>& commands) {
  if (!handler_) return;
  std::vector<std::vector<std::string_view>> views;
  for (const CommandText& command : commands) views.emplace_back(command.begin(), command.end());
  const std::vector<Arguments> requests(views.begin(), views.end());
  handler_->OnRequests(requests);
}

void SimConnection::Send(std::string bytes) {
  if (is_closing_) return;
  unread_bytes_ += bytes.size();
  scheduler_.At(NextArrival(last_to_client_), [weak = weak_from_this(), bytes = std::move(bytes)] {
    if (const auto self = weak.lock()) self->Receive(bytes);
  });
}

bool SimConnection::IsBackedUp() {
  constexpr std::size_t kUnreadBytesMax = 8 << 10;
  is_backed_up_ = is_backed_up_ || unread_bytes_ > kUnreadBytesMax;
  return is_backed_up_;
}

void SimConnection::OnOutputTaken(std::size_t bytes) {
  unread_bytes_ -= bytes;
  if (unread_bytes_ > 0 || !is_backed_up_ || executor_ == nullptr) return;
  executor_->Post([weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self && self->handler_ && std::exchange(self->is_backed_up_, false))
      self->handler_->OnOutputTaken();
  });
}

void SimConnection::CloseAfterFlush() {
  if (std::exchange(is_closing_, true)) return;
  // The caller is the handler, which must outlive this call.
  scheduler_.At(scheduler_.now(), [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Break();
  });
}

void SimConnection::Receive(const std::string& bytes) {
  OnOutputTaken(bytes.size());
  decoder_.Feed(bytes);
  for (;;) {
    Result<std::optional<Reply>> reply = decoder_.Next();
    SESHAT_CHECK(reply.has_value());
    // A copy: hearing it, the client may hang up.
    const auto on_reply = listener_.on_reply;
    if (!reply->has_value() || !on_reply) return;
    on_reply(std::move(**reply));
  }
}

void SimConnection::HangUp() {
  listener_ = {};
  Close();
}

void SimConnection::Break() {
  Close();
  // Replies that have left already come first.
  scheduler_.At(NextArrival(last_to_client_), [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self && self->listener_.on_broken) std::exchange(self->listener_, {}).on_broken();
  });
}

void SimConnection::Close() {
  executor_ = nullptr;
  const auto handler = std::move(handler_);
  if (handler) handler->OnClosed();
}

}  // namespace seshat
