// A Connection on an Asio event loop. Include it only in a layer's private files.
#pragma once

#include <asio/buffer.hpp>
#include <asio/generic/stream_protocol.hpp>
#include <asio/io_context.hpp>
#include <asio/post.hpp>
#include <span>
#include <string_view>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/net/connection.h"

namespace seshat {

// At most one read and one write are in progress. A callback runs once, on the loop and never
// within the call that started the operation, and must keep the Socket alive until then. Close ends
// the operations in progress with an error.
// Threads: owned by the loop; connection() follows its own rule.
class Socket {
 public:
  Socket(asio::io_context& loop, Connection connection);
  ~Socket() { Close(); }
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  Connection& connection() { return connection_; }
  const Connection& connection() const { return connection_; }

  // Calls done(Status) when the TLS handshake has ended.
  template <typename Done>
  void Handshake(Done done) {
    Await(Connection::Wait::kWritable, HandshakeStep<Done>{this, std::move(done)});
  }

  // Calls done(IoResult) with at least one byte or an error.
  template <typename Done>
  void Read(std::span<char> buffer, Done done) {
    if (!connection_.IsTls()) {
      // Cheaper than a wait and a read: Asio need not tell the kernel again what to wait for.
      return waiter_.async_read_some(
          asio::buffer(buffer.data(), buffer.size()),
          [done = std::move(done)](const asio::error_code& error, std::size_t bytes) mutable {
            done(IoResult{bytes, Translate(error)});
          });
    }
    ReadStep<Done> step{this, buffer, std::move(done)};
    if (!connection_.HasBufferedInput()) return Await(connection_.read_wait(), std::move(step));
    asio::post(waiter_.get_executor(), std::move(step));
  }

  // Calls done(std::error_code) when all of `bytes` are written. They live until then.
  template <typename Done>
  void Write(std::string_view bytes, Done done) {
    asio::post(waiter_.get_executor(), WriteStep<Done>{this, bytes, std::move(done)});
  }

  // Calls done(error code) when Connection::Read, or Write, is worth trying again.
  template <typename Done>
  void AwaitReadable(Done done) {
    Await(connection_.read_wait(), std::move(done));
  }
  template <typename Done>
  void AwaitWritable(Done done) {
    Await(connection_.write_wait(), std::move(done));
  }

  // Removes the connection from the loop. Operations in progress end with an error.
  Connection Detach();
  void CloseGracefully() { Detach().CloseGracefully(); }
  void Close() { Detach().Close(); }

 private:
  template <typename Done>
  struct HandshakeStep {
    void operator()(const asio::error_code& error) {
      if (error || !socket->IsOpen()) {
        return done(Status(MakeError(ErrorCode::kCancelled, "closed during the TLS handshake")));
      }
      const Result<bool> is_complete = socket->connection_.Handshake();
      if (!is_complete) return done(Status(std::unexpected(is_complete.error())));
      if (*is_complete) return done(Status());
      socket->Await(socket->connection_.read_wait(), std::move(*this));
    }
    Socket* socket;
    Done done;
  };

  template <typename Done>
  struct ReadStep {
    void operator()(const asio::error_code& error = {}) {
      const IoResult result =
          error ? IoResult{0, Translate(error)} : socket->connection_.Read(buffer);
      if (!result.WouldBlock()) return done(result);
      socket->Await(socket->connection_.read_wait(), std::move(*this));
    }
    Socket* socket;
    std::span<char> buffer;
    Done done;
  };

  template <typename Done>
  struct WriteStep {
    void operator()(const asio::error_code& error = {}) {
      const IoResult result =
          error ? IoResult{0, Translate(error)} : socket->connection_.Write(rest);
      rest.remove_prefix(result.bytes);
      if (result.error || rest.empty()) return done(result.error);
      socket->Await(socket->connection_.write_wait(), std::move(*this));
    }
    Socket* socket;
    std::string_view rest;
    Done done;
  };

  template <typename Step>
  void Await(Connection::Wait wait, Step&& step) {
    waiter_.async_wait(wait == Connection::Wait::kReadable ? asio::socket_base::wait_read
                                                           : asio::socket_base::wait_write,
                       std::forward<Step>(step));
  }

  bool IsOpen() const { return waiter_.is_open(); }
  static std::error_code Translate(const asio::error_code& error);

  Connection connection_;
  asio::generic::stream_protocol::socket waiter_;  // borrows the connection's descriptor
};

}  // namespace seshat
