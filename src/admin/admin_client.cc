#include "seshat/admin/admin_client.h"

#include <fmt/format.h>

#include <array>
#include <chrono>

#include "http_message.h"
#include "seshat/base/host_port.h"
#include "seshat/base/try.h"
#include "seshat/net/blocking_connection.h"

namespace seshat {
namespace {

constexpr std::size_t kResponseBytesMax = 16 << 20;

using Deadline = std::chrono::steady_clock::time_point;

Duration TimeLeft(Deadline deadline) {
  return deadline - std::chrono::steady_clock::now();
}

Result<std::string> ReceiveAll(BlockingConnection& socket, Deadline deadline) {
  std::string received;
  std::array<char, 16 << 10> buffer;
  while (received.size() <= kResponseBytesMax) {
    SESHAT_TRY_ASSIGN(const std::size_t bytes, socket.Receive(buffer, TimeLeft(deadline)));
    if (bytes == 0) return received;
    received.append(buffer.data(), bytes);
  }
  return MakeError(ErrorCode::kCorruption, "the answer is larger than 16 MiB");
}

Result<AdminResponse> Exchange(const std::string& host, const std::string& port,
                               std::string_view request, Deadline deadline, const TlsContext* tls) {
  SESHAT_TRY_ASSIGN(BlockingConnection socket,
                    BlockingConnection::Dial(host, port, tls, TimeLeft(deadline)));
  SESHAT_TRY(socket.Send(request, TimeLeft(deadline)));
  SESHAT_TRY_ASSIGN(const std::string text, ReceiveAll(socket, deadline));
  std::optional<HttpResponse> response = DecodeResponse(text);
  if (!response) return MakeError(ErrorCode::kCorruption, "the answer is not HTTP");
  return AdminResponse{response->status, std::move(response->body)};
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
