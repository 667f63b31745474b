#include "console_access.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

namespace seshat {
namespace {

Result<ConsoleCaller> CallerWith(HttpHeaders headers, bool is_loopback = true) {
  headers.emplace_back("X-Seshat", "1");
  return IdentifyCaller({.headers = std::move(headers), .is_loopback = is_loopback});
}

TEST(ConsoleAccessTest, ALocalCallerUsesALoopbackName) {
  for (const char* host : {"localhost", "LocalHost:9090", "127.0.0.2:1", "[::1]", "[::1]:9090"}) {
    EXPECT_TRUE(CallerWith({{"Host", host}})->is_local) << host;
    EXPECT_FALSE(CallerWith({{"Host", host}}, /*is_loopback=*/false)->is_local) << host;
  }
  for (const char* host : {"", "a.example", "127.0.0.1.example:9090", "localhost.example"}) {
    EXPECT_FALSE(CallerWith({{"Host", host}})->is_local) << host;
  }
}

TEST(ConsoleAccessTest, ACallerBehindAProxyIsNotLocal) {
  EXPECT_FALSE(CallerWith({{"Host", "localhost"}, {"x-forwarded-for", "192.0.2.1"}})->is_local);
}

TEST(ConsoleAccessTest, RefusesWhatAnotherSiteCouldSend) {
  EXPECT_FALSE(IdentifyCaller({.headers = {{"Host", "localhost"}}, .is_loopback = true}));
  EXPECT_FALSE(CallerWith({{"Sec-Fetch-Site", "same-site"}}));
  EXPECT_TRUE(CallerWith({{"Sec-Fetch-Site", "same-origin"}}));
}

TEST(ConsoleAccessTest, DecodesALoginWithColons) {
  // "a%3Ab:" and the password
  for (const auto& [text, password] :
       {std::pair("YSUzQWI6", ""), {"YSUzQWI6Og==", ":"}, {"YSUzQWI6OiU=", ":%"}}) {
    const Result<ConsoleCaller> caller =
        CallerWith({{"Authorization", std::string("basic ") + text}});

    EXPECT_EQ(caller->login->user, "a:b");
    EXPECT_EQ(caller->login->password, password);
  }
}

TEST(ConsoleAccessTest, AMalformedLoginIsNotAnonymous) {
  for (const char* header : {"", "Basic", "Basic =", "Basic ====", "Basic YQ==", "Bearer YTpi"}) {
    EXPECT_FALSE(CallerWith({{"Authorization", header}})) << header;
  }
}

}  // namespace
}  // namespace seshat
