// The port for clients: RESP over TCP, TLS or a Unix socket.
// Knows connections and bytes, no command and no Raft.
//
// Each connection lives on one I/O thread. Requests go to its RequestHandler as they arrive;
// whatever the handler sends in one turn of the thread leaves in one write.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/metrics.h"
#include "seshat/resp/connection.h"

namespace seshat {

class Connection;
class Listener;
struct TcpServerContext;
class TcpWorker;
class TlsContext;

struct TcpServerOptions {
  // "127.0.0.1:6379", "[::1]:6379", "localhost:6379"; port 0 takes a free one. A name stands for
  // the first address it resolves to.
  std::vector<std::string> listen = {"127.0.0.1:6379"};
  std::shared_ptr<const TlsContext> tls = {};  // for `listen`; null: plain text
  std::string unix_socket = {};                // a path; empty: none
  int unix_socket_mode = 0700;
  NodeId node_id{1};  // the label of the metrics
  std::size_t io_threads = 1;
  std::size_t connections_max = 10'000;

  std::size_t request_bytes_max = 64 * 1024 * 1024;  // less where the handler says so
  // The defaults for RequestHandler::LimitsOfOutput.
  // A client with more unread messages than this is cut off at once. Replies do not count.
  std::size_t output_hard_bytes = 64 * 1024 * 1024;
  // With more output than this, the client's commands wait. It is cut off if it then takes nothing
  // for output_soft_duration, or has as many unread messages for that long.
  std::size_t output_soft_bytes = 16 * 1024 * 1024;
  Duration output_soft_duration = std::chrono::seconds(60);

  std::chrono::seconds tcp_keepalive{300};  // 0: off

  // `client` sent an HTTP request and was cut off, as may others that it is not called for: once a
  // minute at most. Threads: called on I/O threads.
  std::function<void(const std::string& client)> on_http = {};
  // A limit has disconnected `client`. Threads: called on I/O threads.
  std::function<void(const std::string& client, std::string_view reason)> on_cut_off = {};
};

// Threads: thread-safe but for Start and Stop, which one thread calls.
class TcpServer {
 public:
  // All three outlive the server; the factory is called on the I/O threads.
  TcpServer(TcpServerOptions options, RequestHandlerFactory& factory, const Clock& clock,
            Metrics& metrics);
  // Stops, without waiting for anything in flight.
  ~TcpServer();
  TcpServer(const TcpServer&) = delete;
  TcpServer& operator=(const TcpServer&) = delete;

  // Binds every address, then accepts. Call it once.
  // Errors: kInvalidArgument names the option; those of Listener::Open. Nothing runs then.
  Status Start();

  // Stops accepting, and serves each connection until it is idle, for up to `drain`. Then takes no
  // more requests, and waits as long again for the replies, or while those of writes are being
  // read. Closes what remains and joins the threads. May be called twice.
  void Stop(Duration drain);

  // Where it listens, ports resolved, in the order of TcpServerOptions::listen.
  const std::vector<std::string>& bound_addresses() const { return bound_addresses_; }
  // The first of them.
  const std::string& bound_address() const { return bound_addresses().front(); }

 private:
  Status Listen();
  // Called on the listeners' threads.
  void OnConnection(Connection connection);

  const std::unique_ptr<TcpServerContext> context_;
  std::vector<std::unique_ptr<TcpWorker>> workers_;
  std::vector<std::unique_ptr<Listener>> listeners_;
  std::vector<std::string> bound_addresses_;
  bool stopped_ = false;
};

}  // namespace seshat
