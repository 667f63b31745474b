#include "seshat/telemetry/log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "repeat_limiter.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// 2026-01-31 23:59:59.007 UTC
constexpr UnixMillis kTime{1769903999007};

TEST(LogLineTest, JsonLineHasEveryMemberInAFixedOrder) {
  const LogField fields[] = {{"index", std::uint64_t{1}}, {"up", true}, {"why", "x"}};
  const LogEvent event{.time = kTime,
                       .level = LogLevel::kWarn,
                       .target = "raft",
                       .thread = "raft-0",
                       .file = "node.cc",
                       .line = 7,
                       .node = NodeId(3),
                       .scope = {.group = kSystemGroup,
                                 .term = Term(5),
                                 .trace = *ParseTraceParent(
                                     "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")},
                       .message = "leader",
                       .fields = fields};

  EXPECT_EQ(ToJsonLine(event),
            R"({"time":"2026-01-31T23:59:59.007Z","level":"warn","target":"raft",)"
            R"("thread":"raft-0","file":"node.cc","line":7,"node":3,"group":0,"term":5,)"
            R"("trace_id":"0af7651916cd43dd8448eb211c80319c","message":"leader",)"
            R"("fields":{"index":1,"up":true,"why":"x"}})");
}

TEST(LogLineTest, JsonLineLeavesOutWhatDoesNotApply) {
  EXPECT_EQ(ToJsonLine({.time = kTime, .target = "node", .thread = "t", .file = "f", .line = 1}),
            R"({"time":"2026-01-31T23:59:59.007Z","level":"info","target":"node","thread":"t",)"
            R"("file":"f","line":1,"message":"","fields":{}})");
}

TEST(LogLineTest, JsonLineEscapesWhatAPeerOrAPathMayBring) {
  const std::string line = ToJsonLine({.time = kTime, .message = "a\"b\\c\nd\x01\xff"});

  EXPECT_NE(line.find(R"("message":"a\"b\\c\nd\u0001\u00ff")"), std::string::npos) << line;
}

TEST(LogLineTest, JsonLineKeepsUtf8AndEscapesEverythingElse) {
  const std::pair<std::string, std::string> cases[] = {
      {"/donn\u00e9es/\u6570\u636e/\U0001f600", "/donn\u00e9es/\u6570\u636e/\U0001f600"},
      {"\x7f\xc2\x9b\xe2\x80\xa8", "\\u007f\\u009b\\u2028"},
      {"\xc0\xaf", "\\u00c0\\u00af"},                        // overlong
      {"\xed\xa0\x80", "\\u00ed\\u00a0\\u0080"},             // a surrogate
      {"\xf4\x90\x80\x80", "\\u00f4\\u0090\\u0080\\u0080"},  // above U+10FFFF
      {"\xe6\"\xe6\x95", "\\u00e6\\\"\\u00e6\\u0095"}};      // cut short
  for (const auto& [message, written] : cases) {
    EXPECT_THAT(ToJsonLine({.time = kTime, .message = message}),
                testing::HasSubstr("\"message\":\"" + written + "\","));
  }
}

TEST(LogLineTest, TextLineKeepsToOneLineAndOffTheTerminalsControls) {
  const LogField fields[] = {{"n", std::uint64_t{5}}};
  const std::string line = ToTextLine({.time = kTime,
                                       .target = "node",
                                       .file = "node.cc",
                                       .line = 3,
                                       .scope = {.group = GroupId(1), .term = Term(2)},
                                       .message = "a\nb\x1b[2J",
                                       .fields = fields});

  EXPECT_EQ(line, "[node] a?b?[2J group=1 term=2 n=5 (node.cc:3)");
}

constexpr MonotonicTime kStart{std::chrono::hours(1)};

class RepeatLimiterTest : public testing::Test {
 protected:
  RepeatLimiterTest() { limiter_.TakeHeldBack(kStart); }

  // How many of `count` events are written.
  std::size_t Written(std::size_t count, const LogEvent& event) {
    std::size_t written = 0;
    for (std::size_t i = 0; i < count; ++i) written += limiter_.Admit(event) ? 1 : 0;
    return written;
  }
  // The lines of the reports that are due.
  std::vector<std::string> Reports(Duration since_start) {
    std::vector<std::string> lines;
    for (const HeldBackEvent& held_back : limiter_.TakeHeldBack(kStart + since_start)) {
      lines.push_back(ToTextLine(held_back.event));
    }
    return lines;
  }

  RepeatLimiter limiter_;
};

TEST_F(RepeatLimiterTest, WritesAFewEqualEventsAndThenOnceAMinuteHowManyThereWere) {
  {
    const std::string why = "no answer";  // gone when the report comes
    const LogField fields[] = {{"peer", std::uint64_t{2}}, {"why", why}};
    const LogEvent event{
        .target = "node", .file = "a.cc", .line = 1, .message = "lost", .fields = fields};
    EXPECT_EQ(Written(100, event), RepeatLimiter::kEqualMax);
    EXPECT_THAT(Reports(std::chrono::seconds(59)), IsEmpty());
    EXPECT_THAT(Reports(std::chrono::seconds(60)),
                ElementsAre("[node] lost peer=2 why=no answer repeated_times=97 (a.cc:1)"));

    EXPECT_EQ(Written(50, event), 0u) << "it goes on as before";
  }
  EXPECT_THAT(Reports(std::chrono::seconds(120)),
              ElementsAre("[node] lost peer=2 why=no answer repeated_times=50 (a.cc:1)"));
  EXPECT_THAT(Reports(std::chrono::seconds(180)), IsEmpty());
  const LogField fields[] = {{"peer", std::uint64_t{2}}, {"why", "no answer"}};
  EXPECT_EQ(Written(9, {.file = "a.cc", .line = 1, .message = "lost", .fields = fields}),
            RepeatLimiter::kEqualMax)
      << "after a quiet minute it is news again";
}

TEST_F(RepeatLimiterTest, TellsEventsApartByPlaceMessageGroupAndFields) {
  const LogField one[] = {{"peer", std::uint64_t{1}}};
  const LogField two[] = {{"peer", std::uint64_t{2}}};
  const LogEvent events[] = {
      {.file = "a.cc", .line = 1, .message = "m"},
      {.file = "b.cc", .line = 1, .message = "m"},
      {.file = "a.cc", .line = 2, .message = "m"},
      {.file = "a.cc", .line = 1, .message = "n"},
      {.file = "a.cc", .line = 1, .scope = {.group = GroupId(1)}, .message = "m"},
      {.file = "a.cc", .line = 1, .message = "m", .fields = one},
      {.file = "a.cc", .line = 1, .message = "m", .fields = two},
  };

  for (const LogEvent& event : events) EXPECT_EQ(Written(10, event), RepeatLimiter::kEqualMax);
  EXPECT_EQ(Reports(std::chrono::minutes(1)).size(), std::size(events));
}

TEST_F(RepeatLimiterTest, DifferentEventsOfOneLineOfCodeAreBoundedTogether) {
  std::size_t written = 0;
  for (int i = 0; i < 1000; ++i) {
    const std::string message = std::to_string(i);
    written += Written(1, {.file = "a.cc", .line = 1, .message = message});
  }

  EXPECT_EQ(written, RepeatLimiter::kDifferentMax);
  EXPECT_EQ(Written(1, {.file = "a.cc", .line = 2, .message = "another line"}), 1u);
  EXPECT_THAT(Reports(std::chrono::minutes(1)), ElementsAre("[] 200 repeated_times=800 (a.cc:1)"));
}

class LogTest : public testing::Test {
 protected:
  ~LogTest() override { SetLogListener({}); }
};

TEST_F(LogTest, AListenerGetsWhatIsWrittenButNotWhatItLogsItself) {
  std::vector<std::string> heard;
  SetLogListener([&](const LogEvent& event) {
    heard.emplace_back(event.message);
    Log(LogLevel::kInfo, "test", "of the listener");
  });

  Log(LogLevel::kDebug, "test", "below the level");
  Log(LogLevel::kInfo, "test", "one");
  Log(LogLevel::kWarn, "test", "two", {}, {.group = GroupId(1)});
  SetLogListener({});
  Log(LogLevel::kInfo, "test", "after the listener");

  EXPECT_THAT(heard, ElementsAre("one", "two"));
}

TEST_F(LogTest, TheLevelChangesAtOnce) {
  std::vector<std::string> heard;
  SetLogListener([&](const LogEvent& event) { heard.emplace_back(event.message); });
  const auto log_all = [] {
    for (const LogLevel level : {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn}) {
      Log(level, "test", "level " + std::to_string(static_cast<int>(level)));
    }
  };

  SetLogLevel(LogLevel::kWarn);
  log_all();
  SetLogLevel(LogLevel::kDebug);
  log_all();
  SetLogLevel(LogLevel::kInfo);

  EXPECT_THAT(heard, ElementsAre("level 2", "level 0", "level 1", "level 2"));
}

TEST_F(LogTest, HoldsBackRepeatsButNeverWhatStopsTheNode) {
  std::size_t repeated = 0;
  std::size_t fatal = 0;
  SetLogListener(
      [&](const LogEvent& event) { ++(event.level == LogLevel::kFatal ? fatal : repeated); });

  for (int i = 0; i < 10; ++i) {
    Log(LogLevel::kError, "test", "again and again");
    Log(LogLevel::kFatal, "test", "the end");
  }

  EXPECT_EQ(repeated, RepeatLimiter::kEqualMax);
  EXPECT_EQ(fatal, 10u);
}

}  // namespace
}  // namespace seshat
