#include "seshat/base/slot_set.h"

#include <gtest/gtest.h>

#include <bitset>

#include "seshat/base/random.h"

namespace seshat {
namespace {

using SlotBits = std::bitset<40>;

SlotSet SetOf(const SlotBits& bits) {
  SlotSet slots;
  for (std::uint16_t i = 0; i < bits.size(); ++i) {
    const auto scattered = static_cast<std::uint16_t>(i * 7U % bits.size());
    if (bits[scattered]) slots.Add(Slot(scattered));
  }
  return slots;
}

TEST(SlotSetTest, AgreesWithASetOfBits) {
  Random random(1);
  for (int round = 0; round < 500; ++round) {
    const SlotBits one(random.Next());
    const SlotBits other(random.Next() >> random.Below(64));
    SlotSet both = SetOf(one);

    both.Add(SetOf(other));

    ASSERT_EQ(both, SetOf(one | other));
    ASSERT_EQ(both.Count(), (one | other).count());
    ASSERT_EQ(SetOf(one).Without(SetOf(other)), SetOf(one & ~other));
    ASSERT_EQ(SetOf(one).Intersection(SetOf(other)), SetOf(one & other));
    ASSERT_EQ(SetOf(one).Overlaps(SetOf(other)), (one & other).any());
    ASSERT_EQ(SetOf(one).Contains(Slot(5)), one[5]);
    ASSERT_EQ(SlotSet::Decode(both.Encode()), both);
  }
}

TEST(SlotSetTest, TakesItsHighestSlotsFromSeveralRanges) {
  const SlotSet slots{{Slot(0), Slot(9)}, {Slot(16383), Slot(16383)}};

  EXPECT_EQ(slots.Highest(3).ToString(), "8-9,16383");
  EXPECT_EQ(slots.Complement().ToString(), "10-16382");
}

TEST(SlotSetTest, RefusesMalformedBytes) {
  EXPECT_FALSE(SlotSet::Decode("\x01\x01\x01"));
  EXPECT_FALSE(SlotSet::Decode("\x01\x02\x01\x01"));
  EXPECT_FALSE(SlotSet::Decode("\x01\x01\x40\x01"));
}

}  // namespace
}  // namespace seshat
