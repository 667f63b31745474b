// AdminServer: the HTTP endpoint for monitoring, supervisors and operators' scripts.
//
//   GET /live /ready /health   200, or 503 with {"status":"not ...","reasons":[...]}
//   GET /metrics               Prometheus text
//   GET /status                the status report as JSON
//   POST /leader/transfer /snapshot /node/add /node/remove /node/replace
//
// GET needs no authentication. A POST must pass AdminHandlers::refuse_operator. It must also have
// the header X-Seshat and no Origin, so that a web page cannot send it from a browser on loopback.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/admin/health_source.h"
#include "seshat/admin/node_control.h"
#include "seshat/base/error.h"

namespace seshat {

struct AdminServerOptions {
  std::string address = "127.0.0.1:9090";  // port 0: any free one
  int threads = 5;                   // three kinds of POST may block one each; other requests wait
  int request_bytes_max = 8 * 1024;  // line and headers together; more gets a 4xx
  int request_timeout_ms = 5'000;    // for a client to finish sending its request
};

// Whom it asks. Lifetime: all outlive the server.
struct AdminHandlers {
  const HealthSource& health;
  std::function<std::string()> render_metrics;  // called on admin threads
  NodeControl* control = nullptr;               // null: no POST routes
  // With `control`: why the caller may not use the route; empty if it may. `proof` is the header
  // Authorization.
  std::function<std::string(std::string_view path, std::string_view proof, bool is_loopback)>
      refuse_operator = {};
};

// Threads: thread-safe.
class AdminServer {
 public:
  // Listens and serves until destroyed.
  // Errors:   kInvalidArgument: the address; kIo: it cannot be bound (the message names it and
  //           says why, for instance that it is in use).
  static Result<std::unique_ptr<AdminServer>> Start(const AdminServerOptions& options,
                                                    AdminHandlers handlers);
  // Waits for requests being served.
  virtual ~AdminServer() = default;

  // The port really bound.
  virtual std::uint16_t port() const = 0;
};

}  // namespace seshat
