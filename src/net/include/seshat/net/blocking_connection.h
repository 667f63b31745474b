// BlockingConnection: an outgoing connection for a thread that may wait, such as a command's.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/net/connection.h"

namespace seshat {

// A `timeout` limits each wait for the peer, not the whole call.
// Errors of all calls: kDeadlineExceeded; kUnavailable: the connection is refused or broken;
// kPermissionDenied: TLS has failed.
// Threads: owned by its user; blocks.
class BlockingConnection {
 public:
  // Tries each address of `host`. `tls` is null for plain text. The certificate must be for
  // `tls_name`, which by default is `host`.
  static Result<BlockingConnection> Dial(const std::string& host, const std::string& port,
                                         const TlsContext* tls, Duration timeout,
                                         const std::string& tls_name = {});

  Status Send(std::string_view bytes, Duration timeout);
  // The number of bytes received; 0 at the end of the stream.
  Result<std::size_t> Receive(std::span<char> buffer, Duration timeout);

 private:
  explicit BlockingConnection(Connection socket) : socket_(std::move(socket)) {}

  Connection socket_;
};

}  // namespace seshat
