// What each chunk of a snapshot is checked with on its way.
#pragma once

#include <zlib.h>

#include <cstdint>
#include <string_view>

#include "seshat/v1/snapshots.pb.h"

namespace seshat {

inline std::uint32_t ChunkChecksum(std::string_view data, std::uint32_t before = 0) {
  return static_cast<std::uint32_t>(
      ::crc32_z(before, reinterpret_cast<const Bytef*>(data.data()), data.size()));
}

inline std::uint32_t RowsChecksum(const v1::ReadRowsResponse& chunk) {
  std::uint32_t checksum = 0;
  for (const v1::BackupRow& row : chunk.rows()) {
    checksum = ChunkChecksum(row.value(), ChunkChecksum(row.key(), checksum));
  }
  return checksum;
}

}  // namespace seshat
