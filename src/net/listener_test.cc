#include "seshat/net/listener.h"

#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <deque>
#include <filesystem>
#include <future>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "seshat/base/host_port.h"
#include "seshat/base/mutex.h"
#include "seshat/net/tls_relay.h"
#include "test_certificates.h"

namespace seshat {
namespace {

using testing::HasSubstr;

template <typename Item>
class Arrivals {
 public:
  void Push(Item item) {
    MutexLock lock(mutex_);
    items_.push_back(std::move(item));
    changed_.NotifyAll();
  }
  Item Pop() {
    MutexLock lock(mutex_);
    while (items_.empty()) {
      if (!changed_.WaitFor(mutex_, std::chrono::seconds(60))) throw std::runtime_error("nothing");
    }
    Item item = std::move(items_.front());
    items_.pop_front();
    return item;
  }

 private:
  Mutex mutex_;
  CondVar changed_;
  std::deque<Item> items_ SESHAT_GUARDED_BY(mutex_);
};

void WaitFor(const Connection& connection, Connection::Wait wait) {
  const short events = wait == Connection::Wait::kReadable ? POLLIN : POLLOUT;
  pollfd entry{connection.descriptor(), events, 0};
  if (::poll(&entry, 1, 60'000) != 1) throw std::runtime_error("the socket is stuck");
}

Status Shake(Connection& connection) {
  while (true) {
    const Result<bool> is_complete = connection.Handshake();
    if (!is_complete) return std::unexpected(is_complete.error());
    if (*is_complete) return {};
    WaitFor(connection, connection.read_wait());
  }
}

// Up to `count` bytes, in small reads. An error other than the end follows in brackets.
std::string ReadUpTo(Connection& connection, std::size_t count) {
  std::string text;
  std::array<char, 1000> buffer;
  while (text.size() < count) {
    if (!connection.HasBufferedInput()) WaitFor(connection, connection.read_wait());
    const IoResult read = connection.Read(buffer);
    if (read.error) return read.IsEnd() ? text : text + "[" + read.error.message() + "]";
    if (read.WouldBlock()) WaitFor(connection, connection.read_wait());
    text.append(buffer.data(), read.bytes);
  }
  return text;
}

// In parts of random sizes, which differ between the attempts as an output queue's would.
void WriteInParts(Connection& connection, std::string_view bytes) {
  std::mt19937 random(7);
  while (!bytes.empty()) {
    std::vector<std::string_view> parts;
    for (std::string_view rest = bytes; !rest.empty() && bytes.size() - rest.size() < 100'000;) {
      parts.push_back(rest.substr(0, random() % (random() % 4 == 0 ? 40'000 : 3'000)));
      rest.remove_prefix(parts.back().size());
    }
    const IoResult written = connection.Write(parts);
    ASSERT_FALSE(written.error) << written.error.message();
    if (written.WouldBlock()) WaitFor(connection, connection.write_wait());
    bytes.remove_prefix(written.bytes);
  }
}

// Both directions at once, with a reader and a writer on each connection.
void ExpectLargeTransfers(Connection& a, Connection& b) {
  std::string data(2 << 20, '\0');
  std::mt19937 random(1);
  for (char& byte : data) byte = static_cast<char>(random());
  for (Connection* end : {&a, &b}) end->SetOption(SOL_SOCKET, SO_SNDBUF, 20'000);

  const auto a_writes = std::async(std::launch::async, [&] { WriteInParts(a, data); });
  const auto b_writes = std::async(std::launch::async, [&] { WriteInParts(b, data); });
  auto a_reads = std::async(std::launch::async, [&] { return ReadUpTo(a, data.size()); });
  EXPECT_TRUE(ReadUpTo(b, data.size()) == data);
  EXPECT_TRUE(a_reads.get() == data);
  a_writes.wait();
  b_writes.wait();
}

class ListenerTest : public testing::Test {
 protected:
  void Listen(TlsMode mode, PeerCertificate certificate) {
    options_.tls = ca_.Node(
        mode, [this](const TlsRefusal& refusal) { refusals_.Push(std::string(refusal.why)); });
    options_.certificate = certificate;
    listener_ = Listener::Open(options_).value();
    listener_->Start();
  }

  Connection Dial() const {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<std::uint16_t>(SplitHostPort(listener_->address()).port));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const int descriptor = ::socket(AF_INET, SOCK_STREAM, 0);
    EXPECT_EQ(::connect(descriptor, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    return Connection(descriptor);
  }

  Connection DialWithTls(TlsSettings files) const {
    files.ca_cert_file = ca_.ca_file();
    Connection connection = Dial();
    connection.ConnectTls(*TlsContext::ForClient(files).value(), "127.0.0.1");
    EXPECT_EQ(Shake(connection), Status());
    return connection;
  }

  TestAuthority ca_;
  Arrivals<Connection> accepted_;
  Arrivals<std::string> refusals_;
  ListenerOptions options_{
      .name = "test",
      .address = "127.0.0.1:0",
      .plain_text_refusal = "use TLS",
      .on_connection = [this](Connection connection) { accepted_.Push(std::move(connection)); }};
  std::unique_ptr<Listener> listener_;
};

TEST_F(ListenerTest, CarriesLargeTransfersBothWaysThroughSmallBuffers) {
  Listen(TlsMode::kRequire, PeerCertificate::kClient);
  Connection client = DialWithTls(ca_.Issue("app", {}));
  Connection server = accepted_.Pop();

  EXPECT_TRUE(server.HasPeerCertificate());
  EXPECT_EQ(server.addresses().remote, client.addresses().local);
  ExpectLargeTransfers(client, server);
}

TEST_F(ListenerTest, AClientThatHasShutDownItsSideStillGetsItsReply) {
  Listen(TlsMode::kRequire, PeerCertificate::kNone);
  Connection client = DialWithTls({});
  Connection server = accepted_.Pop();

  client.Write("request");
  ::shutdown(client.descriptor(), SHUT_WR);
  EXPECT_EQ(ReadUpTo(server, 100), "request");
  server.Write("reply");
  server.CloseGracefully();

  EXPECT_EQ(ReadUpTo(client, 100), "reply");
}

TEST_F(ListenerTest, RefusesExpiredForeignAndMissingCertificatesAndTellsBothSides) {
  Listen(TlsMode::kRequire, PeerCertificate::kClient);
  const TestAuthority other;
  const std::tuple<TlsSettings, std::string, std::string> cases[] = {
      {ca_.Issue("old", {}, -1), "certificate has expired", "certificate expired"},
      {other.Issue("app", {}), "unable to get local issuer", "unknown ca"},
      {TlsSettings(), "has no certificate", "certificate required"}};
  for (const auto& [files, logged, alert] : cases) {
    Connection client = DialWithTls(files);

    EXPECT_THAT(refusals_.Pop(), HasSubstr(logged));
    EXPECT_THAT(ReadUpTo(client, 1), HasSubstr(alert));
  }
}

TEST_F(ListenerTest, AClientCertificateCannotPassForANode) {
  Listen(TlsMode::kRequire, PeerCertificate::kNode);

  const Connection client = DialWithTls(ca_.Issue("app", {}));
  EXPECT_THAT(refusals_.Pop(), HasSubstr("certificate purpose"));
  const Connection node = DialWithTls(ca_.Issue("db2", {"db2"}));
  EXPECT_EQ(accepted_.Pop().addresses().remote, node.addresses().local);
}

TEST_F(ListenerTest, ADialerChecksTheHostAndTheCa) {
  Listen(TlsMode::kRequire, PeerCertificate::kNone);
  const TestAuthority other;
  const std::tuple<std::string, std::string, std::string> cases[] = {
      {ca_.ca_file(), "db2.test", "hostname mismatch"},
      {ca_.ca_file(), "127.0.0.2", "IP address mismatch"},
      {other.ca_file(), "localhost", "unable to get local issuer"}};
  for (const auto& [ca_file, host, reason] : cases) {
    Connection client = Dial();
    client.ConnectTls(*TlsContext::ForClient({.ca_cert_file = ca_file}).value(), host);

    EXPECT_THAT(Shake(client).error().message(), HasSubstr(reason));
  }
}

TEST_F(ListenerTest, TellsPlainTextThatTlsIsRequired) {
  Listen(TlsMode::kRequire, PeerCertificate::kNone);
  Connection client = Dial();

  client.Write("PING\r\n");

  EXPECT_EQ(ReadUpTo(client, 100), "use TLS");
  EXPECT_THAT(refusals_.Pop(), HasSubstr("plain text"));
}

TEST_F(ListenerTest, TakesBothKindsWhileTlsIsOptionalEvenFromASilentClient) {
  options_.handshake_timeout = std::chrono::seconds(2);
  Listen(TlsMode::kPrefer, PeerCertificate::kNone);

  Connection plain = Dial();
  plain.Write("PING");
  Connection server = accepted_.Pop();
  EXPECT_EQ(ReadUpTo(server, 4), "PING");
  const Connection encrypted = DialWithTls({});
  EXPECT_TRUE(accepted_.Pop().IsTls());
  const Connection silent = Dial();
  EXPECT_FALSE(accepted_.Pop().IsTls());
}

TEST_F(ListenerTest, ClosesAStalledHandshake) {
  options_.handshake_timeout = std::chrono::milliseconds(50);
  Listen(TlsMode::kRequire, PeerCertificate::kNone);
  for (const char* begun : {"", "\x16\x03"}) {
    Connection client = Dial();
    client.Write(begun);

    EXPECT_THAT(refusals_.Pop(), HasSubstr("in time"));
    EXPECT_EQ(ReadUpTo(client, 1), "");
  }
}

TEST_F(ListenerTest, StalledHandshakesGiveWayToANewOne) {
  options_.handshake_timeout = std::chrono::hours(1);
  options_.handshakes_max = 2;
  Listen(TlsMode::kRequire, PeerCertificate::kNone);
  const Connection stalled[] = {Dial(), Dial()};

  const Connection client = DialWithTls({});

  EXPECT_EQ(accepted_.Pop().addresses().remote, client.addresses().local);
  EXPECT_THAT(refusals_.Pop(), HasSubstr("too many"));
}

TEST_F(ListenerTest, ARelayKeepsTheBytesAndTheRemoteAddress) {
  Listen(TlsMode::kRequire, PeerCertificate::kNone);
  TlsRelay relay;
  Connection client = DialWithTls({});
  Connection library(relay.Unwrap(accepted_.Pop()).value());

  sockaddr_un peer{};
  socklen_t size = sizeof peer;
  ::getpeername(library.descriptor(), reinterpret_cast<sockaddr*>(&peer), &size);
  EXPECT_EQ(TlsRelay::RemoteOf(&peer.sun_path[1]), client.addresses().local);
  ExpectLargeTransfers(client, library);
  library.Write("last words");
  library.Close();
  EXPECT_EQ(ReadUpTo(client, 100), "last words");
}

TEST_F(ListenerTest, AUnixSocketReplacesOnlyAStaleSocket) {
  options_.address = ca_.ca_file();
  options_.unix_mode = 0770;
  EXPECT_EQ(Listener::Open(options_).error().code(), ErrorCode::kIo);
  EXPECT_TRUE(std::filesystem::is_regular_file(options_.address));

  options_.address += ".sock";
  ASSERT_EQ(::mknod(options_.address.c_str(), S_IFSOCK | 0600, 0), 0);
  listener_ = Listener::Open(options_).value();
  EXPECT_EQ(std::filesystem::status(options_.address).permissions(), std::filesystem::perms{0770});
  EXPECT_EQ(Listener::Open(options_).error().code(), ErrorCode::kIo);
  EXPECT_TRUE(std::filesystem::is_socket(options_.address));

  listener_.reset();
  EXPECT_FALSE(std::filesystem::exists(options_.address));
}

}  // namespace
}  // namespace seshat
