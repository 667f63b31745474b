#include "seshat/base/trigonometry.h"

#include <gtest/gtest.h>

#include <cmath>
#include <numbers>

#include "seshat/base/random.h"

namespace seshat {
namespace {

TEST(TrigonometryTest, ZerosAndExtremesHaveAllTheirBits) {
  constexpr double kPi = std::numbers::pi;
  EXPECT_EQ(Sine(0), 0);
  EXPECT_EQ(Sine(5e-324), 5e-324);
  EXPECT_EQ(Sine(-kPi), -0x1.1a62633145c07p-53);
  EXPECT_EQ(Cosine(0), 1);
  EXPECT_EQ(Cosine(kPi / 2), 0x1.1a62633145c07p-54);
  EXPECT_EQ(Cosine(3 * kPi / 2), -0x1.a79394c9e8a0ap-53);
  EXPECT_EQ(ArcSine(0), 0);
  EXPECT_EQ(ArcSine(1), kPi / 2);
}

#ifdef __x86_64__
// For more cases, use --gtest_shuffle --gtest_repeat=N.
TEST(TrigonometryTest, ResultsAreThoseOfGlibcOnX87) {
  Random random(GTEST_FLAG_GET(shuffle) ? testing::UnitTest::GetInstance()->random_seed() : 0);
  for (int i = 0; i < 200'000; ++i) {
    double fraction = static_cast<double>(random.Next()) * 0x1p-64;
    if (i % 4 == 0) fraction = std::ldexp(fraction, -static_cast<int>(random.Below(50)));
    if (i % 32 == 0) fraction = 1 - fraction;
    const double angle = fraction * (random.Chance(1, 2) ? kAngleMax : -kAngleMax);

    ASSERT_EQ(Sine(angle), static_cast<double>(sinl(angle))) << angle;
    ASSERT_EQ(Cosine(angle), static_cast<double>(cosl(angle))) << angle;
    ASSERT_EQ(ArcSine(fraction), static_cast<double>(asinl(fraction))) << fraction;
  }
}
#endif

}  // namespace
}  // namespace seshat
