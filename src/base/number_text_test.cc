#include "seshat/base/number_text.h"

#include <gtest/gtest.h>

#include <cmath>

namespace seshat {
namespace {

using std::string_literals::operator""s;

std::string Rewritten(std::string_view text) {
  const std::optional<long double> value = ParseLongDouble(text);
  return value ? FormatLongDouble(*value) : "not a number";
}

// What Redis 7.0.15 makes of INCRBYFLOAT with an empty key and this amount.
TEST(NumberTextTest, NumbersAreWrittenAsRedisWritesThem) {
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

TEST(NumberTextTest, InfinitiesAreNumbersAndNaNIsNone) {
  EXPECT_TRUE(std::isinf(*ParseLongDouble("inf")));
  EXPECT_TRUE(std::isinf(*ParseLongDouble("-Infinity")));
  EXPECT_FALSE(ParseLongDouble("nan").has_value());
}

TEST(NumberTextTest, OtherTextIsNoNumber) {
  for (const std::string& text : {""s, " 1"s, "1 "s, "1x"s, "x"s, "1\0"s, "--1"s, "1e"s, "1e4933"s,
                                  "1e-5000"s, std::string(5120, '1')}) {
    EXPECT_FALSE(ParseLongDouble(text).has_value()) << text;
  }
  EXPECT_TRUE(ParseLongDouble("1e-4940").has_value());  // not exact, but not zero
}

TEST(NumberTextTest, ADoubleHasTheFewestDigitsThatGiveItBack) {
  for (const char* text : {"0", "-0", "0.1", "-3.1", "0.30000000000000004", "0.000001", "1e-7",
                           "1.234e-4", "1000000000000000000", "1e+19", "5e-324", "inf", "-inf"}) {
    EXPECT_EQ(FormatDouble(ParseDouble(text).value()), text);
  }
}

}  // namespace
}  // namespace seshat
