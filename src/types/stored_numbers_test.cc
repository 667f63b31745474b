// Floating-point results that replicas store. The digests are part of the data format.
#include <gtest/gtest.h>

#include <bit>
#include <cmath>
#include <string>

#include "seshat/base/float80.h"
#include "seshat/base/random.h"
#include "seshat/types/geohash.h"
#include "seshat/types/json_arithmetic.h"

namespace seshat {
namespace {

class StoredNumbersTest : public testing::Test {
 protected:
  void Record(double number) {
    digest_ = Random(digest_ ^ std::bit_cast<std::uint64_t>(number)).Next();
  }
  // Its binary exponent is in [least, least + count).
  double Magnitude(int least, std::uint64_t count) {
    const double significand = 1 + static_cast<double>(random_.Next() >> 12) * 0x1p-52;
    return std::ldexp(significand, least + static_cast<int>(random_.Below(count)));
  }
  static Position PlaceOf(std::uint64_t bits) {
    return ToPosition(static_cast<double>(bits >> 12));
  }
  void RecordDistances(const Trigonometry& math) {
    for (int i = 0; i < 100'000; ++i) {
      const std::uint64_t from = random_.Next();
      const std::uint64_t difference = random_.Next() >> (i % 2 == 0 ? 0 : i % 52);
      Record(DistanceMeters(PlaceOf(from), PlaceOf(from ^ difference), math));
    }
  }

  Random random_{1};
  std::uint64_t digest_ = 0;
};

TEST_F(StoredNumbersTest, SumsOfDecimalsAreUnchanged) {
  std::string sum;
  for (int i = 0; i < 10'000; ++i) {
    if (i % 4 == 0) sum = "0";
    std::string amount = std::to_string(static_cast<std::int64_t>(random_.Next()));
    amount += "e" + std::to_string(static_cast<int>(random_.Below(50)) - 40);
    sum = (Float80::Parse(sum).value() + Float80::Parse(amount).value()).ToText();
    for (const char digit : sum) Record(digit);
  }

  EXPECT_EQ(digest_, 9425978645174618547U);
}

TEST_F(StoredNumbersTest, DistancesAreUnchanged) {
  RecordDistances(kExactTrigonometry);

  EXPECT_EQ(digest_, 777917538426880065U);
}

#ifdef __x86_64__
TEST_F(StoredNumbersTest, DistancesBelowLevel5AreUnchanged) {
  RecordDistances(kTrigonometryAtLevel4);

  EXPECT_EQ(digest_, 6377390061547296958U);
}
#endif

TEST_F(StoredNumbersTest, TheFastDistanceIsWithinAMeterEvenAtTheAntipode) {
  for (int i = 0; i < 10'000; ++i) {
    const Position from = PlaceOf(random_.Next());
    const Position to{from.longitude + 180 + Magnitude(-50, 50), -from.latitude};

    ASSERT_NEAR(DistanceMeters(from, to, kFastTrigonometry),
                DistanceMeters(from, to, kExactTrigonometry), 1);
  }
}

TEST_F(StoredNumbersTest, SearchedCellsAreUnchanged) {
  for (int i = 0; i < 10'000; ++i) {
    const bool is_box = random_.Chance(1, 2);
    const double height = i % 100 == 0 ? HUGE_VAL : Magnitude(0, 32);
    const GeoArea area{PlaceOf(random_.Next()), is_box, is_box ? Magnitude(0, 32) : height, height,
                       &kExactTrigonometry};
    for (const ScoreRange& cell : area.Cells()) {
      Record(cell.begin);
      Record(cell.end);
    }
  }

  EXPECT_EQ(digest_, 12053507859150697202U);
}

TEST_F(StoredNumbersTest, JsonPowersAreUnchanged) {
  for (int i = 0; i < 5000; ++i) {
    std::string base;
    std::string exponent;
    std::string power;
    // Half of the cases reach down to subnormal results and zero.
    EncodeJsonDouble(i % 2 == 0 ? Magnitude(-15, 30) : Magnitude(0, 1000), base);
    EncodeJsonDouble(i % 2 == 0 ? Magnitude(-4, 10) : -Magnitude(0, 2), exponent);
    CalculateJsonAtLevel4(JsonOperation::kPower, JsonValue(base), JsonValue(exponent), power);
    Record(JsonValue(power).ToDouble());
  }

  EXPECT_EQ(digest_, 12895777397294638028U);
}

}  // namespace
}  // namespace seshat
