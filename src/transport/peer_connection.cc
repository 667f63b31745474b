#include "peer_connection.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <netinet/tcp.h>
#include <poll.h>

#include <netinet/in.h>
#include <sys/ioctl.h>
#include <algorithm>
#include <asio/connect.hpp>
#include <asio/post.hpp>
#include <chrono>
#include <cstring>
#include <utility>
#include <vector>

#include "congestion_control.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/host_port.h"
#include "seshat/net/local_user.h"
#include "seshat/v1/peer.pb.h"

namespace seshat {
namespace {

using asio::ip::tcp;

constexpr std::size_t kLengthBytes = 4;
// What a buffer keeps for the next message; larger ones are given back.
constexpr std::size_t kBufferBytesKept = std::size_t{64} << 10;
// Room in a message beside the payload bytes of its frames.
constexpr std::size_t kMessageSlackBytes = std::size_t{64} << 10;

std::chrono::milliseconds Millis(Duration span) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(span);
}

Error Unavailable(const std::error_code& error) {
  return Error(ErrorCode::kUnavailable, error.message());
}

bool HasUnreadBytes(const Connection& connection) {
  int count = 0;
  return ::ioctl(connection.descriptor(), FIONREAD, &count) == 0 && count > 0;
}

}  // namespace

void EncodePeerMessage(const v1::PeerMessage& message, std::string& output) {
  output.assign(kLengthBytes, '\0');
  message.AppendToString(&output);
  WriteBigEndian32(static_cast<std::uint32_t>(output.size() - kLengthBytes), output.data());
}

PeerConnection::PeerConnection(asio::io_context& io, const TransportOptions& options,
                               const Clock& clock, PeerConnectionHandler& handler)
    : io_(io), options_(options), clock_(clock), handler_(&handler), dialing_(io), tick_(io) {}

void PeerConnection::Dial(NameResolver& names, const std::string& address,
                          asio::io_context* tls_io) {
  asio::post(io_, [self = shared_from_this(), &names, address, tls_io] {
    self->tls_io_ = tls_io;
    self->Resolve(names, address);
  });
}

void PeerConnection::Resolve(NameResolver& names, const std::string& address) {
  if (why_broken_) return EndReading(*why_broken_);
  is_resolving_ = true;
  const HostPort parts = SplitHostPort(address);
  host_ = parts.host;
  names.Resolve(parts.host,
                [weak = weak_from_this(), port = static_cast<std::uint16_t>(parts.port)](
                    const Result<NameResolver::Addresses>& addresses) {
                  if (const auto self = weak.lock()) self->Connect(addresses, port);
                });
}

void PeerConnection::Adopt(Connection connection) {
  socket_.emplace(io_, std::move(connection));
  Begin();
}

void PeerConnection::Connect(const Result<NameResolver::Addresses>& addresses, std::uint16_t port) {
  is_resolving_ = false;
  if (why_broken_) return;
  if (!addresses) return EndReading(addresses.error());
  std::vector<tcp::endpoint> endpoints;
  for (const asio::ip::address& address : *addresses) endpoints.emplace_back(address, port);
  is_dialing_ = true;
  asio::async_connect(
      dialing_, endpoints,
      [self = shared_from_this()](const asio::error_code& error, const tcp::endpoint&) {
        if (error || self->why_broken_) return self->EndReading(Unavailable(error));
        self->OnDialed();
      });
}

void PeerConnection::OnDialed() {
  is_dialing_ = false;
  asio::error_code ignored;
  Connection connection(dialing_.release(ignored));
  if (tls_io_ == nullptr) return Adopt(std::move(connection));
  connection.ConnectTls(*options_.tls, host_);
  // Asio lets any thread attach or detach a socket while it has no operation in progress.
  socket_.emplace(*tls_io_, std::move(connection));
  is_reading_ = true;
  socket_->Handshake([&io = io_, self = shared_from_this()](const Status& status) mutable {
    asio::post(io, [self = std::move(self), status] { self->OnTlsHandshakeEnd(status); });
  });
}

void PeerConnection::OnTlsHandshakeEnd(const Status& status) {
  is_reading_ = false;
  if (status && !why_broken_) return Adopt(socket_->Detach());
  // Not permanent: either side may get other certificates at any moment.
  EndReading(Error(ErrorCode::kUnavailable, status ? "" : status.error().message()));
}

void PeerConnection::Begin() {
  // For a peer whose machine is gone while we write: a stopped process is noticed by its silence.
  socket_->connection().SetOption(
      IPPROTO_TCP, TCP_USER_TIMEOUT,
      static_cast<int>(Millis(options_.keepalive_interval + options_.keepalive_timeout).count()));
  ScheduleTick();
  handler_->OnConnected();
  AwaitBytes();
}

void PeerConnection::AwaitBytes() {
  MakeRoom();
  is_reading_ = true;
  heard_at_ = clock_.Now();
  socket_->Read(std::span(input_).subspan(input_end_),
                [self = shared_from_this()](const IoResult& read) { self->OnBytes(read); });
}

void PeerConnection::MakeRoom() {
  const std::size_t here = input_end_ - input_begin_;
  std::size_t wanted = kBufferBytesKept;
  if (here >= kLengthBytes) {
    const std::size_t length = ReadBigEndian32(std::string_view(input_).substr(input_begin_));
    wanted = std::max(wanted, kLengthBytes + length);
  }
  if (here > 0 && input_begin_ > 0) {
    std::memmove(input_.data(), input_.data() + input_begin_, here);
  }
  input_begin_ = 0;
  input_end_ = here;
  if (input_.size() < wanted || (input_.size() > kBufferBytesKept && wanted == kBufferBytesKept)) {
    input_.resize(wanted);
    input_.shrink_to_fit();
  }
}

void PeerConnection::OnBytes(const IoResult& read) {
  is_reading_ = false;
  if (read.error) return EndReading(Unavailable(read.error));
  input_end_ += read.bytes;
  ReadOn();
}

void PeerConnection::ReadOn() {
  while (input_end_ - input_begin_ >= kLengthBytes) {
    const std::string_view input(input_.data() + input_begin_, input_end_ - input_begin_);
    const std::size_t length = ReadBigEndian32(input);
    const std::size_t length_max = options_.frame_bytes_max + kMessageSlackBytes;
    if (length > length_max && IsTlsHandshake(input)) {
      return EndReading(Error(ErrorCode::kCorruption, "the peer uses TLS, and this node does not"));
    }
    if (length > length_max) {
      return EndReading(Error(ErrorCode::kCorruption,
                              fmt::format("a message of {} bytes where {} are allowed: not the "
                                          "protocol that nodes speak",
                                          length, length_max)));
    }
    if (input.size() - kLengthBytes < length) break;
    input_begin_ += kLengthBytes + length;
    if (length == 0) continue;
    v1::PeerMessage message;
    if (!message.ParseFromArray(input.data() + kLengthBytes, static_cast<int>(length))) {
      return EndReading(Error(ErrorCode::kCorruption, "bytes that are no message"));
    }
    if (!handler_->OnMessage(message)) return;
  }
  AwaitBytes();
}

void PeerConnection::EndReading(Error why) {
  if (std::exchange(has_read_end_, true)) return;
  handler_->OnReadEnd(why_broken_ ? *why_broken_ : why);
}

Status PeerConnection::CheckUser() const {
  if (!options_.requires_same_user) return {};
  const ConnectionAddresses& addresses = connection().addresses();
  const Status checked = CheckSameUser(addresses.remote, SplitHostPort(addresses.local));
  if (checked) return {};
  // A socket that has been closed has no owner.
  pollfd other_end{.fd = descriptor(), .events = POLLRDHUP, .revents = 0};
  if (checked.error().code() == ErrorCode::kUnavailable && ::poll(&other_end, 1, 0) > 0) {
    return MakeError(ErrorCode::kCancelled, "the peer closed the connection");
  }
  // A node must not give up its cluster because a stranger has taken the port of a peer.
  return MakeError(ErrorCode::kUnavailable,
                   checked.error().message() +
                       ": nodes of different users or machines need a cluster_secret_file");
}

void PeerConnection::ResumeReading() {
  asio::post(io_, [self = shared_from_this()] {
    if (!self->has_read_end_ && !self->is_done_) self->ReadOn();
  });
}

bool PeerConnection::Write(const v1::PeerMessage& message) {
  EncodePeerMessage(message, output_);
  has_written_.store(true, std::memory_order_relaxed);
  // Straight from this thread: the transport's need not wake up for what the kernel takes at once.
  const IoResult sent = socket_->connection().Write(output_);
  if (sent.bytes == output_.size()) {
    ReleaseLargeOutput();
    return true;
  }
  asio::post(io_, [self = shared_from_this(), sent] {
    if (sent.error) return self->handler_->OnWriteDone(false);
    self->WriteRest(sent.bytes);
  });
  return false;
}

void PeerConnection::WriteRest(std::size_t sent) {
  socket_->Write(std::string_view(output_).substr(sent),
                 [self = shared_from_this()](const std::error_code& error) {
                   self->ReleaseLargeOutput();
                   self->handler_->OnWriteDone(!error);
                 });
}

void PeerConnection::ReleaseLargeOutput() {
  if (output_.capacity() > kBufferBytesKept) output_ = std::string();
}

void PeerConnection::Cancel(Error why) {
  asio::post(io_, [self = shared_from_this(), why = std::move(why)]() mutable {
    self->Break(std::move(why));
  });
}

void PeerConnection::Break(Error why) {
  if (is_done_ || why_broken_) return;
  why_broken_ = std::move(why);
  asio::error_code ignored;
  if (is_dialing_) {
    dialing_.close(ignored);
  } else if (socket_) {
    socket_->connection().Shutdown();
    if (!is_reading_) EndReading(*why_broken_);
  } else if (is_resolving_) {
    EndReading(*why_broken_);  // the look-up goes on, for the next attempt
  }
}

void PeerConnection::SetIdleInterval(Duration interval) {
  idle_interval_ = interval;
  has_written_.store(false, std::memory_order_relaxed);
  ScheduleTick();
}

void PeerConnection::ScheduleTick() {
  // All connections tick together, so that an idle node wakes up once for them.
  const auto now = asio::steady_timer::clock_type::now();
  tick_.expires_at(now - (now.time_since_epoch() % idle_interval_) + idle_interval_);
  tick_.async_wait([weak = weak_from_this()](const asio::error_code& cancelled) {
    const auto self = weak.lock();
    if (self && !cancelled && !self->is_done_) self->Tick();
  });
}

void PeerConnection::Tick() {
  const Duration silence_max = options_.keepalive_interval + options_.keepalive_timeout;
  if (is_reading_ && clock_.Now() - heard_at_ > silence_max &&
      !HasUnreadBytes(socket_->connection())) {
    return Break(Error(ErrorCode::kUnavailable,
                       fmt::format("nothing was heard for {}", Millis(silence_max))));
  }
  RestartBbrIfThrottled(socket_->connection().descriptor());
  if (!has_written_.load(std::memory_order_relaxed)) handler_->OnIdle();
  has_written_.store(false, std::memory_order_relaxed);
  ScheduleTick();
}

void PeerConnection::Finish() {
  asio::post(io_, [self = shared_from_this()] { self->Close(); });
}

void PeerConnection::Close() {
  is_done_ = true;
  tick_.cancel();
  asio::error_code ignored;
  dialing_.close(ignored);
  if (socket_) socket_->CloseGracefully();
  handler_->OnDone();
}

}  // namespace seshat
