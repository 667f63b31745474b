#include "staging_key.h"

#include <fmt/format.h>

#include <cstdint>
#include <random>
#include <vector>

#include "seshat/base/slot.h"

namespace seshat {
namespace {

std::vector<std::uint32_t> HashTagsBySlot() {
  std::vector<std::uint32_t> tags(kSlotCount);
  for (std::uint32_t number = 1, found = 0; found < tags.size(); ++number) {
    std::uint32_t& tag = tags[SlotOf(std::to_string(number)).value()];
    if (tag != 0) continue;
    tag = number;
    ++found;
  }
  return tags;
}

}  // namespace

std::string StagingKey(std::string_view prefix, std::string_view key) {
  static const std::vector<std::uint32_t> kTags = HashTagsBySlot();
  static const std::uint64_t kProcessId = [] {
    std::random_device device;
    return std::uniform_int_distribution<std::uint64_t>()(device);
  }();
  return fmt::format("{}:{{{}}}:{:x}", prefix, kTags[SlotOf(key).value()], kProcessId);
}

}  // namespace seshat
