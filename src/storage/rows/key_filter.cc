#include "rows/key_filter.h"

#include <algorithm>

namespace seshat {
namespace {

// A full layer matches about one in 200 other hashes.
constexpr std::size_t kKeysPerWord = 4;
constexpr int kBitsPerKey = 5;
constexpr std::size_t kFirstLayerWords = 32;
constexpr std::size_t kLayerGrowth = 4;

std::uint64_t FilterBitsOf(std::uint32_t hash) {
  std::uint64_t mixed = hash * std::uint64_t{0x9e3779b97f4a7c15};
  std::uint64_t bits = 0;
  for (int i = 0; i < kBitsPerKey; ++i, mixed <<= 6) bits |= std::uint64_t{1} << (mixed >> 58);
  return bits;
}

}  // namespace

bool KeyFilter::MayContain(std::uint32_t hash) const {
  const std::uint64_t bits = FilterBitsOf(hash);
  return std::ranges::any_of(parts_[hash % kParts].layers, [&](const auto& layer) {
    return (layer[(hash / kParts) & (layer.size() - 1)] & bits) == bits;
  });
}

bool KeyFilter::Add(std::uint32_t hash) {
  if (MayContain(hash)) return true;
  Part& part = parts_[hash % kParts];
  if (part.room == 0) {
    const std::size_t words =
        part.layers.empty() ? kFirstLayerWords : kLayerGrowth * part.layers.back().size();
    if (!memory_.TryTakeFilterBytes(words * sizeof(std::uint64_t))) return false;
    bytes_ += words * sizeof(std::uint64_t);
    part.layers.emplace_back(words);
    part.room = words * kKeysPerWord;
  }
  std::vector<std::uint64_t>& layer = part.layers.back();
  layer[(hash / kParts) & (layer.size() - 1)] |= FilterBitsOf(hash);
  --part.room;
  ++count_;
  return true;
}

}  // namespace seshat
