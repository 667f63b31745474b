#include "seshat/base/float80.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <array>
#include <cerrno>
#include <cmath>
#include <cstdio>
#include <cstdlib>

#include "seshat/base/random.h"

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
  EXPECT_FALSE(Float80::Parse("0x1.0000000000000001p-16446").has_value());
  EXPECT_TRUE(Float80::Parse("0x1.00000000000000008p-16446").has_value());
}

TEST(Float80Test, ConversionsToIntegersSaturate) {
  EXPECT_EQ(Float80(-0.5).Ceiling(), 0);
  EXPECT_EQ(Float80(-0.5).Floor(), -1);
  EXPECT_EQ(Float80(2.5).Round(), 3);
  EXPECT_EQ((Float80(0x1p63) - 2).Ceiling(), INT64_MAX - 1);
  EXPECT_EQ((Float80(0x1p63) - 0.5).Ceiling(), INT64_MAX);
  EXPECT_EQ(Float80(HUGE_VAL).Ceiling(), INT64_MAX);
  EXPECT_EQ(Float80(-HUGE_VAL).Ceiling(), INT64_MIN);
}

#ifdef __x86_64__
// These compare with the hardware. For more cases, use --gtest_shuffle --gtest_repeat=N.
Random RandomForFloat80() {
  return Random(GTEST_FLAG_GET(shuffle) ? testing::UnitTest::GetInstance()->random_seed() : 0);
}

std::string PrintedByLibc(const char* format, long double value) {
  std::array<char, 5000> text;
  std::snprintf(text.data(), text.size(), format, value);
  return text.data();
}

std::optional<Float80> FromHardware(long double value) {
  return Float80::Parse(PrintedByLibc("%La", value));
}

// Often has few bits, which causes ties, or is near a limit of this format or of double.
long double RandomLongDouble(Random& random) {
  constexpr std::array kExponents = {-16480, -1120, 16240, -80, -80, -80, -80, -80};
  const std::uint64_t bits = random.Next();
  const long double size = random.Chance(1, 2) ? bits : bits >> random.Below(64);
  int exponent = kExponents[random.Below(kExponents.size())];
  exponent += static_cast<int>(random.Below(81));
  return std::ldexp(random.Chance(1, 2) ? size : -size, exponent);
}

TEST(Float80Test, ArithmeticAndPrintingAreThoseOfX87) {
  Random random = RandomForFloat80();
  for (int i = 0; i < 2000; ++i) {
    const long double a = RandomLongDouble(random);
    const long double b = RandomLongDouble(random);
    const Float80 x = FromHardware(a).value();
    const Float80 y = FromHardware(b).value();
    std::string text = PrintedByLibc("%.17Lf", a);
    text.erase(text.find_last_not_of('0') + 1);
    if (text.ends_with('.')) text.pop_back();

    ASSERT_EQ(x + y, FromHardware(a + b));
    ASSERT_EQ(x - y, FromHardware(a - b));
    ASSERT_EQ(x * y, FromHardware(a * b));
    ASSERT_TRUE(b == 0 || x / y == FromHardware(a / b));
    ASSERT_EQ(x < y, a < b);
    ASSERT_EQ(x.ToDouble(), static_cast<double>(a));
    ASSERT_EQ(x.ToText(), text == "-0" ? "0" : text);
  }
}

TEST(Float80Test, ParsingIsThatOfStrtold) {
  constexpr std::array kPieces = {"0",
                                  "1",
                                  "7",
                                  "0x",
                                  "0X",
                                  "0b",
                                  ".",
                                  ".",
                                  ",",
                                  "-",
                                  "+",
                                  "e",
                                  "E",
                                  "p",
                                  "P",
                                  "f",
                                  "@",
                                  " ",
                                  "inf",
                                  "INITY",
                                  "nan",
                                  "e4932",
                                  "e-4951",
                                  "p16383",
                                  "p-16446",
                                  "99999999999999999999",
                                  "18446744073709551617"};
  Random random = RandomForFloat80();
  for (int i = 0; i < 20'000; ++i) {
    std::string text;
    if (i % 4 == 0) text = fmt::format("{}.", random.Next());
    for (std::uint64_t left = 1 + random.Below(5); left > 0; --left) {
      text += kPieces[random.Below(kPieces.size())];
    }
    char* end = nullptr;
    errno = 0;
    const long double value = std::strtold(text.c_str(), &end);
    const bool is_out_of_range = errno == ERANGE && (std::isinf(value) || value == 0);
    const bool is_number = text[0] != ' ' && *end == '\0' && !is_out_of_range;

    ASSERT_EQ(Float80::Parse(text), is_number ? FromHardware(value) : std::nullopt) << text;
  }
}
#endif

}  // namespace
}  // namespace seshat
