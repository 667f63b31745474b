// One non-blocking stream socket, with or without TLS. It never waits; Socket does that.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <system_error>

#include "seshat/base/error.h"

namespace seshat {

class TlsContext;

// No bytes and no error: the call would block.
struct IoResult {
  std::size_t bytes = 0;
  std::error_code error = {};

  // The error of a read after the peer has shut down its side.
  static std::error_code EndOfStream();
  bool IsEnd() const { return error == EndOfStream(); }
  // The error is one of TLS, such as an alert of the peer.
  bool IsTlsFailure() const { return error.category() == EndOfStream().category() && !IsEnd(); }
  bool WouldBlock() const { return bytes == 0 && !error; }
};

struct ConnectionAddresses {
  std::string remote = {};  // "127.0.0.1:52011", "[::1]:52011"; a Unix socket's path with ":0"
  std::string local = {};
  bool is_loopback = false;  // also true of a Unix socket
};

// The certificate that an accepted connection must present.
enum class PeerCertificate {
  kNone,      // none is requested
  kOptional,  // a client's, if it has one
  kClient,
  kNode,  // one that is valid for a server, so a client's will not do
};

// Whether a stream begins with a TLS handshake. No other protocol of Seshat begins with this byte.
inline bool IsTlsHandshake(std::string_view first_bytes) {
  return first_bytes.starts_with('\x16');
}

// Threads: one thread may read while another writes. Everything else is owned by the reader.
class Connection {
 public:
  enum class Wait { kReadable, kWritable };

  // Takes a connected socket, makes it non-blocking, and turns off Nagle's algorithm.
  explicit Connection(int descriptor);
  Connection(Connection&& other) noexcept;
  Connection& operator=(Connection&&) = delete;
  ~Connection();

  int descriptor() const { return descriptor_; }
  const ConnectionAddresses& addresses() const { return addresses_; }
  // Best effort, as setsockopt(2).
  void SetOption(int level, int name, int value) const;

  // Call at most one of these, before the first read or write, and then Handshake until it is true.
  void AcceptTls(const TlsContext& context, PeerCertificate certificate, bool offers_http2);
  // `host`: the name or IP address that the server's certificate must have.
  void ConnectTls(const TlsContext& context, const std::string& host);
  // False: call it again after read_wait(). Errors: kPermissionDenied, with the reason.
  Result<bool> Handshake();

  bool IsTls() const { return tls_ != nullptr; }
  // The peer has presented a certificate, and it was verified.
  bool HasPeerCertificate() const;
  // To OpenSSL, a certificate without an extended key usage is valid for every purpose. Such a one
  // is a server's only if it names `host`. Pre: accepted with PeerCertificate::kNode.
  bool HasServerCertificate(const std::string& host) const;

  // The result has bytes or an error, never both.
  IoResult Read(std::span<char> buffer);
  // Writes a prefix of `parts`. Pre: the parts begin with the bytes that the last call left.
  IoResult Write(std::span<const std::string_view> parts);
  IoResult Write(std::string_view bytes) { return Write(std::span(&bytes, 1)); }

  // What a call that would block waits for. TLS may need to write in order to read, and the
  // reverse.
  Wait read_wait() const;
  Wait write_wait() const;
  // Read may have a result although the socket is not readable.
  bool HasBufferedInput() const;

  // What was written, and the peer's system has not accepted yet.
  std::size_t UnsentBytes() const;

  // Makes reads and writes fail, and wakes whoever waits for the socket.
  void Shutdown() const;
  // The peer reads the end of the stream, and may still write.
  void EndWriting();
  // Ends the stream so that the peer receives everything that was written, and closes the socket.
  void CloseGracefully();
  void Close();
  // Gives the socket to the caller. Pre: not TLS.
  int Release();

 private:
  class Tls;

  int descriptor_;
  ConnectionAddresses addresses_;
  std::unique_ptr<Tls> tls_;
};

}  // namespace seshat
