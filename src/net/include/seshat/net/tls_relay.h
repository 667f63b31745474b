// Decrypts connections for a library that reads its sockets itself, as gRPC does.
//
// The library gets one end of a socket pair. The other end is named after the remote address, so
// the library's name for its peer still tells who that is.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/net/connection.h"

namespace seshat {

class EventLoop;

// Threads: thread-safe.
class TlsRelay {
 public:
  TlsRelay();
  // Gives what the library wrote last up to a second to reach its peers.
  ~TlsRelay();

  // A socket with the plain text of `connection`; the caller closes it. Errors: kIo.
  Result<int> Unwrap(Connection connection);

  // The remote address, if `peer_name` contains the name of a relay's socket.
  static std::optional<std::string> RemoteOf(std::string_view peer_name);

 private:
  const std::unique_ptr<EventLoop> loop_;
};

}  // namespace seshat
