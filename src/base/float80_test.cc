#include "seshat/base/float80.h"

#include <gtest/gtest.h>

#include <cmath>

namespace seshat {
namespace {

using std::string_literals::operator""s;

std::string Rewritten(std::string_view text) {
  const std::optional<Float80> value = Float80::Parse(text);
  return value ? value->ToText() : "not a number";
}

// What Redis 7.0.15 makes of INCRBYFLOAT with an empty key and this amount.
TEST(Float80Test, NumbersAreWrittenAsRedisWritesThem) {
  EXPECT_EQ(Rewritten("0"), "0");
  EXPECT_EQ(Rewritten("-0"), "0");
  EXPECT_EQ(Rewritten("+1.50"), "1.5");
  EXPECT_EQ(Rewritten("100"), "100");
  EXPECT_EQ(Rewritten(".5"), "0.5");
  EXPECT_EQ(Rewritten("5."), "5");
  EXPECT_EQ(Rewritten("3.0e3"), "3000");
  EXPECT_EQ(Rewritten("0x1p-2"), "0.25");
  EXPECT_EQ(Rewritten("10.1"), "10.1");
  EXPECT_EQ(Rewritten("1e-17"), "0.00000000000000001");
  EXPECT_EQ(Rewritten("1e-18"), "0");
  EXPECT_EQ(Rewritten("-1e-18"), "0");
  EXPECT_EQ(Rewritten("12345678901234567890.5"), "12345678901234567890");
  EXPECT_EQ(Rewritten("1e4932").size(), 4933U);
}

TEST(Float80Test, InfinitiesAreNumbersAndNaNIsNone) {
  EXPECT_FALSE(Float80::Parse("inf").value().IsFinite());
  EXPECT_FALSE(Float80::Parse("-Infinity").value().IsFinite());
  EXPECT_FALSE(Float80::Parse("nan").has_value());
}

TEST(Float80Test, OtherTextIsNoNumber) {
  for (const std::string& text : {""s, " 1"s, "1 "s, "1x"s, "x"s, "1\0"s, "--1"s, "1e"s, "1e4933"s,
                                  "1e-5000"s, std::string(5120, '1')}) {
    EXPECT_FALSE(Float80::Parse(text).has_value()) << text;
  }
  EXPECT_TRUE(Float80::Parse("1e-4940").has_value());  // not exact, but not zero
}

}  // namespace
}  // namespace seshat
