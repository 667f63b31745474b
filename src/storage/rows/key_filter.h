// KeyFilter: a Bloom filter of key hashes that grows with its content.
//
// It is divided into parts, which keeps each allocation small. A part that is full gets a further,
// larger layer. A hash has all its bits in one word of a layer, so a test reads one word of each.
// Source: Almeida et al., "Scalable Bloom Filters", 2007.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "rows/row_memory.h"

namespace seshat {

// Threads: owned by its user. Lifetime: must not outlive `memory`, to which it is charged.
class KeyFilter {
 public:
  // Except in a nearly empty filter.
  static constexpr std::size_t kBytesPerKeyMax = 8;

  explicit KeyFilter(RowMemory& memory) : memory_(memory) {}
  ~KeyFilter() { memory_.ReleaseFilterBytes(bytes_); }
  KeyFilter(const KeyFilter&) = delete;
  KeyFilter& operator=(const KeyFilter&) = delete;

  // False: there is no memory for it, so the filter must not be used any more.
  [[nodiscard]] bool Add(std::uint32_t hash);
  bool MayContain(std::uint32_t hash) const;
  // Of distinct hashes, approximately.
  std::uint64_t count() const { return count_; }

 private:
  static constexpr std::size_t kParts = 64;

  struct Part {
    std::vector<std::vector<std::uint64_t>> layers;  // each has a power of two of words
    std::size_t room = 0;                            // in the last one, in keys
  };

  RowMemory& memory_;
  std::array<Part, kParts> parts_;
  std::size_t bytes_ = 0;
  std::uint64_t count_ = 0;
};

}  // namespace seshat
