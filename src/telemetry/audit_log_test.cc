#include "seshat/telemetry/audit_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

class AuditLogTest : public testing::Test, private Clock {
 protected:
  AuditLogTest() {
    SetLogLevel(LogLevel::kError);
    SetLogListener([this](const LogEvent& event) {
      const std::string line = ToTextLine(event);
      lines_.push_back(line.substr(0, line.rfind(" (")));
      counted_ += event.fields.back().number;
    });
  }
  ~AuditLogTest() override {
    SetLogListener({});
    SetLogLevel(LogLevel::kInfo);
  }

  MonotonicTime Now() const override { return {}; }
  UnixMillis WallNow() const override { return {1000}; }

  void Record(const std::string& action, AuditOutcome outcome, const std::string& address = "h:1") {
    log_.Record(
        {.user = "bob", .address = address, .via = "resp", .action = action, .outcome = outcome});
  }

  Timeline timeline_{*this};
  AuditLog log_{timeline_};
  std::vector<std::string> lines_;
  std::uint64_t counted_ = 0;
};

TEST_F(AuditLogTest, WritesEverySuccessAndUnknownOutcomeAtAnyLevel) {
  for (int i = 0; i < 20; ++i) {
    Record("flushall", AuditOutcome::kOk);
    Record("flushall", AuditOutcome::kUnknown);
  }

  ASSERT_EQ(lines_.size(), 40u);
  EXPECT_EQ(lines_[0],
            "[audit] flushall user=bob address=h:1 via=resp object= outcome=ok reason= count=1");
  EXPECT_EQ(timeline_.Recent().front().text, "flushall ok, user bob from h:1");
}

TEST_F(AuditLogTest, CountsTheFailuresOfAHostOverAllItsPorts) {
  for (int port = 0; port < 100; ++port) {
    Record("auth", AuditOutcome::kDenied, "[::1]:" + std::to_string(port));
  }
  EXPECT_EQ(lines_.size(), AuditLog::kFailuresOfSourceMax);

  log_.Flush();
  log_.Flush();

  EXPECT_EQ(lines_.back(),
            "[audit] auth user=bob address=[::1] via=resp object= outcome=denied reason= count=95");
  Record("auth", AuditOutcome::kDenied, "[::1]:1");
  EXPECT_EQ(counted_, 101u);
}

TEST_F(AuditLogTest, CountsTheScriptsWhoseCallsAreUnknown) {
  for (int i = 0; i < 100; ++i) log_.Record({.via = "script", .outcome = AuditOutcome::kUnknown});

  log_.Flush();

  EXPECT_EQ(lines_.size(), AuditLog::kFailuresOfSourceMax + 1);
  EXPECT_EQ(counted_, 100u);
}

TEST_F(AuditLogTest, AFloodFromManyHostsIsCountedAndHidesNoOtherAction) {
  for (int host = 0; host < 5000; ++host) {
    Record("auth", AuditOutcome::kDenied, std::to_string(host) + ":1");
  }
  Record("flushall", AuditOutcome::kDenied);
  EXPECT_THAT(lines_.back(), testing::StartsWith("[audit] flushall user=bob address=h:1 "));

  log_.Flush();

  EXPECT_THAT(lines_.back(), testing::HasSubstr("user=bob address=(more than one) "));
  EXPECT_LT(lines_.size(), 2 * AuditLog::kSourcesMax);
  EXPECT_EQ(counted_, 5001u);
}

TEST_F(AuditLogTest, EscapesAndTruncatesTheTextOfUsers) {
  log_.Record({.user = "a\n\x9b\\ outcome=denied", .object = std::string(100'000, 'x')});

  EXPECT_THAT(lines_.back(), testing::HasSubstr(R"(user=a\x0a\x9b\x5c outcome\x3ddenied )"));
  EXPECT_LT(lines_.back().size(), 2000u);
  EXPECT_EQ(timeline_.Recent().back().text.size(), Timeline::kTextBytesMax);
}

TEST_F(AuditLogTest, FailuresDisplaceOnlyFailuresFromTheTimeline) {
  timeline_.Add(TimelineKind::kElection, "elected");
  timeline_.Add(TimelineKind::kAudit, "flushed");
  for (int i = 0; i < 1000; ++i) timeline_.Add(TimelineKind::kAudit, std::to_string(i), true);

  const std::vector<TimelineEvent> events = timeline_.Recent();

  ASSERT_EQ(events.size(), 2 + Timeline::kRingEventsMax);
  EXPECT_EQ(events[0].text, "elected");
  EXPECT_EQ(events[1].text, "flushed");
  EXPECT_EQ(events.back().text, "999");
}

}  // namespace
}  // namespace seshat
