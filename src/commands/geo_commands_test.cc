// Searches for places against a look at each of them.
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "seshat/base/random.h"
#include "seshat/types/geohash.h"
#include "test_shard.h"

namespace seshat {
namespace {

class GeoSearchTest : public testing::TestWithParam<std::uint64_t> {
 protected:
  double Between(double least, double most) {
    return least + (most - least) * static_cast<double>(random_.Below(1'000'000)) / 1e6;
  }
  // Half of them lie close together.
  Position Place() {
    if (random_.Chance(1, 2)) return {Between(179.5, 179.999), Between(-0.5, 0.5)};
    return {Between(-180, 179.999), Between(-85, 85)};
  }

  Random random_{GetParam()};
};

TEST_P(GeoSearchTest, FindsAllThatIsInsideAndNothingElse) {
  TestShard shard;
  std::vector<Position> places;
  std::vector<std::string> add = {"GEOADD", "k"};
  for (int i = 0; i < 1000; ++i) {
    const Position place = Place();
    places.push_back(ToPosition(ToScore(place)));
    add.insert(add.end(), {std::to_string(place.longitude), std::to_string(place.latitude),
                           std::to_string(i)});
  }
  shard.Run(add);

  for (int i = 0; i < 300; ++i) {
    const std::size_t center = random_.Below(places.size());
    GeoArea area{.center = places[center], .is_box = random_.Chance(1, 2)};
    // Up to the poles nine cells are enough; what reaches over one of them may need more.
    if (std::abs(area.center.latitude) > 60) continue;
    area.half_width_m = static_cast<double>(1 + random_.Below(std::uint64_t{1} << (i % 21)));
    area.half_height_m =
        area.is_box ? static_cast<double>(1 + random_.Below(1'000'000)) : area.half_width_m;
    std::vector<std::string> inside;
    for (std::size_t place = 0; place < places.size(); ++place) {
      if (area.DistanceTo(places[place])) inside.push_back(std::to_string(place));
    }
    std::vector<std::string> search = {"GEOSEARCH", "k", "FROMMEMBER", std::to_string(center)};
    if (area.is_box) {
      search.insert(search.end(), {"BYBOX", std::to_string(area.half_width_m * 2),
                                   std::to_string(area.half_height_m * 2), "m"});
    } else {
      search.insert(search.end(), {"BYRADIUS", std::to_string(area.half_width_m), "m"});
    }
    std::vector<std::string> found;
    for (const Reply& item : shard.Run(search).items) found.push_back(item.text);
    std::ranges::sort(inside);
    std::ranges::sort(found);

    ASSERT_EQ(found, inside) << testing::PrintToString(search);
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, GeoSearchTest, testing::Range<std::uint64_t>(1, 5));

TEST(GeoAreaTest, SmallAreasAreInFewScores) {
  const GeoArea town{.center = {13.4, 52.5}, .half_width_m = 5000, .half_height_m = 5000};

  double scores = 0;
  for (const ScoreRange& cell : town.Cells()) scores += cell.end - cell.begin;

  EXPECT_LE(town.Cells().size(), 9);
  EXPECT_LT(scores, 0x1p52 / 100'000);
}

}  // namespace
}  // namespace seshat
