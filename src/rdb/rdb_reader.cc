#include "seshat/rdb/rdb_reader.h"

#include <charconv>
#include <cstddef>
#include <string>
#include <utility>

#include "rdb_decoder.h"
#include "seshat/rdb/crc64.h"
#include "seshat/rdb/quoted_text.h"
#include "value_reader.h"

namespace seshat {
namespace {

constexpr unsigned kFirstVersionWithChecksum = 5;
constexpr unsigned kVersionOfRedis70 = 10;
constexpr unsigned kLatestVersionOfRedis = 14;
constexpr unsigned kVersionOfValkey9 = 80;

// What a file has between its keys.
enum class Opcode : std::uint8_t {
  kKeyMetadata = 0xf3,  // in Valkey: slots that are being imported
  kSlotSizes = 0xf4,
  kLibrary = kRdbLibraryOpcode,
  kEarlyFunction = 0xf6,
  kModuleData = 0xf7,
  kIdleTime = 0xf8,
  kFrequency = 0xf9,
  kAuxiliary = 0xfa,
  kDatabaseSizes = 0xfb,
  kExpiryMillis = 0xfc,
  kExpirySeconds = 0xfd,
  kDatabase = 0xfe,
  kEnd = 0xff,
};

RdbDialect DialectOf(unsigned version) {
  return version == kVersionOfValkey9 ? RdbDialect::kValkey : RdbDialect::kRedis;
}

// Threads: owned by its user.
class FileReader {
 public:
  FileReader(ByteInput& input, std::uint64_t element_bytes_max, RdbVisitor& visitor)
      : input_(input), in_(input, element_bytes_max, visitor), visitor_(visitor) {}

  void Read() {
    input_.BeginChecksum();
    ReadHeader();
    for (std::uint8_t code = in_.Byte(); Opcode{code} != Opcode::kEnd; code = in_.Byte()) {
      ReadRecord(code);
    }
    if (version_ < kFirstVersionWithChecksum) return;
    const std::uint64_t computed = input_.Checksum();
    const auto stored = static_cast<std::uint64_t>(in_.Integer(8));
    if (stored != 0 && stored != computed) ThrowRdbFault("wrong checksum");  // 0: rdbchecksum no
  }

  std::string Place() const { return is_in_key_ ? ", in key " + QuotedText(key_.name) : ""; }

 private:
  void ReadHeader();
  void ReadRecord(std::uint8_t code);
  void ReadKey(std::uint8_t type);
  void SkipKeyMetadata();
  void SkipLengths(int count) {
    for (; count > 0; --count) in_.Length();
  }

  ByteInput& input_;
  RdbDecoder in_;
  RdbVisitor& visitor_;
  unsigned version_ = 0;
  RdbKey key_;  // the next or the current one
  bool is_in_key_ = false;
  bool has_metadata_ = false;
};

void FileReader::ReadHeader() {
  const std::string header = in_.Bytes(9);
  const bool is_of_valkey = header.starts_with("VALKEY");
  const char* const end = header.data() + header.size();
  if (!HasRdbSignature(header) ||
      std::from_chars(header.data() + (is_of_valkey ? 6 : 5), end, version_).ptr != end) {
    ThrowRdbFault("not an RDB file");
  }
  if (is_of_valkey ? version_ != kVersionOfValkey9
                   : version_ == 0 || version_ > kLatestVersionOfRedis) {
    ThrowRdbFault("unsupported RDB version " + std::to_string(version_));
  }
}

void FileReader::ReadRecord(std::uint8_t code) {
  switch (Opcode{code}) {
    case Opcode::kKeyMetadata:
      return SkipKeyMetadata();
    case Opcode::kSlotSizes:
      return SkipLengths(3);
    case Opcode::kLibrary:
      return visitor_.OnLibrary(in_.String());
    case Opcode::kEarlyFunction:
      ThrowRdbFault("unsupported function of a release candidate of Redis 7.0");
    case Opcode::kModuleData:
      visitor_.OnIgnored("the global data of the module type " + ModuleNameOf(in_.Length()));
      return SkipModuleData(in_);
    case Opcode::kIdleTime:
      return SkipLengths(1);
    case Opcode::kFrequency:
      in_.Byte();
      return;
    case Opcode::kAuxiliary: {
      const std::string name = in_.String();
      return visitor_.OnAuxiliary(name, in_.String());
    }
    case Opcode::kDatabaseSizes:
      return SkipLengths(2);
    case Opcode::kExpiryMillis:
      key_.expires_at = UnixMillis{in_.Integer(8)};
      return;
    case Opcode::kExpirySeconds:
      key_.expires_at = UnixMillis{in_.Integer(4) * 1000};
      return;
    case Opcode::kDatabase:
      key_.database = in_.Length();
      return;
    default:
      return ReadKey(code);
  }
}

void FileReader::ReadKey(std::uint8_t type) {
  key_.name = in_.String();
  is_in_key_ = true;
  visitor_.OnKey(key_);
  ReadValueOfType(type, DialectOf(version_), RdbFormats::kAll, in_, visitor_);
  if (std::exchange(has_metadata_, false)) visitor_.OnUnsupported("metadata of a module");
  visitor_.OnKeyEnd();
  is_in_key_ = false;
  key_.expires_at.reset();
}

void FileReader::SkipKeyMetadata() {
  if (DialectOf(version_) == RdbDialect::kValkey) {
    ThrowRdbFault("saved during a slot migration, so some slots are incomplete");
  }
  for (std::uint64_t left = in_.Length(); left > 0; --left) {
    in_.Integer(4);  // names the class
    SkipModuleData(in_);
  }
  has_metadata_ = true;
}

}  // namespace

bool HasRdbSignature(std::string_view first_bytes) {
  return first_bytes.starts_with("REDIS") || first_bytes.starts_with("VALKEY");
}

Status ReadRdb(ByteInput& input, std::uint64_t element_bytes_max, RdbVisitor& visitor) {
  const std::uint64_t begin = input.position();
  FileReader reader(input, element_bytes_max, visitor);
  try {
    reader.Read();
    return {};
  } catch (const RdbFault& fault) {
    return MakeError(
        ErrorCode::kCorruption,
        fault.reason + " at byte " + std::to_string(input.position() - begin) + reader.Place());
  }
}

// A payload ends with its version (2 bytes) and checksum (8), little-endian.
std::optional<RdbPayload> OpenRdbPayload(std::string_view bytes, RdbFormats formats) {
  constexpr std::size_t kTrailerBytes = 10;
  if (bytes.size() < kTrailerBytes) return std::nullopt;
  const std::size_t body_bytes = bytes.size() - kTrailerBytes;
  ByteInput input(bytes.substr(body_bytes));
  RdbVisitor nobody;
  RdbDecoder trailer(input, 0, nobody);
  const auto version = static_cast<std::uint16_t>(trailer.Integer(2));
  const bool is_known = formats == RdbFormats::kRedis70
                            ? version <= kVersionOfRedis70
                            : version <= kLatestVersionOfRedis || version == kVersionOfValkey9;
  const auto checksum = static_cast<std::uint64_t>(trailer.Integer(8));
  if (!is_known || checksum != Crc64(0, bytes.substr(0, body_bytes + 2))) return std::nullopt;
  return RdbPayload{.body = bytes.substr(0, body_bytes), .version = version, .formats = formats};
}

Status ReadRdbValue(const RdbPayload& payload, RdbVisitor& visitor) {
  ByteInput input(payload.body);
  RdbDecoder in(input, UINT64_MAX, visitor);
  try {
    const std::uint8_t type = in.Byte();
    if (payload.formats == RdbFormats::kRedis70 && !IsTypeOfRedis70(type)) {
      ThrowRdbFault("unknown type " + std::to_string(type));
    }
    ReadValueOfType(type, DialectOf(payload.version), payload.formats, in, visitor);
    return {};
  } catch (RdbFault& fault) {
    return MakeError(ErrorCode::kCorruption, std::move(fault.reason));
  }
}

Status ReadRdbLibraries(const RdbPayload& payload, RdbVisitor& visitor) {
  ByteInput input(payload.body);
  RdbDecoder in(input, UINT64_MAX, visitor);
  try {
    while (!input.Peek().empty()) {
      if (in.Byte() != kRdbLibraryOpcode) {
        return MakeError(ErrorCode::kInvalidArgument, "not a library of functions");
      }
      visitor.OnLibrary(in.String());
    }
    return {};
  } catch (RdbFault& fault) {
    return MakeError(ErrorCode::kCorruption, std::move(fault.reason));
  }
}

}  // namespace seshat
