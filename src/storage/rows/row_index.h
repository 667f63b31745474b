// RowIndex: a hash table of rows, with linear probing.
//
// A slot has the hash beside the pointer, so a lookup reads no row but the one that it finds. The
// slots are divided into parts that grow separately, which keeps the pause of a resize short.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "rows/table_row.h"

namespace seshat {

// It may hold several rows of one key. Insert and Erase invalidate all pointers to slots.
// Threads: owned by its user.
class RowIndex {
 public:
  struct Slot {
    RowRef row;  // null: the slot is free
    std::uint32_t hash = 0;
    bool is_used = false;  // for the owner's eviction policy
  };

  // The first slot with this hash for whose row `matches` returns true, or null.
  template <typename Matches>
  Slot* FindIf(std::uint32_t hash, const Matches& matches) {
    Part& part = parts_[hash % kParts];
    if (part.slots.empty()) return nullptr;
    for (std::size_t at = part.HomeOf(hash); part.slots[at].row; at = part.After(at)) {
      Slot& slot = part.slots[at];
      if (slot.hash == hash && matches(slot.row)) return &slot;
    }
    return nullptr;
  }
  Slot* Find(std::uint32_t hash, std::string_view key) {
    return FindIf(hash, [&](const RowRef& row) { return row->key() == key; });
  }
  void Insert(Slot slot);
  RowRef Erase(Slot& slot);

  // Starts the cache misses of these lookups, so that they overlap.
  void Prefetch(std::span<const std::uint32_t> hashes);

  // Moves a cursor that goes around the table by one slot. Null: that slot is free.
  Slot* Advance();
  // The steps of one round of the cursor.
  std::size_t RoundSteps() const;

 private:
  static constexpr std::size_t kParts = 64;

  struct Part {
    std::size_t HomeOf(std::uint32_t hash) const { return (hash / kParts) & (slots.size() - 1); }
    std::size_t After(std::size_t at) const { return (at + 1) & (slots.size() - 1); }
    void Place(Slot slot);
    void Resize(std::size_t size);

    std::vector<Slot> slots;  // a power of two of them, or none
    std::size_t count = 0;
  };

  std::array<Part, kParts> parts_;
  std::size_t cursor_part_ = 0;
  std::size_t cursor_slot_ = 0;
};

}  // namespace seshat
