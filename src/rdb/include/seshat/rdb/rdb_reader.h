// Reads RDB files and DUMP payloads of Redis up to 8.8 and Valkey up to 9. All input is untrusted.
//
// The reader holds one element or one compact block at a time, and a stream's consumer groups.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/rdb/byte_input.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// The byte before each library of functions, in a file and in the payload of FUNCTION DUMP.
inline constexpr std::uint8_t kRdbLibraryOpcode = 0xf5;

enum class RdbFormats {
  kRedis70,      // versions up to 10, without zipmaps and modules
  kWithoutJson,  // a JSON document is unsupported, like the types of other modules
  kAll,
};

// Whether a file that begins with these bytes is meant as an RDB file.
bool HasRdbSignature(std::string_view first_bytes);

// Reads up to the end of the checksum, and no further. The visitor has seen everything by the time
// that the checksum is compared. An element of more than `element_bytes_max` is an error.
// Errors: kCorruption, with the offset and the key.
Status ReadRdb(ByteInput& input, std::uint64_t element_bytes_max, RdbVisitor& visitor);

// A payload whose version and checksum are right.
struct RdbPayload {
  std::string_view body = {};
  std::uint16_t version = 0;
  RdbFormats formats = RdbFormats::kAll;
};

std::optional<RdbPayload> OpenRdbPayload(std::string_view bytes, RdbFormats formats);

// Of DUMP. Bytes after the value are ignored. Errors: kCorruption.
Status ReadRdbValue(const RdbPayload& payload, RdbVisitor& visitor);

// Of FUNCTION DUMP. Errors: kInvalidArgument: it holds something else; kCorruption.
Status ReadRdbLibraries(const RdbPayload& payload, RdbVisitor& visitor);

}  // namespace seshat
