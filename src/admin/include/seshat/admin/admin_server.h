// AdminServer: the HTTP endpoint for monitoring, supervisors and operators' scripts.
//
//   GET /live /ready /health   200, or 503 with {"status":"not ...","reasons":[...]}
//   GET /metrics               Prometheus text
//   GET /status                the status report as JSON
//   GET / and /console/...     the web console and its data
//   POST /leader/transfer /snapshot /node/add /node/remove /node/replace
//
// GET needs no authentication, except for the console's lists. A POST must pass
// AdminHandlers::refuse_operator. It must also have the header X-Seshat and no Origin, so that a
// web page cannot send it from a browser on loopback. Where tls.auth_clients demands a client
// certificate, the lists and the POST routes need one too.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/admin/console_source.h"
#include "seshat/admin/health_source.h"
#include "seshat/admin/node_control.h"
#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/ports/auditor.h"

namespace seshat {

class TlsContext;

struct AdminServerOptions {
  std::string address = "127.0.0.1:9090";      // port 0: any free one
  std::shared_ptr<const TlsContext> tls = {};  // null: plain HTTP
  std::size_t connections_max = 256;
  std::size_t request_bytes_max = 8 * 1024;              // line and headers together; more gets 431
  Duration request_timeout = std::chrono::seconds(5);    // for a client to send a request
  Duration response_timeout = std::chrono::seconds(30);  // for a client to read a response
  Duration idle_timeout = std::chrono::seconds(75);      // between two requests
};

// Whom it asks. Lifetime: all outlive the server.
struct AdminHandlers {
  const HealthSource& health;
  std::function<std::string()> render_metrics;  // called on admin threads
  NodeControl* control = nullptr;               // null: no POST routes
  // With `control`: why the caller may not use the route; empty if it may. `proof` is the header
  // Authorization.
  std::function<std::string(std::string_view path, std::string_view proof,
                            const std::string& remote, std::string_view local, bool is_loopback)>
      refuse_operator = {};
  ConsoleSource* console = nullptr;  // null: no data for the console
  Auditor* auditor = nullptr;        // null: nothing is audited
};

// Threads: thread-safe.
class AdminServer {
 public:
  // Listens until destroyed. Until Serve is called, /live answers 200 and the other routes 503.
  // Errors: kIo: the address cannot be bound (the message names it and says why, for instance that
  //         it is in use).
  static Result<std::unique_ptr<AdminServer>> Start(const AdminServerOptions& options);
  // Waits for requests being served.
  virtual ~AdminServer() = default;

  // Called once.
  virtual void Serve(AdminHandlers handlers) = 0;
  // Waits for calls of ConsoleSource::GetList, and makes no more. Pre: called by the owner.
  virtual void StopConsoleLists() = 0;

  // The port really bound.
  virtual std::uint16_t port() const = 0;
};

}  // namespace seshat
