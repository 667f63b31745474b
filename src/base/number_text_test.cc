#include "seshat/base/number_text.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdio>
#include <utility>

namespace seshat {
namespace {

std::pair<double, bool> ValueAndRangeError(const std::string& text) {
  const ScannedDouble scanned = ScanDouble(text);
  return {scanned.value, scanned.is_out_of_range};
}

std::string ExactDecimal(long double value) {
  std::array<char, 1000> text;
  std::snprintf(text.data(), text.size(), "%.900Le", value);
  return text.data();
}

// Recorded from strtod on Debian 12 for x86-64.
TEST(NumberTextTest, UnderflowsAreTheSameWithEveryLibraryAndCpu) {
  using std::pair;
  EXPECT_EQ(ValueAndRangeError("0x1.00000000000008p-1075"), pair(0.0, true));
  EXPECT_EQ(ValueAndRangeError("0x1.00000000000004p-1075"), pair(0x1p-1074, true));
  EXPECT_EQ(ValueAndRangeError("0x1.0000000000000800001p-1075"), pair(0x1p-1074, true));
  EXPECT_EQ(ValueAndRangeError("-0x1.00000000000008p-1074"), pair(-0x1p-1074, false));
  EXPECT_EQ(ValueAndRangeError(ExactDecimal(0x1.00000000000008p-1075L)), pair(0x1p-1074, true));
  EXPECT_EQ(ValueAndRangeError(ExactDecimal(0x1.00000000000018p-1023L)), pair(0x1p-1023, true));
  EXPECT_EQ(ValueAndRangeError("2.2250738585072012e-308"), pair(0x1p-1022, true));
  EXPECT_EQ(ValueAndRangeError("2.2250738585072013e-308"), pair(0x1p-1022, false));
  EXPECT_EQ(ValueAndRangeError("0x1p-99999"), pair(0.0, true));
  EXPECT_FALSE(ParseDouble("0x1.00000000000008p-1075").has_value());
}

TEST(NumberTextTest, ADoubleHasTheFewestDigitsThatGiveItBack) {
  for (const char* text : {"0", "-0", "0.1", "-3.1", "0.30000000000000004", "0.000001", "1e-7",
                           "1.234e-4", "1000000000000000000", "1e+19", "5e-324", "inf", "-inf"}) {
    EXPECT_EQ(FormatDouble(ParseDouble(text).value()), text);
  }
}

}  // namespace
}  // namespace seshat
