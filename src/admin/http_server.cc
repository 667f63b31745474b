#include "http_server.h"

#include <fmt/format.h>
#include <pthread.h>

#include <array>
#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <chrono>
#include <list>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "seshat/base/host_port.h"
#include "seshat/base/try.h"
#include "seshat/net/listener.h"
#include "seshat/net/socket.h"

namespace seshat {
namespace {

constexpr Duration kLingerMax = std::chrono::seconds(1);

class HttpConnection;

// Threads: owned by the server's thread.
struct HttpServerState {
  AdminServerOptions options = {};
  HttpHandler handler = {};
  // Ordered by the start of their current wait, the oldest first.
  std::list<std::shared_ptr<HttpConnection>> connections = {};
  bool is_stopping = false;
};

// Reads a request, waits for the handler, writes the response, and starts over.
// Threads: owned by the server's thread.
class HttpConnection final : public std::enable_shared_from_this<HttpConnection> {
 public:
  HttpConnection(HttpServerState& server, asio::io_context& io, Connection connection)
      : server_(server), socket_(io, std::move(connection)), timer_(io) {}

  void Start();
  void Close();
  // Closes now, or soon if a response is due.
  void Stop() { IsResponding() ? SetTimeout(kLingerMax) : Close(); }
  bool IsEvictable() const { return phase_ != Phase::kHandling; }

 private:
  enum class Phase { kIdle, kReading, kHandling, kWriting, kLingering, kClosed };

  bool IsResponding() const { return phase_ == Phase::kHandling || phase_ == Phase::kWriting; }
  void Enter(Phase phase, Duration timeout);
  void SetTimeout(Duration timeout);
  void Read();
  void Parse();
  void Handle();
  void Write(const HttpResponse& response);
  void OnWritten();

  HttpServerState& server_;
  Socket socket_;
  asio::steady_timer timer_;
  std::list<std::shared_ptr<HttpConnection>>::iterator place_;
  Phase phase_ = Phase::kReading;
  std::array<char, 4096> buffer_ = {};
  std::string input_;
  std::optional<HttpRequestParser> parser_;
  HttpRequest request_;
  std::string output_;
};

void HttpConnection::Start() {
  place_ = server_.connections.insert(server_.connections.end(), shared_from_this());
  Enter(Phase::kReading, server_.options.request_timeout);
  Read();
}

void HttpConnection::Close() {
  if (std::exchange(phase_, Phase::kClosed) == Phase::kClosed) return;
  socket_.CloseGracefully();
  timer_.cancel();
  server_.connections.erase(place_);  // last: it may destroy this
}

void HttpConnection::Enter(Phase phase, Duration timeout) {
  phase_ = phase;
  server_.connections.splice(server_.connections.end(), server_.connections, place_);
  SetTimeout(server_.is_stopping ? kLingerMax : timeout);
}

void HttpConnection::SetTimeout(Duration timeout) {
  timer_.expires_after(timeout);
  timer_.async_wait([this, self = shared_from_this()](asio::error_code cancelled) {
    // A wait that was already complete is not cancelled by a new timeout.
    if (!cancelled && timer_.expiry() <= std::chrono::steady_clock::now()) Close();
  });
}

void HttpConnection::Read() {
  socket_.Read(buffer_, [this, self = shared_from_this()](const IoResult& read) {
    if (read.error || phase_ == Phase::kClosed) return Close();
    if (phase_ == Phase::kLingering) return Read();
    input_.append(buffer_.data(), read.bytes);
    Parse();
  });
}

void HttpConnection::Parse() {
  if (phase_ == Phase::kIdle && !input_.empty()) {
    Enter(Phase::kReading, server_.options.request_timeout);
  }
  if (!parser_) parser_.emplace(server_.options.request_bytes_max);
  switch (parser_->Feed(input_)) {
    case HttpRequestParser::State::kIncomplete:
      return Read();
    case HttpRequestParser::State::kComplete:
      return Handle();
    case HttpRequestParser::State::kMalformed:
      return Write(
          ErrorResponse(400, "the request is not valid HTTP; check that each line ends with CRLF"));
    case HttpRequestParser::State::kTooLarge:
      return Write(ErrorResponse(431, fmt::format("the request is larger than {} bytes",
                                                  server_.options.request_bytes_max)));
  }
}

void HttpConnection::Handle() {
  request_ = parser_->Take();
  parser_.reset();
  const Connection& connection = socket_.connection();
  request_.client_address = connection.addresses().remote;
  request_.server_address = connection.addresses().local;
  request_.is_loopback = connection.addresses().is_loopback;
  request_.lacks_certificate =
      connection.IsTls() && !connection.HasPeerCertificate() &&
      ClientCertificateOf(server_.options.tls.get()) == PeerCertificate::kClient;
  phase_ = Phase::kHandling;
  timer_.expires_at(asio::steady_timer::time_point::max());  // a snapshot may take minutes
  server_.handler(
      request_, [weak = weak_from_this(), executor = timer_.get_executor()](HttpResponse response) {
        asio::post(executor, [weak, response = std::move(response)] {
          const std::shared_ptr<HttpConnection> self = weak.lock();
          if (self != nullptr && self->phase_ == Phase::kHandling) self->Write(response);
        });
      });
}

void HttpConnection::Write(const HttpResponse& response) {
  output_ = EncodeResponse(response, request_);
  Enter(Phase::kWriting, server_.options.response_timeout);
  socket_.Write(output_, [this, self = shared_from_this()](std::error_code error) {
    if (error || phase_ == Phase::kClosed || server_.is_stopping) return Close();
    OnWritten();
  });
}

void HttpConnection::OnWritten() {
  std::string().swap(output_);
  if (std::exchange(request_, {}).keeps_alive) {
    Enter(Phase::kIdle, server_.options.idle_timeout);
    return Parse();
  }
  // Closing with unread input would reset the connection, and could lose the response.
  socket_.connection().EndWriting();
  Enter(Phase::kLingering, kLingerMax);
  Read();
}

// Threads: the constructor, Listen and the destructor on the owner's; the rest on its own.
class AsioHttpServer final : public HttpServer {
 public:
  AsioHttpServer(const AdminServerOptions& options, HttpHandler handler)
      : state_{.options = options, .handler = std::move(handler)} {}
  ~AsioHttpServer() override;

  Status Listen();
  std::uint16_t port() const override { return port_; }

 private:
  void Adopt(Connection connection);
  void MakeRoom();

  asio::io_context io_;
  asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  HttpServerState state_;
  std::uint16_t port_ = 0;
  std::unique_ptr<Listener> listener_;
  std::thread thread_;
};

AsioHttpServer::~AsioHttpServer() {
  if (!thread_.joinable()) return;
  listener_.reset();
  asio::post(io_, [this] {
    state_.is_stopping = true;
    work_.reset();
    for (const auto& connection : std::list(state_.connections)) connection->Stop();
  });
  thread_.join();
}

Status AsioHttpServer::Listen() {
  const AdminServerOptions& options = state_.options;
  const auto post_to_server = [this](Connection connection) {
    asio::post(io_, [this, connection = std::move(connection)]() mutable {
      Adopt(std::move(connection));
    });
  };
  // Probes cannot present a certificate, so the port never demands one.
  const bool asks_for_certificate =
      ClientCertificateOf(options.tls.get()) == PeerCertificate::kClient;
  Result<std::unique_ptr<Listener>> listener = Listener::Open(
      {.name = "admin",
       .address = options.address,
       .dual_stack = true,
       .tls = options.tls,
       .certificate = asks_for_certificate ? PeerCertificate::kOptional : PeerCertificate::kNone,
       .plain_text_refusal =
           EncodeResponse(ErrorResponse(400, "this port requires TLS: use https://"), {}),
       .on_connection = post_to_server});
  if (!listener) return MakeError(ErrorCode::kIo, "admin endpoint " + listener.error().message());
  listener_ = *std::move(listener);
  port_ = static_cast<std::uint16_t>(SplitHostPort(listener_->address()).port);
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "admin");
    io_.run();
  });
  listener_->Start();
  return {};
}

void AsioHttpServer::Adopt(Connection connection) {
  MakeRoom();
  if (state_.connections.size() >= state_.options.connections_max) return;
  std::make_shared<HttpConnection>(state_, io_, std::move(connection))->Start();
}

void AsioHttpServer::MakeRoom() {
  if (state_.connections.size() < state_.options.connections_max) return;
  for (const auto& connection : state_.connections) {
    if (connection->IsEvictable()) return std::shared_ptr(connection)->Close();
  }
}

}  // namespace

Result<std::unique_ptr<HttpServer>> HttpServer::Start(const AdminServerOptions& options,
                                                      HttpHandler handler) {
  auto server = std::make_unique<AsioHttpServer>(options, std::move(handler));
  SESHAT_TRY(server->Listen());
  return server;
}

}  // namespace seshat
