// HttpServer: the connections of the admin port, all on one thread. It knows no routes.
//
// A connection costs no thread, so idle and slow clients delay nobody. At the limit, a new
// connection replaces the one that has waited longest for its client.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "http_message.h"
#include "seshat/admin/admin_server.h"
#include "seshat/base/error.h"

namespace seshat {

// Call it once, on any thread, before the server is destroyed.
using HttpResponder = std::function<void(HttpResponse)>;
// Runs on the server's thread, and must not block.
using HttpHandler = std::function<void(const HttpRequest&, HttpResponder)>;

// Threads: thread-safe.
class HttpServer {
 public:
  // Errors: kIo, with the address and the reason.
  static Result<std::unique_ptr<HttpServer>> Start(const AdminServerOptions& options,
                                                   HttpHandler handler);
  // Responses that are being sent get a second to leave.
  virtual ~HttpServer() = default;

  virtual std::uint16_t port() const = 0;
};

}  // namespace seshat
