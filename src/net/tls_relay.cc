#include "seshat/net/tls_relay.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <utility>

#include "event_loop.h"
#include "openssl_handles.h"
#include "seshat/net/socket.h"

namespace seshat {
namespace {

// An abstract socket name is this, a random part, and the remote address. The random part keeps
// names unique and unpredictable.
constexpr std::string_view kNamePrefix = "seshat-relay-";
constexpr std::size_t kRandomDigits = 16;

// Threads: owned by the relay's loop.
class RelayedConnection : public std::enable_shared_from_this<RelayedConnection> {
 public:
  RelayedConnection(asio::io_context& loop, Connection outer, Connection inner)
      : outer_(loop, std::move(outer)), inner_(loop, std::move(inner)) {}

  void Start() {
    Copy(outer_, inner_, inbound_);
    Copy(inner_, outer_, outbound_);
  }

 private:
  using Buffer = std::array<char, 16 << 10>;

  void Copy(Socket& from, Socket& to, Buffer& buffer) {
    from.Read(buffer, [self = shared_from_this(), &from, &to, &buffer](const IoResult& read) {
      if (read.error) return self->Close();
      to.Write({buffer.data(), read.bytes}, [self, &from, &to, &buffer](std::error_code error) {
        // What `to` wrote before it closed must still go the other way, which then closes both.
        if (!error) return self->Copy(from, to, buffer);
        if (&to == &self->outer_) self->Close();
      });
    });
  }

  void Close() {
    outer_.CloseGracefully();
    inner_.Close();
  }

  Socket outer_;
  Socket inner_;
  Buffer inbound_;
  Buffer outbound_;
};

bool BindAbstractName(int descriptor, const std::string& remote) {
  const std::string name =
      fmt::format("{}{:0{}x}{}", kNamePrefix, RandomNumber(), kRandomDigits, remote);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::size_t size = name.copy(&address.sun_path[1], sizeof address.sun_path - 1);
  return ::bind(descriptor, reinterpret_cast<const sockaddr*>(&address),
                static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + size)) == 0;
}

}  // namespace

TlsRelay::TlsRelay() : loop_(std::make_unique<EventLoop>("tls-relay")) {}

TlsRelay::~TlsRelay() {
  loop_->Stop(std::chrono::seconds(1));
}

Result<int> TlsRelay::Unwrap(Connection connection) {
  if (!connection.IsTls()) return connection.Release();
  std::array<int, 2> pair{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair.data()) != 0) {
    return MakeError(ErrorCode::kIo, fmt::format("socketpair: {}", std::strerror(errno)));
  }
  Connection inner(pair[0]);
  Connection for_library(pair[1]);
  if (!BindAbstractName(inner.descriptor(), connection.addresses().remote)) {
    return MakeError(ErrorCode::kIo, fmt::format("bind: {}", std::strerror(errno)));
  }
  const auto relayed = std::make_shared<RelayedConnection>(loop_->context(), std::move(connection),
                                                           std::move(inner));
  asio::post(loop_->context(), [relayed] { relayed->Start(); });
  return for_library.Release();
}

std::optional<std::string> TlsRelay::RemoteOf(std::string_view peer_name) {
  const std::size_t at = peer_name.find(kNamePrefix);
  const std::size_t remote = at + kNamePrefix.size() + kRandomDigits;
  if (at == std::string_view::npos || remote > peer_name.size()) return std::nullopt;
  return std::string(peer_name.substr(remote));
}

}  // namespace seshat
