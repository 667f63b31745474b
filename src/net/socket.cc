#include "seshat/net/socket.h"

#include <sys/socket.h>

namespace seshat {

Socket::Socket(asio::io_context& loop, Connection connection)
    : connection_(std::move(connection)), waiter_(loop) {
  // If the loop cannot take the descriptor, every operation fails.
  asio::error_code ignored;
  waiter_.assign(asio::generic::stream_protocol(AF_UNSPEC, 0), connection_.descriptor(), ignored);
}

Connection Socket::Detach() {
  asio::error_code ignored;
  if (waiter_.is_open()) waiter_.release(ignored);
  return std::move(connection_);
}

std::error_code Socket::Translate(const asio::error_code& error) {
  if (error == asio::error::eof) return IoResult::EndOfStream();
  return {error.value(), std::system_category()};
}

}  // namespace seshat
