#include "seshat/admin/admin_client.h"

#include <fmt/format.h>
#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstring>
#include <memory>

#include "seshat/base/host_port.h"
#include "seshat/base/try.h"
#include "seshat/net/connection.h"

namespace seshat {
namespace {

constexpr std::size_t kResponseBytesMax = 16 << 20;

using Deadline = std::chrono::steady_clock::time_point;

// Errors: kDeadlineExceeded; kIo.
Status Await(int descriptor, Connection::Wait wait, Deadline deadline) {
  const short events = wait == Connection::Wait::kReadable ? POLLIN : POLLOUT;
  while (true) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
        deadline - std::chrono::steady_clock::now());
    if (left.count() <= 0) return MakeError(ErrorCode::kDeadlineExceeded, "no answer in time");
    pollfd poll_entry{descriptor, events, 0};
    const int ready = ::poll(&poll_entry, 1, static_cast<int>(left.count()));
    if (ready > 0) return {};
    if (ready < 0 && errno != EINTR) return MakeError(ErrorCode::kIo, std::strerror(errno));
  }
}

Result<Connection> Connect(const addrinfo& address, Deadline deadline) {
  Connection socket(::socket(address.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (socket.descriptor() < 0) return MakeError(ErrorCode::kIo, std::strerror(errno));
  if (::connect(socket.descriptor(), address.ai_addr, address.ai_addrlen) != 0) {
    if (errno != EINPROGRESS) return MakeError(ErrorCode::kUnavailable, std::strerror(errno));
    SESHAT_TRY(Await(socket.descriptor(), Connection::Wait::kWritable, deadline));
    int error = 0;
    socklen_t length = sizeof error;
    ::getsockopt(socket.descriptor(), SOL_SOCKET, SO_ERROR, &error, &length);
    if (error != 0) return MakeError(ErrorCode::kUnavailable, std::strerror(error));
  }
  return socket;
}

// Tries each address that the name stands for.
Result<Connection> ConnectByName(const std::string& host, const std::string& port,
                                 Deadline deadline) {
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
    Result<Connection> attempt = Connect(*address, deadline);
    if (attempt) return attempt;
    failure = attempt.error();
    if (failure.code() == ErrorCode::kDeadlineExceeded) break;
  }
  return std::unexpected(failure);
}

Status CompleteHandshake(Connection& socket, Deadline deadline) {
  while (true) {
    SESHAT_TRY_ASSIGN(const bool is_complete, socket.Handshake());
    if (is_complete) return {};
    SESHAT_TRY(Await(socket.descriptor(), socket.read_wait(), deadline));
  }
}

Status SendAll(Connection& socket, std::string_view bytes, Deadline deadline) {
  while (!bytes.empty()) {
    const IoResult sent = socket.Write(bytes);
    if (sent.error) return MakeError(ErrorCode::kUnavailable, sent.error.message());
    if (sent.WouldBlock()) SESHAT_TRY(Await(socket.descriptor(), socket.write_wait(), deadline));
    bytes.remove_prefix(sent.bytes);
  }
  return {};
}

Result<std::string> ReceiveAll(Connection& socket, Deadline deadline) {
  std::string received;
  std::array<char, 16 << 10> buffer;
  while (received.size() <= kResponseBytesMax) {
    const IoResult read = socket.Read(buffer);
    if (read.IsEnd()) return received;
    // In TLS 1.3 a server refuses a certificate after the client has completed its handshake.
    if (read.IsTlsFailure()) return MakeError(ErrorCode::kPermissionDenied, read.error.message());
    if (read.error) return MakeError(ErrorCode::kUnavailable, read.error.message());
    if (read.WouldBlock()) SESHAT_TRY(Await(socket.descriptor(), socket.read_wait(), deadline));
    received.append(buffer.data(), read.bytes);
  }
  return MakeError(ErrorCode::kCorruption, "the answer is larger than 16 MiB");
}

Result<AdminResponse> ParseResponse(const std::string& text) {
  constexpr std::string_view kPrefix = "HTTP/1.";
  const std::size_t body = text.find("\r\n\r\n");
  AdminResponse response;
  if (!text.starts_with(kPrefix) || text.size() < 12 || body == std::string::npos) {
    return MakeError(ErrorCode::kCorruption, "the answer is not HTTP");
  }
  const char* const code = text.data() + 9;
  if (std::from_chars(code, code + 3, response.status).ptr != code + 3) {
    return MakeError(ErrorCode::kCorruption, "the answer has no HTTP status code");
  }
  response.body = text.substr(body + 4);
  return response;
}

Result<AdminResponse> Exchange(const std::string& host, const std::string& port,
                               std::string_view request, Deadline deadline, const TlsContext* tls) {
  SESHAT_TRY_ASSIGN(Connection socket, ConnectByName(host, port, deadline));
  if (tls != nullptr) {
    socket.ConnectTls(*tls, host);
    SESHAT_TRY(CompleteHandshake(socket, deadline));
  }
  SESHAT_TRY(SendAll(socket, request, deadline));
  SESHAT_TRY_ASSIGN(const std::string text, ReceiveAll(socket, deadline));
  return ParseResponse(text);
}

}  // namespace

Result<AdminResponse> AdminGet(const std::string& address, const std::string& path,
                               Duration timeout, const TlsContext* tls) {
  const Deadline deadline = std::chrono::steady_clock::now() + timeout;
  const std::size_t colon = address.rfind(':');
  if (colon == std::string::npos || colon == 0 || colon + 1 == address.size()) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("admin address \"{}\": allowed: HOST:PORT", address));
  }
  // HTTP/1.0: the answer ends where the connection does, and is never chunked.
  const std::string request =
      fmt::format("GET {} HTTP/1.0\r\nHost: {}\r\nConnection: close\r\n\r\n", path, address);
  Result<AdminResponse> response =
      Exchange(SplitHostPort(address).host, address.substr(colon + 1), request, deadline, tls);
  if (response) return response;
  return std::unexpected(std::move(response).error().WithContext("admin endpoint " + address));
}

}  // namespace seshat
