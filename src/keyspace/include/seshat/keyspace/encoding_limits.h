// How large a value may be for OBJECT ENCODING to tell a compact encoding.
#pragma once

#include <cstdint>

namespace seshat {

// Threads: a value type. Source: Redis 7.4's defaults.
struct EncodingLimits {
  std::uint64_t hash_entries = 512;
  std::uint64_t hash_value_bytes = 64;  // of a field, too
  std::uint64_t set_entries = 512;      // of integers
  std::uint64_t sorted_set_entries = 128;
  std::uint64_t sorted_set_value_bytes = 64;
  std::uint64_t set_listpack_entries = 128;
  std::uint64_t set_listpack_value_bytes = 64;
  std::int64_t list_listpack_size = -2;  // elements; from -1 to -5: 4, 8, 16, 32 or 64 KiB
};

}  // namespace seshat
