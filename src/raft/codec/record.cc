#include "codec/record.h"

#include <fmt/format.h>

namespace seshat {

Status CheckRecordVersion(std::string_view record, std::uint64_t version) {
  if (version == 0) {
    return MakeError(ErrorCode::kCorruption, fmt::format("{} carries no version", record));
  }
  if (version > kRecordVersion) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     fmt::format("{} has version {}; this release reads up to {}", record, version,
                                 kRecordVersion));
  }
  return {};
}

std::unexpected<Error> MalformedRecord(std::string_view record) {
  return MakeError(ErrorCode::kCorruption, fmt::format("{} does not decode", record));
}

}  // namespace seshat
