#include "seshat/base/number_text.h"

#include <gtest/gtest.h>

namespace seshat {
namespace {

TEST(NumberTextTest, ADoubleHasTheFewestDigitsThatGiveItBack) {
  for (const char* text : {"0", "-0", "0.1", "-3.1", "0.30000000000000004", "0.000001", "1e-7",
                           "1.234e-4", "1000000000000000000", "1e+19", "5e-324", "inf", "-inf"}) {
    EXPECT_EQ(FormatDouble(ParseDouble(text).value()), text);
  }
}

}  // namespace
}  // namespace seshat
