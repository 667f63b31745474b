#include "seshat/base/setting_text.h"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <utility>

namespace seshat {
namespace {

TEST(SettingTextTest, SizesHaveTheUnitsOfRedisAndOfKubernetes) {
  const std::pair<const char*, std::uint64_t> cases[] = {{"0", 0},
                                                         {"12B", 12},
                                                         {"2k", 2000},
                                                         {"2Kb", 2048},
                                                         {"512MB", 512 << 20},
                                                         {"1gb", 1 << 30},
                                                         {"1G", 1000000000},
                                                         {"1GiB", 1 << 30},
                                                         {" 8 MiB\r", 8 << 20},
                                                         {"1Gi", 1 << 30},
                                                         {"1.5gb", 1536 << 20},
                                                         {"0.1kb", 102},
                                                         {"1tb", 1ULL << 40},
                                                         {"18446744073709551615", UINT64_MAX}};
  for (const auto& [text, bytes] : cases) EXPECT_EQ(ParseByteSize(text), bytes) << text;
}

TEST(SettingTextTest, AnUnclearOrHugeSizeIsRefused) {
  for (const char* text :
       {"", "mb", "-1", "+1", "1.000", "1,5gb", "1.gb", "1 000", "1gb1mb", "1e3", "1xb",
        "18446744073709551616", "16777216tb", "340282366920938463463374607431768211457"}) {
    EXPECT_FALSE(ParseByteSize(text).has_value()) << text;
  }
}

TEST(SettingTextTest, ADurationIsCountedInTheUnitOfItsSetting) {
  const std::pair<const char*, std::uint64_t> cases[] = {
      {"250", 250},    {"100ms", 100}, {"5S", 5000},     {"0.5 s", 500},    {"2m", 120000},
      {"1h", 3600000}, {"3000us", 3},  {"1m30s", 90000}, {"1m 30s", 90000}, {"1d", 86400000}};
  for (const auto& [text, ms] : cases) {
    EXPECT_EQ(ParseDurationIn(std::chrono::milliseconds(1), text), ms) << text;
  }
  EXPECT_EQ(ParseDurationIn(std::chrono::seconds(1), "250"), 250u);
  EXPECT_EQ(ParseDurationIn(std::chrono::seconds(1), "2000ms"), 2u);
}

TEST(SettingTextTest, ADurationIsNeverRounded) {
  for (const char* text : {"1500ms", "0.5s", "1.5", "1.0000001s", "", "s", "-1s", "1m30", "1s1m",
                           "1 2", "1mb", "999999999999999999999d"}) {
    EXPECT_FALSE(ParseDurationIn(std::chrono::seconds(1), text).has_value()) << text;
  }
}

TEST(SettingTextTest, ACapitalMIsNotTakenForMinutes) {
  for (const char* text : {"6M", "6 M", "1M30s"}) {
    EXPECT_FALSE(ParseDurationIn(std::chrono::seconds(1), text).has_value()) << text;
  }
  EXPECT_EQ(ParseDurationIn(std::chrono::seconds(1), "1MIN 2000MS"), 62U);
}

TEST(SettingTextTest, ASwitchHasSeveralSpellings) {
  for (const char* text : {"yes", "ON", "True", "1", " yes\r"}) EXPECT_EQ(ParseYesNo(text), true);
  for (const char* text : {"No", "off", "FALSE", "0"}) EXPECT_EQ(ParseYesNo(text), false);
  for (const char* text : {"", "2", "maybe"}) EXPECT_FALSE(ParseYesNo(text).has_value());
}

}  // namespace
}  // namespace seshat
