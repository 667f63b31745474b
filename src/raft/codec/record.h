// What all records of this layer have in common: a version in field 1, and their decoding errors.
//
// Entries and messages do not use the generated classes, which would copy an entry's data into a
// message object first. codec_test.cc checks that the bytes are the same.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/try.h"
#include "seshat/base/wire_format.h"

namespace seshat {

// The version that this release writes, and the newest that it reads, of every raft record.
inline constexpr std::uint32_t kRecordVersion = 1;

// Errors: kCorruption naming `record` for version 0 (absent), kFailedPrecondition for a newer one.
Status CheckRecordVersion(std::string_view record, std::uint64_t version);

// kCorruption: "`record` does not decode".
std::unexpected<Error> MalformedRecord(std::string_view record);

// A record on the hot path: its varint fields by their numbers, 0 where absent. Those of
// `kBytesFields` go to `take`, in order. Fields beyond `kLast` are of a release that knows more;
// the version, field 1 of every record, says whether they may be skipped.
// Errors: both of the above; those of `take`.
template <std::uint32_t kLast, std::uint32_t... kBytesFields, typename Take>
Result<std::array<std::uint64_t, kLast + 1>> ReadRecord(std::string_view record,
                                                        std::string_view bytes, const Take& take) {
  std::array<std::uint64_t, kLast + 1> values{};
  WireReader reader(bytes, VarintOverflow::kTruncate);
  for (WireField field; reader.Next(field);) {
    if (field.number > kLast) continue;
    const bool is_bytes = ((field.number == kBytesFields) || ...);
    if (is_bytes ? !field.is_bytes() : !field.is_varint()) return MalformedRecord(record);
    if (is_bytes) {
      SESHAT_TRY(take(field));
    } else {
      values[field.number] = field.varint;
    }
  }
  if (!reader.ok()) return MalformedRecord(record);
  SESHAT_TRY(CheckRecordVersion(record, values[1]));
  return values;
}

// A record off the hot path, read by its generated class. Errors: both of the above.
template <typename Message>
Status ParseRecord(std::string_view record, std::string_view bytes, Message& message) {
  if (bytes.size() > INT32_MAX ||
      !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return MalformedRecord(record);
  }
  return CheckRecordVersion(record, message.version());
}

}  // namespace seshat
