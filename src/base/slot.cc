#include "seshat/base/slot.h"

#include <array>
#include <cstddef>

namespace seshat {
namespace {

// CRC16-CCITT (XMODEM): polynomial 0x1021, initial value 0, no reflection.
// Table n has the CRC of each byte followed by n zeros, so four bytes can be looked up at once.
using Crc16Tables = std::array<std::array<std::uint16_t, 256>, 4>;

constexpr Crc16Tables MakeCrc16Tables() {
  Crc16Tables tables{};
  for (unsigned i = 0; i < 256; ++i) {
    unsigned crc = i << 8;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc & 0x8000) ? (crc << 1) ^ 0x1021 : crc << 1;
      table[i] = static_cast<std::uint16_t>(crc);
    }
  }
  return tables;
}
constexpr Crc16Tables kCrc16Tables = MakeCrc16Tables();

std::uint16_t Crc16(std::string_view bytes) {
  const auto byte = [&](std::size_t i) { return static_cast<unsigned char>(bytes[i]); };
  unsigned crc = 0;
  std::size_t at = 0;
  for (; at + 4 <= bytes.size(); at += 4) {
    crc = kCrc16Tables[3][(crc >> 8) ^ byte(at)] ^ kCrc16Tables[2][(crc & 0xff) ^ byte(at + 1)] ^
          kCrc16Tables[1][byte(at + 2)] ^ kCrc16Tables[0][byte(at + 3)];
  }
  for (; at < bytes.size(); ++at) {
    crc = ((crc << 8) & 0xffff) ^ kCrc16Tables[0][(crc >> 8) ^ byte(at)];
  }
  return static_cast<std::uint16_t>(crc);
}

std::string_view HashedPart(std::string_view key) {
  const std::size_t open = key.find('{');
  if (open == std::string_view::npos) return key;
  const std::size_t close = key.find('}', open + 1);
  if (close == std::string_view::npos || close == open + 1) return key;
  return key.substr(open + 1, close - open - 1);
}

}  // namespace

Slot SlotOf(std::string_view key) {
  return Slot(static_cast<std::uint16_t>(Crc16(HashedPart(key)) % kSlotCount));
}

}  // namespace seshat
