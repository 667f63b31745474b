#include "seshat/net/blocking_connection.h"

#include <fmt/format.h>
#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <chrono>
#include <memory>
#include <system_error>

#include "seshat/base/try.h"

namespace seshat {
namespace {

std::unexpected<Error> Unavailable(int error) {
  return MakeError(ErrorCode::kUnavailable, std::system_category().message(error));
}

Status AwaitSocket(const Connection& socket, Connection::Wait wait, Duration timeout) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  const short events = wait == Connection::Wait::kReadable ? POLLIN : POLLOUT;
  while (true) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (left.count() <= 0) return MakeError(ErrorCode::kDeadlineExceeded, "no answer in time");
    pollfd entry{socket.descriptor(), events, 0};
    const int ready = ::poll(&entry, 1, static_cast<int>(left.count()));
    if (ready > 0) return {};
    if (ready < 0 && errno != EINTR) return Unavailable(errno);
  }
}

Result<Connection> DialAddress(const addrinfo& address, Duration timeout) {
  const int descriptor = ::socket(address.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (descriptor < 0) return Unavailable(errno);
  Connection socket(descriptor);
  if (::connect(descriptor, address.ai_addr, address.ai_addrlen) == 0) return socket;
  if (errno != EINPROGRESS) return Unavailable(errno);
  SESHAT_TRY(AwaitSocket(socket, Connection::Wait::kWritable, timeout));
  int error = 0;
  socklen_t length = sizeof error;
  ::getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &length);
  if (error != 0) return Unavailable(error);
  return socket;
}

Result<Connection> DialName(const std::string& host, const std::string& port, Duration timeout) {
  addrinfo wanted{};
  wanted.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int failure = ::getaddrinfo(host.c_str(), port.c_str(), &wanted, &found);
      failure != 0) {
    return MakeError(ErrorCode::kUnavailable,
                     fmt::format("cannot resolve {}: {}", host, ::gai_strerror(failure)));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> addresses(found, &::freeaddrinfo);
  Error failure(ErrorCode::kUnavailable, "no address");
  for (const addrinfo* address = found; address != nullptr; address = address->ai_next) {
    Result<Connection> attempt = DialAddress(*address, timeout);
    if (attempt) return attempt;
    failure = attempt.error();
  }
  return std::unexpected(failure);
}

}  // namespace

Result<BlockingConnection> BlockingConnection::Dial(const std::string& host,
                                                    const std::string& port, const TlsContext* tls,
                                                    Duration timeout, const std::string& tls_name) {
  SESHAT_TRY_ASSIGN(Connection socket, DialName(host, port, timeout));
  if (tls != nullptr) socket.ConnectTls(*tls, tls_name.empty() ? host : tls_name);
  while (tls != nullptr) {
    SESHAT_TRY_ASSIGN(const bool is_complete, socket.Handshake());
    if (is_complete) break;
    SESHAT_TRY(AwaitSocket(socket, socket.read_wait(), timeout));
  }
  return BlockingConnection(std::move(socket));
}

Status BlockingConnection::Send(std::string_view bytes, Duration timeout) {
  while (!bytes.empty()) {
    const IoResult sent = socket_.Write(bytes);
    if (sent.error) return MakeError(ErrorCode::kUnavailable, sent.error.message());
    if (sent.WouldBlock()) SESHAT_TRY(AwaitSocket(socket_, socket_.write_wait(), timeout));
    bytes.remove_prefix(sent.bytes);
  }
  return {};
}

Result<std::size_t> BlockingConnection::Receive(std::span<char> buffer, Duration timeout) {
  while (true) {
    const IoResult read = socket_.Read(buffer);
    if (read.bytes > 0 || read.IsEnd()) return read.bytes;
    // In TLS 1.3 a server refuses a certificate after the client has completed its handshake.
    if (read.IsTlsFailure()) return MakeError(ErrorCode::kPermissionDenied, read.error.message());
    if (read.error) return MakeError(ErrorCode::kUnavailable, read.error.message());
    SESHAT_TRY(AwaitSocket(socket_, socket_.read_wait(), timeout));
  }
}

}  // namespace seshat
