#include "seshat/base/slot_set.h"

#include <algorithm>
#include <cstdint>

#include "seshat/base/big_endian.h"
#include "seshat/base/check.h"

namespace seshat {
namespace {

Slot ToSlot(std::size_t number) {
  return Slot(static_cast<std::uint16_t>(number));
}

std::size_t LengthOf(const SlotRange& range) {
  return std::size_t{1} + range.last.value() - range.first.value();
}

}  // namespace

SlotSet::SlotSet(std::initializer_list<SlotRange> ranges) {
  for (const SlotRange& range : ranges) Add(range);
}

SlotSet SlotSet::All() {
  return {SlotRange{Slot(0), Slot(kSlotCount - 1)}};
}

std::vector<SlotRange>::const_iterator SlotSet::RangeFrom(Slot slot) const {
  return std::ranges::lower_bound(ranges_, slot, {}, &SlotRange::last);
}

void SlotSet::Add(SlotRange range) {
  SESHAT_CHECK(range.first <= range.last && range.last.value() < kSlotCount);
  const auto first = RangeFrom(ToSlot(std::max<std::size_t>(range.first.value(), 1) - 1));
  auto behind = first;
  for (; behind != end() && behind->first.value() <= range.last.value() + 1; ++behind) {
    range = {std::min(range.first, behind->first), std::max(range.last, behind->last)};
  }
  ranges_.insert(ranges_.erase(first, behind), range);
}

void SlotSet::Add(const SlotSet& other) {
  for (const SlotRange& range : other) Add(range);
}

bool SlotSet::Contains(Slot slot) const {
  const auto range = RangeFrom(slot);
  return range != end() && range->first <= slot;
}

bool SlotSet::Overlaps(const SlotSet& other) const {
  return std::ranges::any_of(other, [&](const SlotRange& theirs) {
    const auto range = RangeFrom(theirs.first);
    return range != end() && range->first <= theirs.last;
  });
}

std::size_t SlotSet::Count() const {
  std::size_t count = 0;
  for (const SlotRange& range : ranges_) count += LengthOf(range);
  return count;
}

SlotSet SlotSet::Without(const SlotSet& other) const {
  SlotSet rest;
  for (const SlotRange& range : ranges_) {
    std::size_t next = range.first.value();
    for (auto gap = other.RangeFrom(range.first); gap != other.end() && gap->first <= range.last;
         ++gap) {
      if (gap->first.value() > next) {
        rest.ranges_.push_back({ToSlot(next), ToSlot(gap->first.value() - 1U)});
      }
      next = gap->last.value() + 1U;
    }
    if (next <= range.last.value()) rest.ranges_.push_back({ToSlot(next), range.last});
  }
  return rest;
}

SlotSet SlotSet::Highest(std::size_t count) const {
  SlotSet highest;
  for (auto range = ranges_.rbegin(); range != ranges_.rend() && count > 0; ++range) {
    const std::size_t taken = std::min(count, LengthOf(*range));
    highest.Add(SlotRange{ToSlot(range->last.value() + 1U - taken), range->last});
    count -= taken;
  }
  return highest;
}

std::string SlotSet::ToString() const {
  std::string text;
  for (const SlotRange& range : ranges_) {
    if (!text.empty()) text += ',';
    text += std::to_string(range.first.value());
    if (range.last != range.first) text += '-' + std::to_string(range.last.value());
  }
  return text.empty() ? "none" : text;
}

std::string SlotSet::Encode() const {
  std::string bytes;
  for (const SlotRange& range : ranges_) {
    AppendBigEndian16(bytes, range.first.value());
    AppendBigEndian16(bytes, range.last.value());
  }
  return bytes;
}

std::optional<SlotSet> SlotSet::Decode(std::string_view bytes) {
  if (bytes.size() % 4 != 0) return std::nullopt;
  SlotSet slots;
  for (; !bytes.empty(); bytes.remove_prefix(4)) {
    const SlotRange range{Slot(ReadBigEndian16(bytes)), Slot(ReadBigEndian16(bytes.substr(2)))};
    if (range.first > range.last || range.last.value() >= kSlotCount) return std::nullopt;
    slots.Add(range);
  }
  return slots;
}

}  // namespace seshat
