// CRC-32C (Castagnoli): what RocksDB's log records and our own small files are checked with.
#pragma once

#include <cstdint>
#include <string_view>

namespace seshat {

// `before`: the checksum of what precedes `bytes`. Source: RFC 3720, appendix B.4.
// Pre: `bytes` is shorter than 2 GiB.
std::uint32_t Crc32c(std::string_view bytes, std::uint32_t before = 0);

}  // namespace seshat
