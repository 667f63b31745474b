#include "seshat/offline/restore_time.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <string>

namespace seshat {
namespace {

class RestoreTimeTest : public testing::Test {
 protected:
  void SetUp() override { ::setenv("TZ", "Europe/Berlin", 1); }
  void TearDown() override { ::unsetenv("TZ"); }

  // At 2026-12-29 15:00 in Berlin.
  static std::string Read(const std::string& text) {
    const Result<RestoreTime> parsed = ParseRestoreTime(text, UnixMillis{1'798'552'800'000});
    return parsed ? LocalTimeText(parsed->time) : parsed.error().message();
  }
};

TEST_F(RestoreTimeTest, ReadsWhatPeopleAndProgramsWrite) {
  for (const char* const text :
       {"30 minutes ago", "30min ago", "0.5h ago", "29 Minutes and 60 seconds AGO", "14:30",
        " today at 2:30pm ", "2:30:00 pm", "13:30 utc", "13:30 GMT", "8:30 America/New_York",
        "2026-12-29 14:30", "2026-12-29T13:30:00Z", "2026-12-29T19:00+05:30",
        "2026-12-29 14:30:00.000 +01:00", "2026-12-29 05:30:00-08", "@1798551000",
        "1798551000000"}) {
    EXPECT_EQ(Read(text), "2026-12-29 14:30:00.000 +01:00") << text;
  }
  EXPECT_EQ(Read("an hour ago"), "2026-12-29 14:00:00.000 +01:00");
  EXPECT_EQ(Read("yesterday 12am"), "2026-12-28 00:00:00.000 +01:00");
  EXPECT_EQ(Read("2026-07-01"), "2026-07-01 00:00:00.000 +02:00");
  EXPECT_EQ(Read("14:30:05.1239"), "2026-12-29 14:30:05.123 +01:00");
}

TEST_F(RestoreTimeTest, RefusesWhatItWouldHaveToGuess) {
  for (const char* const text : {"",
                                 "ago",
                                 "10 ago",
                                 "1 2 minutes ago",
                                 "-5m ago",
                                 "2 months ago",
                                 "99999 days ago",
                                 "10",
                                 "yesterday",
                                 "01/02/2026",
                                 "2026-02-30 10:00",
                                 "25:00",
                                 "14:30 PST",
                                 "14:30 Mars/Olympus",
                                 "14:30 +02:00 UTC",
                                 "yesterday 2026-12-29 10:00",
                                 "infinite-past",
                                 "1M ago",
                                 "1 M ago",
                                 "14:30 CET",
                                 "29 December 2026 14:30"}) {
    EXPECT_THAT(Read(text), testing::StartsWith("allowed: ")) << text;
  }
}

TEST_F(RestoreTimeTest, TheLocalZoneIsThatOfTheCLibrary) {
  ::setenv("TZ", "JST-9", 1);
  EXPECT_EQ(Read("13:30 UTC"), "2026-12-29 22:30:00.000 +09:00");
  EXPECT_EQ(Read("22:30"), "2026-12-29 22:30:00.000 +09:00");

  ::setenv("TZ", "EST5EDT,M3.2.0,M11.1.0", 1);
  EXPECT_EQ(Read("2026-07-01 8:30"), "2026-07-01 08:30:00.000 -04:00");
  EXPECT_THAT(Read("2026-11-01 01:30"), testing::HasSubstr("clock change"));
}

TEST_F(RestoreTimeTest, AMisspelledLocalZoneIsRefusedWhereItMatters) {
  ::setenv("TZ", "Europe/Berln", 1);

  EXPECT_THAT(Read("14:30"), testing::HasSubstr("names no time zone"));
  EXPECT_EQ(Read("14:30 +01:00"), "2026-12-29 13:30:00.000 UTC");
}

TEST_F(RestoreTimeTest, TodayIsThatOfTheGivenOffset) {
  EXPECT_EQ(Read("03:30 +14:00"), "2026-12-29 14:30:00.000 +01:00");
  EXPECT_EQ(Read("yesterday 03:30+14"), "2026-12-28 14:30:00.000 +01:00");
}

TEST_F(RestoreTimeTest, ATimeDuringAClockChangeNeedsAnOffset) {
  EXPECT_THAT(Read("2026-10-25 02:30"), testing::HasSubstr("clock change"));
  EXPECT_THAT(Read("2026-03-29 02:30"), testing::HasSubstr("clock change"));
  EXPECT_EQ(Read("2026-10-25 02:30 +02:00"), "2026-10-25 02:30:00.000 +02:00");
}

}  // namespace
}  // namespace seshat
