#include "http_server.h"

#include <fmt/format.h>
#include <pthread.h>

#include <array>
#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/ip/v6_only.hpp>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <asio/write.hpp>
#include <chrono>
#include <list>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "seshat/base/host_port.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

using asio::ip::tcp;

constexpr Duration kLingerMax = std::chrono::seconds(1);
constexpr Duration kAcceptRetryDelay = std::chrono::milliseconds(100);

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
  HttpConnection(HttpServerState& server, tcp::socket socket)
      : server_(server), socket_(std::move(socket)), timer_(socket_.get_executor()) {}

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
  tcp::socket socket_;
  asio::steady_timer timer_;
  std::list<std::shared_ptr<HttpConnection>>::iterator place_;
  Phase phase_ = Phase::kReading;
  tcp::endpoint client_;
  std::array<char, 4096> buffer_ = {};
  std::string input_;
  std::optional<HttpRequestParser> parser_;
  HttpRequest request_;
  std::string output_;
};

void HttpConnection::Start() {
  place_ = server_.connections.insert(server_.connections.end(), shared_from_this());
  asio::error_code error;
  client_ = socket_.remote_endpoint(error);
  if (error) return Close();
  if (client_.address().is_v6() && client_.address().to_v6().is_v4_mapped()) {
    client_.address(asio::ip::make_address_v4(asio::ip::v4_mapped, client_.address().to_v6()));
  }
  Enter(Phase::kReading, server_.options.request_timeout);
  Read();
}

void HttpConnection::Close() {
  if (std::exchange(phase_, Phase::kClosed) == Phase::kClosed) return;
  asio::error_code ignored;
  socket_.close(ignored);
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
  socket_.async_read_some(asio::buffer(buffer_), [this, self = shared_from_this()](
                                                     asio::error_code error, std::size_t size) {
    if (error || phase_ == Phase::kClosed) return Close();
    if (phase_ == Phase::kLingering) return Read();
    input_.append(buffer_.data(), size);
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
      return Write(ErrorResponse(400, "the request is not valid HTTP"));
    case HttpRequestParser::State::kTooLarge:
      return Write(ErrorResponse(431, fmt::format("the request is larger than {} bytes",
                                                  server_.options.request_bytes_max)));
  }
}

void HttpConnection::Handle() {
  request_ = parser_->Take();
  parser_.reset();
  const std::string host = client_.address().to_string();
  request_.client_address = client_.address().is_v6() ? fmt::format("[{}]:{}", host, client_.port())
                                                      : fmt::format("{}:{}", host, client_.port());
  request_.is_loopback = client_.address().is_loopback();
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
  asio::async_write(socket_, asio::buffer(output_),
                    [this, self = shared_from_this()](asio::error_code error, std::size_t) {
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
  asio::error_code ignored;
  socket_.shutdown(tcp::socket::shutdown_send, ignored);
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
  asio::error_code Bind();
  void Accept();
  void MakeRoom();

  asio::io_context io_;
  tcp::acceptor acceptor_{io_};
  asio::steady_timer retry_{io_};
  HttpServerState state_;
  std::uint16_t port_ = 0;
  std::thread thread_;
};

AsioHttpServer::~AsioHttpServer() {
  if (!thread_.joinable()) return;
  asio::post(io_, [this] {
    state_.is_stopping = true;
    asio::error_code ignored;
    acceptor_.close(ignored);
    retry_.cancel();
    for (const auto& connection : std::list(state_.connections)) connection->Stop();
  });
  thread_.join();
}

asio::error_code AsioHttpServer::Bind() {
  const HostPort address = SplitHostPort(state_.options.address);
  asio::error_code error;
  const tcp::resolver::results_type found = tcp::resolver(io_).resolve(
      address.host, std::to_string(address.port), tcp::resolver::numeric_service, error);
  if (error) return error;
  // Of a name with both kinds of addresses, such as localhost, IPv4 is used.
  tcp::endpoint endpoint = *found.begin();
  for (const auto& entry : found) {
    if (endpoint.address().is_v6() && entry.endpoint().address().is_v4()) endpoint = entry;
  }
  acceptor_.open(endpoint.protocol(), error);
  if (!error) acceptor_.set_option(tcp::acceptor::reuse_address(true), error);
  if (!error && endpoint.address().is_v6()) acceptor_.set_option(asio::ip::v6_only(false), error);
  if (!error) acceptor_.bind(endpoint, error);
  if (!error) acceptor_.listen(tcp::acceptor::max_listen_connections, error);
  if (!error) port_ = acceptor_.local_endpoint(error).port();
  return error;
}

Status AsioHttpServer::Listen() {
  if (const asio::error_code error = Bind()) {
    return MakeError(ErrorCode::kIo, fmt::format("admin endpoint cannot listen on {}: {}",
                                                 state_.options.address, error.message()));
  }
  Accept();
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "admin");
    io_.run();
  });
  return {};
}

void AsioHttpServer::Accept() {
  acceptor_.async_accept([this](asio::error_code error, tcp::socket socket) {
    if (state_.is_stopping) return;
    if (error) {  // for example, no file descriptor is free
      retry_.expires_after(kAcceptRetryDelay);
      retry_.async_wait([this](asio::error_code /*cancelled*/) {
        if (!state_.is_stopping) Accept();
      });
      return;
    }
    MakeRoom();
    if (state_.connections.size() < state_.options.connections_max) {
      socket.set_option(tcp::no_delay(true), error);
      std::make_shared<HttpConnection>(state_, std::move(socket))->Start();
    }
    Accept();
  });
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
