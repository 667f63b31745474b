#include "checks/source_document.h"

#include <xxhash.h>

#include <cmath>
#include <cstddef>

#include "seshat/rdb/quoted_text.h"
#include "seshat/types/json_parser.h"
#include "seshat/types/redis_dump.h"

namespace seshat {
namespace {

// That of a string. It is more than the text of any document that can be stored.
constexpr std::size_t kDocumentTextBytesMax = std::size_t{512} << 20;

std::uint64_t HashOfJson(JsonValue value, std::uint64_t seed) {
  const auto hash_of = [&](std::string_view bytes) {
    return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
  };
  if (value.is_container()) {
    std::uint64_t hash = hash_of(value.TypeName());
    for (const JsonChildren::Child& child : value.children()) {
      hash += HashOfJson(child.value, value.is_array() ? hash : hash_of(child.name));
    }
    return hash;
  }
  if (value.is_double()) {
    const double number = value.ToDouble();
    if (std::trunc(number) == number && std::abs(number) < 0x1p63) {
      std::string integer;
      EncodeJsonInteger(static_cast<std::int64_t>(number), integer);
      return hash_of(integer);
    }
  }
  return hash_of(value.bytes());
}

}  // namespace

void SourceDocument::Append(std::string_view piece) {
  if (text_.size() <= kDocumentTextBytesMax) text_ += piece;
}

Result<std::uint64_t> SourceDocument::Digest() const {
  if (text_.size() > kDocumentTextBytesMax) {
    return MakeError(
        ErrorCode::kInvalidArgument,
        "a JSON document of more than " + std::to_string(kDocumentTextBytesMax >> 20) + " MiB");
  }
  try {
    CommandBudget unlimited;
    JsonWork work(unlimited, JsonWork::kUnitsOfDump);
    return HashOfJson(EncodeJsonText(text_, work).value(), 0);
  } catch (const CommandError& error) {
    return MakeError(ErrorCode::kInvalidArgument,
                     "a JSON document that cannot be stored: " + EscapedText(error.reply.text));
  }
}

std::string SourceDocument::Payload() const {
  std::string payload = BeginDump(ValueType::kJson, 0);
  AppendDumpedText(text_, payload);
  payload += kDumpedModuleEnd;
  SealDumpedValue(payload);
  return payload;
}

}  // namespace seshat
