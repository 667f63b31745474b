#include "seshat/net/connection.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <utility>

#include "openssl_handles.h"
#include "seshat/base/check.h"
#include "seshat/base/mutex.h"
#include "seshat/net/tls_context.h"

namespace seshat {
namespace {

constexpr std::size_t kRecordBytesMax = SSL3_RT_MAX_PLAIN_LENGTH;
constexpr std::size_t kPartsMax = 64;
constexpr std::size_t kDiscardBytesMax = 256 << 10;

// Its values are OpenSSL's reason codes, and these two.
class StreamErrors final : public std::error_category {
 public:
  static constexpr int kEnd = -1;
  static constexpr int kUnknown = -2;

  static std::error_code Code(int value) {
    static const StreamErrors category;
    return {value, category};
  }
  const char* name() const noexcept override { return "stream"; }
  std::string message(int value) const override {
    if (value == kEnd) return "the peer closed the connection";
    const char* const reason =
        value > 0 ? ERR_reason_error_string(ERR_PACK(ERR_LIB_SSL, 0, value)) : nullptr;
    if (value > SSL_AD_REASON_OFFSET && value < SSL_AD_REASON_OFFSET + 256) {
      return fmt::format("the peer sent the TLS alert \"{}\"",
                         reason ? reason : SSL_alert_desc_string_long(value));
    }
    return fmt::format("TLS: {}", reason ? reason : "unknown error");
  }
};

// The result of a system call that returned `count`.
IoResult ResultOf(ssize_t count) {
  if (count >= 0) return {.bytes = static_cast<std::size_t>(count)};
  if (errno == EAGAIN || errno == EINTR) return {};
  return {.error = std::error_code(errno, std::system_category())};
}

IoResult Receive(int descriptor, std::span<char> buffer) {
  const ssize_t count = ::recv(descriptor, buffer.data(), buffer.size(), 0);
  return count == 0 ? IoResult{.error = IoResult::EndOfStream()} : ResultOf(count);
}

IoResult Send(int descriptor, std::span<const std::string_view> parts) {
  if (parts.size() == 1) {
    return ResultOf(::send(descriptor, parts[0].data(), parts[0].size(), MSG_NOSIGNAL));
  }
  std::array<iovec, kPartsMax> vectors;
  msghdr message{};
  message.msg_iov = vectors.data();
  message.msg_iovlen = std::min(parts.size(), vectors.size());
  for (std::size_t i = 0; i < message.msg_iovlen; ++i) {
    vectors[i] = {const_cast<char*>(parts[i].data()), parts[i].size()};
  }
  return ResultOf(::sendmsg(descriptor, &message, MSG_NOSIGNAL));
}

std::string IpAddressText(const sockaddr_storage& address) {
  std::array<char, INET6_ADDRSTRLEN> host{};
  if (address.ss_family == AF_INET) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
    ::inet_ntop(AF_INET, &v4.sin_addr, host.data(), host.size());
    return fmt::format("{}:{}", host.data(), ntohs(v4.sin_port));
  }
  const auto& v6 = reinterpret_cast<const sockaddr_in6&>(address);
  if (IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr)) {
    ::inet_ntop(AF_INET, &v6.sin6_addr.s6_addr[12], host.data(), host.size());
    return fmt::format("{}:{}", host.data(), ntohs(v6.sin6_port));
  }
  ::inet_ntop(AF_INET6, &v6.sin6_addr, host.data(), host.size());
  return fmt::format("[{}]:{}", host.data(), ntohs(v6.sin6_port));
}

// Empty if the peer has reset the connection already.
ConnectionAddresses AddressesOf(int descriptor) {
  sockaddr_storage local{};
  sockaddr_storage remote{};
  socklen_t size = sizeof local;
  if (::getsockname(descriptor, reinterpret_cast<sockaddr*>(&local), &size) != 0) return {};
  if (local.ss_family == AF_UNIX) {
    const std::string path =
        fmt::format("{}:0", &reinterpret_cast<sockaddr_un&>(local).sun_path[0]);
    return {.remote = path, .local = path, .is_loopback = true};
  }
  size = sizeof remote;
  if (::getpeername(descriptor, reinterpret_cast<sockaddr*>(&remote), &size) != 0) return {};
  const std::string text = IpAddressText(remote);
  return {.remote = text,
          .local = IpAddressText(local),
          .is_loopback = text.starts_with("127.") || text.starts_with("[::1]")};
}

}  // namespace

// OpenSSL on the socket. An SSL object serves one thread at a time, so each call takes the mutex;
// the system calls under it do not block.
class Connection::Tls {
 public:
  Tls(const TlsContext& context, int descriptor);

  // For the setup before the handshake.
  SSL* ssl() const { return ssl_.get(); }
  Result<bool> Handshake();
  IoResult Read(std::span<char> buffer);
  IoResult Write(std::span<const std::string_view> parts);
  bool HasBufferedInput();
  void SendCloseNotify();

  std::atomic<Wait> read_wait = Wait::kReadable;
  std::atomic<Wait> write_wait = Wait::kWritable;

 private:
  // OpenSSL's own socket BIO raises SIGPIPE, and cannot tell that the socket is drained.
  static const BIO_METHOD* SocketMethod();
  static int ReadSocket(BIO* bio, char* data, int size);
  static int WriteSocket(BIO* bio, const char* data, int size);

  IoResult WriteRecord(std::string_view record);
  // Interprets a failed call: either it would block and `wait` is set, or there is an error.
  std::error_code Explain(int returned, std::atomic<Wait>& wait) SESHAT_REQUIRES(mutex_);

  const int descriptor_;
  Mutex mutex_;
  const std::unique_ptr<SSL, FreeWith<SSL_free>> ssl_;
  // Used by the BIO too, which OpenSSL calls under the mutex.
  bool is_drained_ = false;  // the last recv of this Read returned less than it could take
  bool is_at_end_ = false;
  std::error_code socket_error_;
  std::error_code failure_ SESHAT_GUARDED_BY(mutex_);  // OpenSSL allows no call after one
};

Connection::Tls::Tls(const TlsContext& context, int descriptor)
    : descriptor_(descriptor), ssl_(SSL_new(context.credentials()->openssl.get())) {
  BIO* const bio = BIO_new(SocketMethod());
  SESHAT_CHECK(ssl_ != nullptr && bio != nullptr);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_.get(), bio, bio);
}

const BIO_METHOD* Connection::Tls::SocketMethod() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "seshat");
    BIO_meth_set_read(made, ReadSocket);
    BIO_meth_set_write(made, WriteSocket);
    BIO_meth_set_ctrl(made, [](BIO* bio, int command, long, void*) -> long {
      if (command == BIO_CTRL_EOF) return static_cast<Tls*>(BIO_get_data(bio))->is_at_end_;
      return command == BIO_CTRL_FLUSH;
    });
    return made;
  }();
  return method;
}

int Connection::Tls::ReadSocket(BIO* bio, char* data, int size) {
  Tls& self = *static_cast<Tls*>(BIO_get_data(bio));
  const std::span<char> buffer(data, static_cast<std::size_t>(size));
  const IoResult result = self.is_drained_ ? IoResult() : Receive(self.descriptor_, buffer);
  BIO_clear_retry_flags(bio);
  if (result.WouldBlock()) BIO_set_retry_read(bio);
  self.is_drained_ = result.bytes < buffer.size();
  self.is_at_end_ = result.IsEnd();
  if (result.error) self.socket_error_ = result.error;
  return result.bytes > 0 || result.IsEnd() ? static_cast<int>(result.bytes) : -1;
}

int Connection::Tls::WriteSocket(BIO* bio, const char* data, int size) {
  Tls& self = *static_cast<Tls*>(BIO_get_data(bio));
  const std::string_view bytes(data, static_cast<std::size_t>(size));
  const IoResult result = Send(self.descriptor_, std::span(&bytes, 1));
  BIO_clear_retry_flags(bio);
  if (result.WouldBlock()) BIO_set_retry_write(bio);
  if (result.error) self.socket_error_ = result.error;
  return result.bytes > 0 ? static_cast<int>(result.bytes) : -1;
}

std::error_code Connection::Tls::Explain(int returned, std::atomic<Wait>& wait) {
  switch (SSL_get_error(ssl_.get(), returned)) {
    case SSL_ERROR_WANT_READ:
      wait = Wait::kReadable;
      return {};
    case SSL_ERROR_WANT_WRITE:
      wait = Wait::kWritable;
      return {};
    case SSL_ERROR_ZERO_RETURN:
      return IoResult::EndOfStream();
    case SSL_ERROR_SSL:
      failure_ = StreamErrors::Code(ERR_GET_LIB(ERR_peek_last_error()) == ERR_LIB_SSL
                                        ? ERR_GET_REASON(ERR_peek_last_error())
                                        : StreamErrors::kUnknown);
      break;
    default:
      failure_ = socket_error_ ? socket_error_ : StreamErrors::Code(StreamErrors::kUnknown);
  }
  ERR_clear_error();
  return failure_;
}

Result<bool> Connection::Tls::Handshake() {
  MutexLock lock(mutex_);
  ERR_clear_error();
  is_drained_ = false;
  const int returned = SSL_do_handshake(ssl_.get());
  if (returned == 1) {
    read_wait = Wait::kReadable;
    return true;
  }
  const std::error_code error = Explain(returned, read_wait);
  if (!error) return false;
  const long verified = SSL_get_verify_result(ssl_.get());
  if (verified != X509_V_OK) {
    return MakeError(ErrorCode::kPermissionDenied,
                     fmt::format("the peer's certificate is not accepted: {}",
                                 X509_verify_cert_error_string(verified)));
  }
  if (error == StreamErrors::Code(SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE)) {
    return MakeError(ErrorCode::kPermissionDenied, "the peer has no certificate");
  }
  if (error == StreamErrors::Code(SSL_R_WRONG_VERSION_NUMBER)) {
    return MakeError(ErrorCode::kPermissionDenied, "the peer does not use TLS");
  }
  return MakeError(ErrorCode::kPermissionDenied, error.message());
}

IoResult Connection::Tls::Read(std::span<char> buffer) {
  MutexLock lock(mutex_);
  // SSL_get_error looks at the thread's queue, where other users of OpenSSL may have left errors.
  if (ERR_peek_error() != 0) ERR_clear_error();
  is_drained_ = false;
  read_wait = Wait::kReadable;
  IoResult result{.error = failure_};
  while (!result.error && result.bytes < buffer.size()) {
    std::size_t count = 0;
    const std::span<char> rest = buffer.subspan(result.bytes);
    if (SSL_read_ex(ssl_.get(), rest.data(), rest.size(), &count) != 1) {
      result.error = Explain(0, read_wait);
      break;
    }
    result.bytes += count;
    if (is_drained_ && SSL_has_pending(ssl_.get()) == 0) break;
  }
  if (result.bytes > 0) result.error.clear();  // the next call reports it
  return result;
}

bool Connection::Tls::HasBufferedInput() {
  MutexLock lock(mutex_);
  return failure_ || SSL_has_pending(ssl_.get()) == 1 ||
         (SSL_get_shutdown(ssl_.get()) & SSL_RECEIVED_SHUTDOWN) != 0;
}

IoResult Connection::Tls::WriteRecord(std::string_view record) {
  MutexLock lock(mutex_);
  if (failure_) return {.error = failure_};
  if (ERR_peek_error() != 0) ERR_clear_error();
  is_drained_ = false;
  write_wait = Wait::kWritable;
  std::size_t count = 0;
  if (SSL_write_ex(ssl_.get(), record.data(), record.size(), &count) == 1) return {.bytes = count};
  return {.error = Explain(0, write_wait)};
}

// Small parts share a record. OpenSSL keeps a record that the socket did not take, and counts it as
// written when the next call offers the same bytes again.
IoResult Connection::Tls::Write(std::span<const std::string_view> parts) {
  std::array<char, kRecordBytesMax> joined;
  std::size_t written = 0;
  std::string_view rest;
  while (!rest.empty() || !parts.empty()) {
    std::size_t size = 0;
    while (size + rest.size() < joined.size() && !parts.empty()) {
      size += rest.copy(joined.data() + size, rest.size());
      rest = parts.front();
      parts = parts.subspan(1);
    }
    std::string_view record = rest.substr(0, joined.size() - size);
    rest.remove_prefix(record.size());
    if (size > 0) record = {joined.data(), size + record.copy(joined.data() + size, record.size())};
    if (record.empty()) break;
    const IoResult result = WriteRecord(record);
    written += result.bytes;
    if (result.bytes == record.size()) continue;
    return written > 0 ? IoResult{.bytes = written} : result;
  }
  return {.bytes = written};
}

void Connection::Tls::SendCloseNotify() {
  MutexLock lock(mutex_);
  if (!failure_ && SSL_is_init_finished(ssl_.get()) == 1) SSL_shutdown(ssl_.get());
  ERR_clear_error();
}

std::error_code IoResult::EndOfStream() {
  return StreamErrors::Code(StreamErrors::kEnd);
}

Connection::Connection(int descriptor)
    : descriptor_(descriptor), addresses_(AddressesOf(descriptor)) {
  ::fcntl(descriptor_, F_SETFL, O_NONBLOCK);
  ::fcntl(descriptor_, F_SETFD, FD_CLOEXEC);
  SetOption(IPPROTO_TCP, TCP_NODELAY, 1);
}

Connection::Connection(Connection&& other) noexcept
    : descriptor_(std::exchange(other.descriptor_, -1)),
      addresses_(std::move(other.addresses_)),
      tls_(std::move(other.tls_)) {}

Connection::~Connection() {
  Close();
}

void Connection::SetOption(int level, int name, int value) const {
  (void)::setsockopt(descriptor_, level, name, &value, sizeof value);
}

void Connection::AcceptTls(const TlsContext& context, PeerCertificate certificate,
                           bool offers_http2) {
  tls_ = std::make_unique<Tls>(context, descriptor_);
  SSL* const ssl = tls_->ssl();
  SSL_set_accept_state(ssl);
  if (offers_http2) SSL_set_app_data(ssl, tls_.get());
  if (certificate == PeerCertificate::kNone) return;
  const bool is_optional = certificate == PeerCertificate::kOptional;
  SSL_set_verify(ssl, SSL_VERIFY_PEER | (is_optional ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT),
                 nullptr);
  if (certificate == PeerCertificate::kNode) SSL_set_purpose(ssl, X509_PURPOSE_SSL_SERVER);
}

void Connection::ConnectTls(const TlsContext& context, const std::string& host) {
  tls_ = std::make_unique<Tls>(context, descriptor_);
  SSL* const ssl = tls_->ssl();
  SSL_set_connect_state(ssl);
  SSL_set_verify(ssl, SSL_VERIFY_PEER, nullptr);
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1) return;
  // With an empty name OpenSSL would accept any certificate.
  const char* const name = std::strlen(host.c_str()) == 0 ? "invalid" : host.c_str();
  SESHAT_CHECK(X509_VERIFY_PARAM_set1_host(SSL_get0_param(ssl), name, 0) == 1);
  // SSL_set_tlsext_host_name, without its C cast.
  SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, const_cast<char*>(name));
}

Result<bool> Connection::Handshake() {
  return tls_->Handshake();
}

bool Connection::HasPeerCertificate() const {
  return tls_ && SSL_get0_peer_certificate(tls_->ssl()) != nullptr;
}

bool Connection::HasServerCertificate(const std::string& host) const {
  X509* const certificate = SSL_get0_peer_certificate(tls_->ssl());
  return (X509_get_extension_flags(certificate) & EXFLAG_XKUSAGE) != 0 ||
         NamesHost(*certificate, host);
}

IoResult Connection::Read(std::span<char> buffer) {
  return tls_ ? tls_->Read(buffer) : Receive(descriptor_, buffer);
}

IoResult Connection::Write(std::span<const std::string_view> parts) {
  return tls_ ? tls_->Write(parts) : Send(descriptor_, parts);
}

Connection::Wait Connection::read_wait() const {
  return tls_ ? tls_->read_wait.load() : Wait::kReadable;
}

Connection::Wait Connection::write_wait() const {
  return tls_ ? tls_->write_wait.load() : Wait::kWritable;
}

bool Connection::HasBufferedInput() const {
  return tls_ && tls_->HasBufferedInput();
}

void Connection::Shutdown() const {
  ::shutdown(descriptor_, SHUT_RDWR);
}

void Connection::EndWriting() {
  if (tls_) tls_->SendCloseNotify();
  ::shutdown(descriptor_, SHUT_WR);
}

std::size_t Connection::UnsentBytes() const {
  int bytes = 0;
  return ::ioctl(descriptor_, SIOCOUTQ, &bytes) == 0 ? static_cast<std::size_t>(bytes) : 0;
}

void Connection::CloseGracefully() {
  if (descriptor_ < 0) return;
  EndWriting();
  // Closing with unread input would reset the connection, and the peer might never see what was
  // written last.
  std::array<char, kRecordBytesMax> scrap;
  for (std::size_t total = 0; total < kDiscardBytesMax;) {
    const std::size_t count = Receive(descriptor_, scrap).bytes;
    if (count == 0) break;
    total += count;
  }
  Close();
}

void Connection::Close() {
  tls_.reset();
  if (descriptor_ >= 0) ::close(std::exchange(descriptor_, -1));
}

int Connection::Release() {
  SESHAT_CHECK(!tls_);
  return std::exchange(descriptor_, -1);
}

}  // namespace seshat
