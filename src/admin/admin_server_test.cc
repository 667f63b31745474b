// The admin endpoint over real HTTP, by libcurl and by raw sockets for what a client must
// not send.
#include "seshat/admin/admin_server.h"

#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <future>
#include <list>

#include "seshat/net/http_client.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {
namespace {

using ::testing::AllOf;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;

class FakeHealth final : public HealthSource {
 public:
  HealthAnswer GetLiveness() const override { return live; }
  HealthAnswer GetReadiness() const override { return ready; }
  HealthAnswer GetHealth() const override { return health; }
  v1::StatusReport GetStatus() const override { return {}; }

  HealthAnswer live;
  HealthAnswer ready;
  HealthAnswer health;
};

class RawConnection {
 public:
  RawConnection(std::uint16_t port, const std::string& bytes) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(descriptor_, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    EXPECT_EQ(::send(descriptor_, bytes.data(), bytes.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(bytes.size()));
  }
  ~RawConnection() { ::close(descriptor_); }
  RawConnection(const RawConnection&) = delete;
  RawConnection& operator=(const RawConnection&) = delete;

  void EndSending() const { ::shutdown(descriptor_, SHUT_WR); }
  std::string ReadUntilClosed() const {
    std::string received;
    char buffer[4096];
    ssize_t count = 0;
    while ((count = ::recv(descriptor_, buffer, sizeof buffer, 0)) > 0) {
      received.append(buffer, static_cast<std::size_t>(count));
    }
    return received;
  }

 private:
  const int descriptor_ = ::socket(AF_INET, SOCK_STREAM, 0);
};

class AdminServerTest : public ::testing::Test {
 protected:
  void SetUp() override { Restart({.address = "127.0.0.1:0"}); }

  void Restart(const AdminServerOptions& options) {
    auto server = AdminServer::Start(options);
    ASSERT_TRUE(server.has_value()) << server.error().message();
    server_ = std::move(*server);
    server_->Serve(Handlers());
  }

  AdminHandlers Handlers() {
    return {.health = health_, .render_metrics = [] { return std::string("a_metric 1\n"); }};
  }
  std::string Address() const { return "127.0.0.1:" + std::to_string(server_->port()); }

  HttpCallReply Get(const std::string& path) {
    Result<HttpCallReply> response = HttpClient().Send(
        {.method = "GET", .url = "http://" + Address() + path, .is_direct = true});
    if (!response) {
      ADD_FAILURE() << response.error().message();
      return {};
    }
    return *response;
  }

  // Sends `bytes` as they are and returns everything that comes back.
  std::string SendRaw(const std::string& bytes) {
    const RawConnection connection(server_->port(), bytes);
    connection.EndSending();
    return connection.ReadUntilClosed();
  }

  FakeHealth health_;
  std::unique_ptr<AdminServer> server_;
};

TEST_F(AdminServerTest, GoodHealthIs200WithoutReasons) {
  const HttpCallReply response = Get("/health");

  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.body, "{\"status\":\"healthy\",\"reasons\":[]}\n");
}

TEST_F(AdminServerTest, BadReadinessIs503AndSaysWhyNot) {
  health_.ready.reasons = {"group data has no leader"};

  const HttpCallReply response = Get("/ready");

  EXPECT_EQ(response.status, 503);
  EXPECT_EQ(response.body,
            "{\"status\":\"not ready\",\"reasons\":[\"group data has no leader\"]}\n");
}

TEST_F(AdminServerTest, LivenessIsItsOwnQuestion) {
  health_.ready.reasons = {"behind"};

  EXPECT_EQ(Get("/live").status, 200);
}

TEST_F(AdminServerTest, MetricsAreServedAsText) {
  const HttpCallReply response = Get("/metrics");

  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.body, "a_metric 1\n");
}

TEST_F(AdminServerTest, UnknownPathIs404AndNamesTheKnownOnes) {
  const HttpCallReply response = Get("/nothing");

  EXPECT_EQ(response.status, 404);
  EXPECT_THAT(response.body, HasSubstr("/metrics"));
}

TEST_F(AdminServerTest, OtherMethodsAre405AndNameThoseThatAreAllowed) {
  EXPECT_THAT(SendRaw("POST /health HTTP/1.1\r\nHost: x\r\n\r\n"),
              AllOf(HasSubstr(" 405 "), HasSubstr("Allow: GET, HEAD\r\n"),
                    HasSubstr("{\"error\":\"allowed: GET, HEAD\"}")));
}

TEST_F(AdminServerTest, ABodyIsRefused) {
  EXPECT_THAT(SendRaw("GET /health HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc"),
              HasSubstr(" 413 "));
}

TEST_F(AdminServerTest, HeadSendsNoBody) {
  const std::string response = SendRaw("HEAD /health HTTP/1.1\r\nHost: x\r\n\r\n");

  EXPECT_THAT(response, HasSubstr(" 200 "));
  EXPECT_TRUE(response.ends_with("\r\n\r\n")) << response;
}

TEST_F(AdminServerTest, GarbageGetsA4xxAndTheServerGoesOn) {
  EXPECT_THAT(SendRaw("\x01\x02\x03 nonsense\r\n\r\n"), HasSubstr(" 400 Bad Request"));

  EXPECT_EQ(Get("/live").status, 200);
}

TEST_F(AdminServerTest, ARequestOverTheLimitGetsA4xxAndTheServerGoesOn) {
  const std::string line = "GET /health HTTP/1.1\r\nX: " + std::string(64 * 1024, 'a');

  const std::string response = SendRaw(line + "\r\n\r\n");

  EXPECT_TRUE(response.starts_with("HTTP/1.1 431 ")) << response.substr(0, 100);
  EXPECT_EQ(Get("/live").status, 200);
}

TEST_F(AdminServerTest, APortInUseIsAnErrorThatNamesIt) {
  const auto second = AdminServer::Start({.address = Address()});

  ASSERT_FALSE(second.has_value());
  EXPECT_EQ(second.error().code(), ErrorCode::kIo);
  EXPECT_THAT(second.error().message(), HasSubstr(Address()));
  EXPECT_THAT(second.error().message(), HasSubstr("in use"));
}

TEST_F(AdminServerTest, AnswersSeveralRequestsOfAConnectionInOrder) {
  const std::string responses = SendRaw(
      "GET /metrics HTTP/1.1\r\n\r\nHEAD /live HTTP/1.1\r\n\r\nGET /ready HTTP/1.1\r\n\r\n");

  EXPECT_THAT(responses, ContainsRegex("a_metric 1\nHTTP.*\r\n\r\nHTTP.*\"ready\""));
}

TEST_F(AdminServerTest, AtTheLimitAProbeReplacesTheOldestWaitingConnection) {
  Restart(
      {.address = "127.0.0.1:0", .connections_max = 8, .request_timeout = std::chrono::hours(1)});
  std::list<RawConnection> waiting;
  for (int i = 0; i < 20; ++i) waiting.emplace_back(server_->port(), i % 2 == 0 ? "" : "GET /li");

  EXPECT_EQ(Get("/live").status, 200);
  EXPECT_EQ(waiting.front().ReadUntilClosed(), "");
}

TEST_F(AdminServerTest, ClosesConnectionsThatStallOrStayIdle) {
  Restart({.address = "127.0.0.1:0",
           .request_timeout = std::chrono::milliseconds(500),
           .idle_timeout = std::chrono::milliseconds(10)});
  const RawConnection silent(server_->port(), "");
  const RawConnection stalled(server_->port(), "GET /live HT");
  const RawConnection idle(server_->port(), "GET /live HTTP/1.1\r\n\r\n");

  EXPECT_EQ(silent.ReadUntilClosed(), "");
  EXPECT_EQ(stalled.ReadUntilClosed(), "");
  EXPECT_THAT(idle.ReadUntilClosed(), HasSubstr("Connection: keep-alive"));
}

TEST_F(AdminServerTest, ProbesDoNotWaitForBlockedRequestsWhoseQueueIsBounded) {
  std::promise<void> release;
  server_ = *AdminServer::Start({.address = "127.0.0.1:0"});
  server_->Serve({.health = health_, .render_metrics = [released = release.get_future().share()] {
                    released.wait();
                    return std::string("late");
                  }});
  std::list<RawConnection> blocked;
  for (int i = 0; i < 100; ++i)
    blocked.emplace_back(server_->port(), "GET /metrics HTTP/1.0\r\n\r\n");

  EXPECT_THAT(blocked.back().ReadUntilClosed(), HasSubstr(" 503 "));
  EXPECT_EQ(Get("/live").status, 200);
  release.set_value();
  EXPECT_THAT(blocked.front().ReadUntilClosed(), HasSubstr("late"));
}

TEST_F(AdminServerTest, WhileTheNodeStartsItIsLiveAndNothingElse) {
  server_ = *AdminServer::Start({.address = "127.0.0.1:0"});

  EXPECT_EQ(Get("/live").status, 200);
  for (const char* path : {"/ready", "/health", "/metrics", "/status"}) {
    const HttpCallReply response = Get(path);
    EXPECT_EQ(response.status, 503) << path;
    EXPECT_THAT(response.body, HasSubstr("starting")) << path;
  }
}

TEST_F(AdminServerTest, ServesTheConsoleWithAStrictPolicy) {
  EXPECT_THAT(SendRaw("GET / HTTP/1.1\r\n\r\n"),
              AllOf(HasSubstr("Content-Type: text/html; charset=utf-8\r\n"),
                    HasSubstr("default-src 'none'"), HasSubstr("frame-ancestors 'none'"),
                    HasSubstr("nosniff"), HasSubstr("<!doctype html>")));
}

}  // namespace
}  // namespace seshat
