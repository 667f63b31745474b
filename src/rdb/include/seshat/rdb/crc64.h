// The checksum of RDB files and DUMP payloads: polynomial 0xad93d23594c935a9, bits reflected.
#pragma once

#include <cstdint>
#include <string_view>

namespace seshat {

// `crc`: the checksum of the bytes before these; 0 at the start.
std::uint64_t Crc64(std::uint64_t crc, std::string_view bytes);

}  // namespace seshat
