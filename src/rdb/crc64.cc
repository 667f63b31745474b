#include "seshat/rdb/crc64.h"

#include <array>

namespace seshat {

std::uint64_t Crc64(std::uint64_t crc, std::string_view bytes) {
  static constexpr auto kTable = [] {
    std::array<std::uint64_t, 256> table{};
    for (std::uint64_t i = 0; i < table.size(); ++i) {
      std::uint64_t entry = i;
      for (int bit = 0; bit < 8; ++bit) {
        entry = (entry >> 1) ^ ((entry & 1) != 0 ? 0x95ac9329ac4bc9b5 : 0);
      }
      table[i] = entry;
    }
    return table;
  }();
  for (char c : bytes) crc = kTable[(crc ^ static_cast<unsigned char>(c)) & 0xff] ^ (crc >> 8);
  return crc;
}

}  // namespace seshat
