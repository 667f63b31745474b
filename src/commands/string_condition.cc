#include "string_condition.h"

#include <fmt/format.h>
#define XXH_STATIC_LINKING_ONLY
#include <xxhash.h>

#include <cstddef>
#include <cstdint>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

constexpr std::size_t kDigestDigits = 16;

bool HasBytes(Transaction& txn, StringValue& value, std::string_view bytes) {
  if (value.size() != bytes.size()) return false;
  txn.budget().StepOver(bytes.size());
  for (std::uint64_t at = 0; at < bytes.size();) {
    const std::string_view piece = value.PieceAt(at);
    if (piece != bytes.substr(at, piece.size())) return false;
    at += piece.size();
  }
  return true;
}

}  // namespace

std::string DigestOf(Transaction& txn, StringValue& value) {
  txn.budget().StepOver(value.size());
  XXH3_state_t state{};
  XXH3_64bits_reset(&state);
  for (std::uint64_t at = 0; at < value.size();) {
    const std::string_view piece = value.PieceAt(at);
    XXH3_64bits_update(&state, piece.data(), piece.size());
    at += piece.size();
  }
  return fmt::format("{:016x}", XXH3_64bits_digest(&state));
}

std::optional<StringCondition> StringCondition::Take(OptionCursor& cursor) {
  if (cursor.Take("ifeq", 1)) return StringCondition{true, false, cursor.Next()};
  if (cursor.Take("ifne", 1)) return StringCondition{false, false, cursor.Next()};
  if (cursor.Take("ifdeq", 1)) return StringCondition{true, true, cursor.Next()};
  if (cursor.Take("ifdne", 1)) return StringCondition{false, true, cursor.Next()};
  return std::nullopt;
}

bool StringCondition::IsMetBy(Transaction& txn, StringValue value) const {
  if (!value.exists()) return !wants_equal;
  if (!is_digest) return HasBytes(txn, value, operand) == wants_equal;
  if (operand.size() != kDigestDigits) ThrowError("ERR must be exactly 16 hexadecimal characters");
  return EqualsIgnoringCase(operand, DigestOf(txn, value)) == wants_equal;
}

}  // namespace seshat
