#include "http_message.h"

#include <gtest/gtest.h>

#include <string>

namespace seshat {
namespace {

using ParserState = HttpRequestParser::State;

HttpRequest ParseWhole(std::string bytes) {
  HttpRequestParser parser(8192);
  EXPECT_EQ(parser.Feed(bytes), ParserState::kComplete);
  return parser.Take();
}

TEST(HttpRequestParserTest, ParsesARequestThatArrivesByteByByte) {
  HttpRequestParser parser(8192);
  ParserState state = ParserState::kIncomplete;
  std::string input;

  for (const char byte : std::string("GET /live?a=1 HTTP/1.1\r\nEmpty:\r\nHOST: x y \r\n\r\n")) {
    ASSERT_EQ(state, ParserState::kIncomplete);
    input += byte;
    state = parser.Feed(input);
  }

  ASSERT_EQ(state, ParserState::kComplete);
  const HttpRequest request = parser.Take();
  EXPECT_EQ(request.path, "/live");
  EXPECT_EQ(request.Parameter("a"), "1");
  EXPECT_EQ(request.Header("empty"), "");
  EXPECT_EQ(request.Header("Host"), "x y");
  EXPECT_TRUE(request.keeps_alive);
}

TEST(HttpRequestParserTest, ARequestMayArriveInPiecesOfAnySize) {
  for (const std::string request :
       {"\r\nGET /a HTTP/1.1\r\nHost: x\r\n\r\n",
        "POST /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "POST /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\n"}) {
    for (std::size_t piece = 1; piece <= request.size(); ++piece) {
      HttpRequestParser parser(8192);
      ParserState state = ParserState::kIncomplete;
      std::string input;
      for (std::size_t at = 0; at < request.size(); at += piece) {
        ASSERT_EQ(state, ParserState::kIncomplete) << request << piece;
        input += request.substr(at, piece);
        state = parser.Feed(input);
      }

      ASSERT_EQ(state, ParserState::kComplete) << request << piece;
      EXPECT_EQ(input, "");
      EXPECT_TRUE(parser.Take().keeps_alive);
    }
  }
}

TEST(HttpRequestParserTest, BlankLinesAndTrailersCountAgainstTheLimit) {
  for (std::string input :
       {std::string(100, '\n'),
        "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: " + std::string(100, 'b')}) {
    EXPECT_EQ(HttpRequestParser(100).Feed(input), ParserState::kTooLarge);
  }
}

TEST(HttpRequestParserTest, LeavesTheNextRequestInTheInput) {
  HttpRequestParser parser(8192);
  std::string input = "GET / HTTP/1.1\r\n\r\nGET /next";

  EXPECT_EQ(parser.Feed(input), ParserState::kComplete);
  EXPECT_EQ(input, "GET /next");
}

TEST(HttpRequestParserTest, DecodesAndNormalizesThePath) {
  for (const std::string target :
       {"//metrics", "/a/../metrics", "/../metrics", "/%6detrics", "http://host:1/metrics"}) {
    EXPECT_EQ(ParseWhole("GET " + target + " HTTP/1.1\r\n\r\n").path, "/metrics") << target;
  }
}

TEST(HttpRequestParserTest, DecodesParameters) {
  const HttpRequest request = ParseWhole("GET /?xa=0&&b&a=%5B::1%5d+%zz%4&c= HTTP/1.1\r\n\r\n");

  EXPECT_EQ(request.Parameter("a"), "[::1] %zz%4");
  EXPECT_EQ(request.Parameter("b"), std::nullopt);
  EXPECT_EQ(request.Parameter("c"), "");
}

TEST(HttpRequestParserTest, ABodyEndsTheConnection) {
  for (const std::string rest : {"Content-Length: 3\r\nExpect: 100-continue\r\n\r\n",
                                 "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"}) {
    const HttpRequest request = ParseWhole("POST / HTTP/1.1\r\n" + rest);

    EXPECT_TRUE(request.has_body) << rest;
    EXPECT_FALSE(request.keeps_alive) << rest;
  }
}

TEST(HttpRequestParserTest, AnEmptyBodyIsNoneAndTrailersAreNotHeaders) {
  for (const std::string rest :
       {"Content-Length: 0\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\n"}) {
    const HttpRequest request = ParseWhole("POST / HTTP/1.1\r\n" + rest);

    EXPECT_FALSE(request.has_body) << rest;
    EXPECT_EQ(request.Header("A"), std::nullopt);
  }
}

TEST(HttpRequestParserTest, RefusesATlsHandshakeAtOnce) {
  std::string input = "\x16\x03\x01\x02";

  EXPECT_EQ(HttpRequestParser(8192).Feed(input), ParserState::kMalformed);
}

TEST(HttpRequestParserTest, IgnoresAnOfferToUpgrade) {
  const HttpRequest request =
      ParseWhole("GET /live HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n");

  EXPECT_EQ(request.path, "/live");
}

}  // namespace
}  // namespace seshat
