// SlotSet: some of the 16,384 slots, kept as ranges.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/slot.h"

namespace seshat {

struct SlotRange {
  Slot first;
  Slot last;  // inclusive

  bool operator==(const SlotRange&) const = default;
};

// Its ranges ascend and do not touch each other, so equal sets have equal ranges.
// Threads: a value type.
class SlotSet {
 public:
  SlotSet() = default;
  SlotSet(std::initializer_list<SlotRange> ranges);
  static SlotSet All();

  void Add(Slot slot) { Add(SlotRange{slot, slot}); }
  void Add(SlotRange range);  // Pre: first <= last < kSlotCount
  void Add(const SlotSet& other);

  bool Contains(Slot slot) const;
  bool Contains(const SlotSet& other) const { return other.Without(*this).empty(); }
  bool Overlaps(const SlotSet& other) const;
  bool IsAll() const { return ranges_.size() == 1 && Count() == kSlotCount; }
  std::size_t Count() const;  // of slots

  SlotSet Without(const SlotSet& other) const;
  SlotSet Intersection(const SlotSet& other) const { return Without(Without(other)); }
  SlotSet Complement() const { return All().Without(*this); }
  // The highest `count` of its slots, or all of them.
  SlotSet Highest(std::size_t count) const;

  bool empty() const { return ranges_.empty(); }
  auto begin() const { return ranges_.begin(); }
  auto end() const { return ranges_.end(); }

  // For people: "0-99,120"; "none".
  std::string ToString() const;
  // First and last slot of each range, 2 bytes each, big-endian.
  std::string Encode() const;
  // Nothing: the bytes are malformed.
  static std::optional<SlotSet> Decode(std::string_view bytes);

  bool operator==(const SlotSet&) const = default;

 private:
  // The first range that ends at `slot` or behind it.
  std::vector<SlotRange>::const_iterator RangeFrom(Slot slot) const;

  std::vector<SlotRange> ranges_;
};

}  // namespace seshat
