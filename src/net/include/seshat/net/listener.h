// A listening socket that delivers connections which are ready for their protocol.
//
// With TLS it looks at the first byte, so that one port can take both TLS and plain text while a
// cluster turns TLS on, and completes the handshake on its own thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/net/connection.h"
#include "seshat/net/tls_context.h"

namespace seshat {

// The callbacks run on the listener's thread, and must not block.
struct ListenerOptions {
  std::string name;  // of the port, for the thread and for refusals: "client", "peer"
  // "127.0.0.1:6379" or "[::1]:6379"; port 0 takes a free one. A host name stands for its first
  // address. Or the path of a Unix socket, if `unix_mode` is set.
  std::string address;
  int unix_mode = -1;       // the permissions of the Unix socket
  bool dual_stack = false;  // "[::]" takes IPv4 too, and a name stands for its IPv4 address

  std::shared_ptr<const TlsContext> tls = {};  // null: plain text
  PeerCertificate certificate = PeerCertificate::kNone;
  bool offers_http2 = false;
  std::string plain_text_refusal = {};  // sent to a peer that must use TLS and does not
  Duration handshake_timeout = std::chrono::seconds(10);  // longer while many are in progress
  std::size_t handshakes_max = 256;
  // Optional: how many more than handshakes_max may be in progress now.
  std::function<std::size_t()> spare_descriptors = {};

  std::function<void(Connection)> on_connection = {};
  // Optional. While it is false, new connections wait in the kernel's queue.
  std::function<bool()> has_room = {};
  std::function<void()> on_accept_error = {};  // optional
};

// What tls.auth_clients asks of clients. `tls` may be null.
PeerCertificate ClientCertificateOf(const TlsContext* tls);

// Threads: owned by its creator; address() is immutable.
class Listener {
 public:
  // Binds the address. Errors, which name it: kInvalidArgument: it is malformed; kIo: it is in use,
  // or is not one of this machine, which may change.
  static Result<std::unique_ptr<Listener>> Open(ListenerOptions options);
  // Closes the socket and the handshakes in progress. No callback runs after it returns.
  virtual ~Listener() = default;

  // Starts to accept. Call it once.
  virtual void Start() = 0;

  // As bound: numeric, and with the port resolved.
  virtual const std::string& address() const = 0;
};

}  // namespace seshat
