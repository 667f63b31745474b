#include "rows/row_index.h"

#include <algorithm>
#include <utility>

namespace seshat {
namespace {

constexpr std::size_t kSlotsMin = 8;

void PrefetchLine(const void* address) {
  __builtin_prefetch(address);
  // GCC takes a function that only prefetches for one without effects, and removes its calls.
  asm volatile("");
}

}  // namespace

void RowIndex::Part::Place(Slot slot) {
  std::size_t at = HomeOf(slot.hash);
  while (slots[at].row) at = After(at);
  slots[at] = std::move(slot);
}

void RowIndex::Part::Resize(std::size_t size) {
  for (Slot& slot : std::exchange(slots, std::vector<Slot>(size))) {
    if (slot.row) Place(std::move(slot));
  }
}

void RowIndex::Insert(Slot slot) {
  Part& part = parts_[slot.hash % kParts];
  if (4 * part.count >= 3 * part.slots.size()) {
    part.Resize(std::max(kSlotsMin, 2 * part.slots.size()));
  }
  part.Place(std::move(slot));
  ++part.count;
}

// Later slots of the run move into the gap, so that no tombstone is needed.
RowRef RowIndex::Erase(Slot& slot) {
  Part& part = parts_[slot.hash % kParts];
  RowRef row = std::move(slot.row);
  const std::size_t mask = part.slots.size() - 1;
  auto gap = static_cast<std::size_t>(&slot - part.slots.data());
  for (std::size_t at = part.After(gap); part.slots[at].row; at = part.After(at)) {
    const std::size_t from_home = (at - part.HomeOf(part.slots[at].hash)) & mask;
    if (from_home < ((at - gap) & mask)) continue;
    part.slots[gap] = std::move(part.slots[at]);
    gap = at;
  }
  --part.count;
  if (part.slots.size() > kSlotsMin && 8 * part.count < part.slots.size()) {
    part.Resize(part.slots.size() / 2);
  }
  return row;
}

void RowIndex::Prefetch(std::span<const std::uint32_t> hashes) {
  constexpr std::size_t kCacheLineBytes = 64;
  for (const std::uint32_t hash : hashes) {
    const Part& part = parts_[hash % kParts];
    if (!part.slots.empty()) PrefetchLine(&part.slots[part.HomeOf(hash)]);
  }
  for (const std::uint32_t hash : hashes) {
    const Slot* const slot = FindIf(hash, [](const RowRef&) { return true; });
    if (slot == nullptr) continue;
    const auto* const row = reinterpret_cast<const char*>(slot->row.get());
    for (std::size_t line = 0; line < 3; ++line) PrefetchLine(row + (line * kCacheLineBytes));
  }
}

RowIndex::Slot* RowIndex::Advance() {
  std::vector<Slot>& slots = parts_[cursor_part_].slots;
  if (cursor_slot_ < slots.size()) {
    Slot& slot = slots[cursor_slot_++];
    return slot.row ? &slot : nullptr;
  }
  cursor_part_ = (cursor_part_ + 1) % kParts;
  cursor_slot_ = 0;
  return nullptr;
}

std::size_t RowIndex::RoundSteps() const {
  std::size_t steps = kParts;
  for (const Part& part : parts_) steps += part.slots.size();
  return steps;
}

}  // namespace seshat
