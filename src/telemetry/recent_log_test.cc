#include "recent_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>

namespace seshat {
namespace {

TEST(RecentLogTest, KeepsOnlyLiteralsNumbersAndMarkedText) {
  const std::string key = "private-key";
  const std::string address = "host:1";
  char buffer[] = "private-buffer";

  Log(LogLevel::kError, "node", "a literal",
      {{"why", key}, {"rows", std::uint64_t{7}}, {"at", LogText::Shareable(address)}});
  Log(LogLevel::kError, "node", "row " + key + " is damaged");
  Log(LogLevel::kError, "node", key.c_str(), {{"why", key.c_str()}});
  Log(LogLevel::kError, "node", buffer);
  Log(LogLevel::kError, "node", LogText::ShareableUpToCause("cannot move: " + key + ": damaged"));
  Log(LogLevel::kError, "client", "private-script");
  for (int i = 0; i < 10; ++i) Log(LogLevel::kError, "node", key, {{"why", key}});
  FlushLog();

  const std::string text = ShareableLog();
  EXPECT_THAT(text, testing::HasSubstr(
                        R"-("a literal","fields":{"why":"(omitted)","rows":7,"at":"host:1"})-"));
  EXPECT_THAT(text, testing::HasSubstr("\"cannot move: (omitted)\""));
  EXPECT_THAT(text, testing::HasSubstr("\"(omitted)\",\"repeated_times\":"));
  EXPECT_THAT(text, testing::Not(testing::HasSubstr("private")));
}

TEST(RecentLogTest, DropsTheOldestLinesAndShortensLongOnes) {
  RecentLog log;
  const std::string message(RecentLog::kBytesMax, 'm');

  for (unsigned line = 1; line <= 1000; ++line) {
    log.Add({.line = line, .message = message, .shareable_bytes = message.size()});
  }

  const std::string text = log.Text();
  EXPECT_LE(text.size(), RecentLog::kBytesMax);
  EXPECT_FALSE(text.contains("\"line\":1,"));
  ASSERT_TRUE(text.contains("\"line\":1000,"));
  EXPECT_LT(text.find("\"line\":700,"), text.find("\"line\":1000,"));
}

}  // namespace
}  // namespace seshat
