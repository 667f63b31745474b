#include "seshat/net/listener.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <asio/basic_socket_acceptor.hpp>
#include <asio/generic/stream_protocol.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/ip/v6_only.hpp>
#include <asio/local/stream_protocol.hpp>
#include <asio/steady_timer.hpp>
#include <cerrno>
#include <charconv>
#include <cstdint>
#include <iterator>
#include <list>
#include <utility>

#include "event_loop.h"
#include "seshat/base/host_port.h"
#include "seshat/base/try.h"
#include "seshat/net/socket.h"

namespace seshat {
namespace {

using Acceptor = asio::basic_socket_acceptor<asio::generic::stream_protocol>;
using SteadyClock = std::chrono::steady_clock;

// After a failure to accept, such as when no file descriptor is left.
constexpr Duration kAcceptErrorPause = std::chrono::milliseconds(100);
constexpr Duration kNoRoomPause = std::chrono::milliseconds(5);
// A handshake this old gives way to a new one when there are too many.
constexpr Duration kEvictionAge = std::chrono::seconds(1);
// So many handshakes in progress add one handshake_timeout to the time of each.
constexpr Duration::rep kHandshakesPerTimeout = 200;

std::unexpected<Error> CannotListen(const std::string& address, const asio::error_code& error) {
  return MakeError(ErrorCode::kIo,
                   fmt::format("cannot listen on {}: {}", address, error.message()));
}

bool IsHostAndPort(std::string_view address) {
  const std::size_t colon = address.rfind(':');
  if (colon == std::string_view::npos || colon == 0) return false;
  const std::string_view host = address.substr(0, colon);
  std::uint16_t port = 0;
  const char* const end = address.data() + address.size();
  const auto [rest, error] = std::from_chars(address.data() + colon + 1, end, port);
  return error == std::errc() && rest == end &&
         (!host.contains(':') || (host.starts_with('[') && host.ends_with(']')));
}

// Returns the address as bound.
Result<std::string> BindTcp(Acceptor& acceptor, const ListenerOptions& options) {
  if (!IsHostAndPort(options.address)) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("listen address '{}': expected HOST:PORT or [IPv6]:PORT with a "
                                 "port from 0 to 65535",
                                 options.address));
  }
  const HostPort parts = SplitHostPort(options.address);
  asio::error_code error;
  asio::ip::tcp::resolver resolver(acceptor.get_executor());
  const auto found = resolver.resolve(parts.host, std::to_string(parts.port),
                                      asio::ip::tcp::resolver::passive, error);
  if (error || found.empty()) return CannotListen(options.address, error);
  asio::ip::tcp::endpoint endpoint = found.begin()->endpoint();
  for (const auto& entry : found) {
    const bool is_preferred = endpoint.address().is_v6() && entry.endpoint().address().is_v4();
    if (options.dual_stack && is_preferred) endpoint = entry.endpoint();
  }
  const bool is_v6 = endpoint.address().is_v6();
  acceptor.open(endpoint.protocol(), error);
  if (!error) acceptor.set_option(Acceptor::reuse_address(true), error);
  if (!error && is_v6) acceptor.set_option(asio::ip::v6_only(!options.dual_stack), error);
  if (!error) acceptor.bind(endpoint, error);
  if (error) return CannotListen(options.address, error);
  auto size = static_cast<socklen_t>(endpoint.size());
  ::getsockname(acceptor.native_handle(), endpoint.data(), &size);
  const std::string host = endpoint.address().to_string();
  return fmt::format("{}:{}", is_v6 ? "[" + host + "]" : host, endpoint.port());
}

// A socket file that nobody listens on is left from a process that was killed.
void RemoveStaleSocket(const asio::local::stream_protocol::endpoint& endpoint) {
  struct stat file{};
  if (::lstat(endpoint.path().c_str(), &file) != 0 || !S_ISSOCK(file.st_mode)) return;
  const int probe = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  const auto size = static_cast<socklen_t>(endpoint.size());
  if (::connect(probe, endpoint.data(), size) != 0 && errno == ECONNREFUSED) {
    ::unlink(endpoint.path().c_str());
  }
  ::close(probe);
}

Result<std::string> BindUnix(Acceptor& acceptor, const ListenerOptions& options) {
  const std::string& path = options.address;
  if (path.size() >= sizeof(sockaddr_un::sun_path)) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("cannot listen on {}: the path of a socket has at most {} bytes",
                                 path, sizeof(sockaddr_un::sun_path) - 1));
  }
  const asio::local::stream_protocol::endpoint endpoint(path);
  RemoveStaleSocket(endpoint);
  asio::error_code error;
  acceptor.open(endpoint.protocol(), error);
  if (!error) acceptor.bind(endpoint, error);
  // Nobody can connect before listen(2).
  if (!error && ::chmod(path.c_str(), static_cast<mode_t>(options.unix_mode)) != 0) {
    error.assign(errno, asio::system_category());
  }
  if (error) return CannotListen(path, error);
  return path;
}

// An accepted connection that has not been delivered yet.
struct Arrival {
  Arrival(asio::io_context& loop, Connection connection)
      : socket(loop, std::move(connection)), timeout(loop) {}

  Socket socket;
  asio::steady_timer timeout;
  const SteadyClock::time_point since = SteadyClock::now();
  std::list<std::shared_ptr<Arrival>>::iterator place;
  bool is_settled = false;
};

// Threads: owned by its loop from Start on.
class LoopListener final : public Listener {
 public:
  explicit LoopListener(ListenerOptions options)
      : options_(std::move(options)), loop_("accept-" + options_.name) {}
  ~LoopListener() override;

  Status Listen();
  void Start() override {
    asio::post(loop_.context(), [this] { Accept(); });
  }
  const std::string& address() const override { return address_; }

 private:
  using ArrivalPointer = std::shared_ptr<Arrival>;

  void Accept();
  void AcceptAfter(Duration pause);
  bool MakeRoom();
  void Admit(Connection connection);
  void AwaitTimeout(const ArrivalPointer& arrival);
  void CheckFirstByte(const ArrivalPointer& arrival);
  void OnStalled(const ArrivalPointer& arrival, std::string_view why);
  // Takes the connection out of arrivals_.
  Connection Settle(Arrival& arrival);
  void Refuse(Connection connection, std::string_view why) const;

  const ListenerOptions options_;
  std::string address_;
  EventLoop loop_;
  Acceptor acceptor_{loop_.context()};
  asio::steady_timer pause_{loop_.context()};
  std::list<ArrivalPointer> arrivals_;  // oldest first
  Duration::rep others_peak_ = 0;  // the most arrivals that a new one found, since there were none
};

LoopListener::~LoopListener() {
  loop_.Stop(Duration::zero());
  if (options_.unix_mode >= 0 && !address_.empty()) ::unlink(address_.c_str());
}

Status LoopListener::Listen() {
  SESHAT_TRY_ASSIGN(address_, options_.unix_mode >= 0 ? BindUnix(acceptor_, options_)
                                                      : BindTcp(acceptor_, options_));
  asio::error_code error;
  acceptor_.listen(Acceptor::max_listen_connections, error);
  if (!error) acceptor_.non_blocking(true, error);
  if (error) return CannotListen(options_.address, error);
  return {};
}

void LoopListener::Accept() {
  acceptor_.async_wait(Acceptor::wait_read, [this](const asio::error_code&) {
    if (!MakeRoom()) return AcceptAfter(kNoRoomPause);
    const int descriptor = ::accept4(acceptor_.native_handle(), nullptr, nullptr, SOCK_CLOEXEC);
    if (descriptor >= 0) {
      Admit(Connection(descriptor));
    } else if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
      if (options_.on_accept_error) options_.on_accept_error();
      return AcceptAfter(kAcceptErrorPause);
    }
    Accept();
  });
}

void LoopListener::AcceptAfter(Duration pause) {
  pause_.expires_after(pause);
  pause_.async_wait([this](const asio::error_code&) { Accept(); });
}

bool LoopListener::MakeRoom() {
  if (options_.has_room && !options_.has_room()) return false;
  const std::size_t spare = options_.spare_descriptors ? options_.spare_descriptors() : 0;
  if (arrivals_.size() < options_.handshakes_max + spare) return true;
  const ArrivalPointer oldest = arrivals_.front();
  if (SteadyClock::now() - oldest->since < kEvictionAge) return false;
  OnStalled(oldest, "too many TLS handshakes are in progress, and this was the oldest");
  return true;
}

void LoopListener::Admit(Connection connection) {
  if (connection.addresses().remote.empty()) return;
  if (!options_.tls) return options_.on_connection(std::move(connection));
  const auto arrival = std::make_shared<Arrival>(loop_.context(), std::move(connection));
  others_peak_ =
      arrivals_.empty() ? 0 : std::max<Duration::rep>(others_peak_, std::ssize(arrivals_));
  arrival->place = arrivals_.insert(arrivals_.end(), arrival);
  AwaitTimeout(arrival);
  CheckFirstByte(arrival);
}

// The handshakes of a burst share this thread, and often one thread of the client. They advance in
// turns, so each takes as long as all together, and a fixed timeout would fail every one.
void LoopListener::AwaitTimeout(const ArrivalPointer& arrival) {
  const Duration timeout = options_.handshake_timeout;
  arrival->timeout.expires_at(arrival->since + timeout +
                              timeout / kHandshakesPerTimeout * others_peak_);
  arrival->timeout.async_wait([this, arrival, peak = others_peak_](const asio::error_code&) {
    if (arrival->is_settled) return;
    if (others_peak_ > peak) return AwaitTimeout(arrival);
    OnStalled(arrival, "the peer did not complete the TLS handshake in time");
  });
}

void LoopListener::CheckFirstByte(const ArrivalPointer& arrival) {
  Connection& connection = arrival->socket.connection();
  char first = 0;
  const ssize_t count = ::recv(connection.descriptor(), &first, 1, MSG_PEEK);
  if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
    return arrival->socket.AwaitReadable([this, arrival](const asio::error_code&) {
      if (!arrival->is_settled) CheckFirstByte(arrival);
    });
  }
  if (count <= 0) {
    Settle(*arrival);  // a health check that only connects
    return;
  }
  if (!IsTlsHandshake(std::string_view(&first, 1))) {
    if (options_.tls->AcceptsPlainText()) return options_.on_connection(Settle(*arrival));
    connection.Write(options_.plain_text_refusal);
    return Refuse(Settle(*arrival), "the peer sent plain text, and this port requires TLS");
  }
  connection.AcceptTls(*options_.tls, options_.certificate, options_.offers_http2);
  arrival->socket.Handshake([this, arrival](const Status& status) {
    if (arrival->is_settled) return;
    if (status) return options_.on_connection(Settle(*arrival));
    Refuse(Settle(*arrival), status.error().message());
  });
}

void LoopListener::OnStalled(const ArrivalPointer& arrival, std::string_view why) {
  // A pool of plain connections may be silent for long. A TLS client speaks at once.
  const bool is_plain = options_.tls->AcceptsPlainText() && !arrival->socket.connection().IsTls();
  if (is_plain) return options_.on_connection(Settle(*arrival));
  Refuse(Settle(*arrival), why);
}

Connection LoopListener::Settle(Arrival& arrival) {
  arrival.is_settled = true;
  arrival.timeout.cancel();
  arrivals_.erase(arrival.place);
  return arrival.socket.Detach();
}

void LoopListener::Refuse(Connection connection, std::string_view why) const {
  options_.tls->Report(
      {.port = options_.name, .remote = connection.addresses().remote, .why = why});
  connection.CloseGracefully();
}

}  // namespace

PeerCertificate ClientCertificateOf(const TlsContext* tls) {
  const TlsClientAuth wanted = tls == nullptr ? TlsClientAuth::kNo : tls->settings().auth_clients;
  if (wanted == TlsClientAuth::kNo) return PeerCertificate::kNone;
  return wanted == TlsClientAuth::kYes ? PeerCertificate::kClient : PeerCertificate::kOptional;
}

Result<std::unique_ptr<Listener>> Listener::Open(ListenerOptions options) {
  auto listener = std::make_unique<LoopListener>(std::move(options));
  SESHAT_TRY(listener->Listen());
  return listener;
}

}  // namespace seshat
