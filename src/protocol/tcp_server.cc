#include "seshat/protocol/tcp_server.h"

#include <fmt/format.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <thread>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/net/listener.h"
#include "tcp_session.h"

namespace seshat {
namespace {

// Redis's own text.
constexpr std::string_view kTooManyClients = "-ERR max number of clients reached\r\n";

constexpr std::string_view kTlsRequired = "-ERR this port requires TLS\r\n";
constexpr auto kDrainLook = std::chrono::milliseconds(5);

Status Validate(const TcpServerOptions& options) {
  const auto invalid = [](std::string message) {
    return MakeError(ErrorCode::kInvalidArgument, std::move(message));
  };
  if (options.listen.empty()) return invalid("listen: at least one address is needed");
  if (options.io_threads == 0) return invalid("io_threads: at least 1 is needed");
  if (options.connections_max == 0) return invalid("connections_max: at least 1 is needed");
  if (options.output_soft_bytes > options.output_hard_bytes) {
    return invalid(fmt::format("output_soft_bytes ({}) must not exceed output_hard_bytes ({})",
                               options.output_soft_bytes, options.output_hard_bytes));
  }
  return {};
}

// Runs `task` on the worker's thread and waits for it.
template <typename Task>
void RunOn(TcpWorker& worker, Task task) {
  std::promise<void> done;
  std::future<void> finished = done.get_future();
  worker.executor().Post([&worker, task, done = std::move(done)]() mutable {
    task(worker);
    done.set_value();
  });
  finished.wait();
}

// As Redis: three probes within one more interval before the peer counts as gone.
void SetKeepalive(const Connection& connection, std::chrono::seconds interval) {
  const int seconds = static_cast<int>(interval.count());
  if (seconds <= 0) return;
  connection.SetOption(SOL_SOCKET, SO_KEEPALIVE, 1);
  connection.SetOption(IPPROTO_TCP, TCP_KEEPIDLE, seconds);
  connection.SetOption(IPPROTO_TCP, TCP_KEEPINTVL, std::max(1, seconds / 3));
  connection.SetOption(IPPROTO_TCP, TCP_KEEPCNT, 3);
}

}  // namespace

TcpServer::TcpServer(TcpServerOptions options, RequestHandlerFactory& factory, const Clock& clock,
                     Metrics& metrics)
    : context_(std::make_unique<TcpServerContext>(std::move(options), factory, clock, metrics)) {}

TcpServer::~TcpServer() {
  Stop(Duration(0));
}

Status TcpServer::Start() {
  SESHAT_CHECK(workers_.empty());
  SESHAT_TRY(Validate(context_->options));
  if (Status listening = Listen(); !listening) {
    listeners_.clear();
    return listening;
  }
  for (std::size_t i = 0; i < context_->options.io_threads; ++i) {
    workers_.push_back(std::make_unique<TcpWorker>(fmt::format("io-{}", i), *context_));
  }
  for (const auto& listener : listeners_) listener->Start();
  return {};
}

Status TcpServer::Listen() {
  const TcpServerOptions& options = context_->options;
  ListenerOptions listener{
      .name = "client",
      .address = {},
      .tls = options.tls,
      .certificate = ClientCertificateOf(options.tls.get()),
      .plain_text_refusal = std::string(kTlsRequired),
      // A pool may open thousands of connections before it completes the first handshake.
      .spare_descriptors =
          [this] {
            const std::size_t limit = context_->options.connections_max;
            return limit - std::min(limit, context_->connections.load());
          },
      .on_connection = [this](Connection connection) { OnConnection(std::move(connection)); },
      .on_accept_error = [this] { context_->metrics.accept_errors.Increment(); }};
  for (const std::string& address : options.listen) {
    listener.address = address;
    SESHAT_TRY_ASSIGN(listeners_.emplace_back(), Listener::Open(listener));
    bound_addresses_.push_back(listeners_.back()->address());
  }
  if (options.unix_socket.empty()) return {};
  listener.name = "unix";
  listener.address = options.unix_socket;
  listener.unix_mode = options.unix_socket_mode;
  listener.tls = nullptr;
  SESHAT_TRY_ASSIGN(listeners_.emplace_back(), Listener::Open(listener));
  return {};
}

void TcpServer::OnConnection(Connection connection) {
  if (context_->connections.fetch_add(1) >= context_->options.connections_max) {
    context_->connections.fetch_sub(1);
    context_->metrics.rejected.Increment();
    connection.Write(kTooManyClients);
    return connection.CloseGracefully();
  }
  SetKeepalive(connection, context_->options.tcp_keepalive);
  context_->metrics.accepted.Increment();
  context_->metrics.connections.Add(1);
  TcpWorker& worker = *workers_[context_->next_worker.fetch_add(1) % workers_.size()];
  worker.executor().Post([&worker, connection = std::move(connection)]() mutable {
    worker.Adopt(std::move(connection));
  });
}

void TcpServer::Stop(Duration drain) {
  if (std::exchange(stopped_, true) || workers_.empty()) return;
  // In this order nothing is accepted once the workers have been told to drain.
  listeners_.clear();
  const auto run_and_wait = [&](void (*step)(TcpWorker&), bool waits_for_readers) {
    for (const auto& worker : workers_) RunOn(*worker, step);
    MonotonicTime since = context_->clock.Now();
    while (context_->connections.load() > 0 && context_->clock.Now() < since + drain) {
      std::this_thread::sleep_for(kDrainLook);
      for (const auto& worker : workers_) RunOn(*worker, [](TcpWorker& w) { w.Look(); });
      if (waits_for_readers) since = std::max(since, context_->write_replies_read_at.load());
    }
  };
  run_and_wait([](TcpWorker& w) { w.CloseWhenIdle(); }, /*waits_for_readers=*/false);
  run_and_wait([](TcpWorker& w) { w.Drain(); }, /*waits_for_readers=*/true);
  for (const auto& worker : workers_) RunOn(*worker, [](TcpWorker& w) { w.CloseAll(); });
  for (const auto& worker : workers_) worker->Stop();
}

}  // namespace seshat
