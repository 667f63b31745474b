// Big-endian integers in byte strings, so that byte order is numeric order.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace seshat {

inline void AppendBigEndian16(std::string& out, std::uint16_t value) {
  out.push_back(static_cast<char>(value >> 8));
  out.push_back(static_cast<char>(value & 0xff));
}

static_assert(std::endian::native == std::endian::little);

// Pre: four bytes at `at`.
inline void WriteBigEndian32(std::uint32_t value, char* at) {
  value = std::byteswap(value);
  std::memcpy(at, &value, sizeof value);
}

// Pre: eight bytes at `at`.
inline void WriteBigEndian64(std::uint64_t value, char* at) {
  value = std::byteswap(value);
  std::memcpy(at, &value, sizeof value);
}

inline void AppendBigEndian32(std::string& out, std::uint32_t value) {
  value = std::byteswap(value);
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

inline void AppendBigEndian64(std::string& out, std::uint64_t value) {
  value = std::byteswap(value);
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

// Pre: bytes.size() >= 2.
inline std::uint16_t ReadBigEndian16(std::string_view bytes) {
  const auto byte = [&](std::size_t i) { return static_cast<unsigned char>(bytes[i]); };
  return static_cast<std::uint16_t>(byte(0) << 8 | byte(1));
}

// Pre: bytes.size() >= 4.
inline std::uint32_t ReadBigEndian32(std::string_view bytes) {
  std::uint32_t value = 0;
  std::memcpy(&value, bytes.data(), sizeof value);
  return std::byteswap(value);
}

// Pre: bytes.size() >= 8.
inline std::uint64_t ReadBigEndian64(std::string_view bytes) {
  std::uint64_t value = 0;
  std::memcpy(&value, bytes.data(), sizeof value);
  return std::byteswap(value);
}

}  // namespace seshat
