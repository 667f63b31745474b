// Commands on strings as arrays of bits. Bit 0 is the highest one of the first byte.
// Source: Redis 7.0, bitops.c.
#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <cstring>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

// `unit` bits wide steps, for offsets like "#3". 0: no such offsets.
std::uint64_t ToBitOffset(std::string_view text, int unit) {
  const bool counts_units = unit > 0 && text.starts_with('#');
  const std::optional<std::int64_t> number = ParseInteger(text.substr(counts_units ? 1 : 0));
  std::int64_t offset = number.value_or(-1);
  if (__builtin_mul_overflow(offset, counts_units ? unit : 1, &offset) || offset < 0 ||
      static_cast<std::uint64_t>(offset) / 8 >= kStringBytesMax) {
    ThrowError("ERR bit offset is not an integer or out of range");
  }
  return static_cast<std::uint64_t>(offset);
}

// Exactly `count` bytes: behind the end there are zeros.
std::string ReadPadded(StringValue& text, std::uint64_t offset, std::size_t count) {
  std::string bytes;
  bytes.reserve(count);
  while (bytes.size() < count && offset + bytes.size() < text.size()) {
    bytes.append(text.PieceAt(offset + bytes.size()).substr(0, count - bytes.size()));
  }
  bytes.resize(count);
  return bytes;
}

std::uint8_t ByteAt(StringValue& text, std::uint64_t offset) {
  return offset < text.size() ? static_cast<std::uint8_t>(text.PieceAt(offset)[0]) : 0;
}

std::uint64_t WordAt(const char* bytes) {
  std::uint64_t word = 0;
  std::memcpy(&word, bytes, sizeof word);
  return word;
}

Reply GetBit(Transaction& txn, Arguments args) {
  const std::uint64_t offset = ToBitOffset(args[2], 0);
  StringValue text(txn, args[1]);
  return Reply::Integer((ByteAt(text, offset / 8) >> (7 - offset % 8)) & 1);
}

Reply SetBit(Transaction& txn, Arguments args) {
  constexpr std::string_view kNoBit = "ERR bit is not an integer or out of range";
  const std::uint64_t offset = ToBitOffset(args[2], 0);
  const std::int64_t bit = ToInteger(args[3], kNoBit);
  if (bit != 0 && bit != 1) ThrowError(kNoBit);
  StringValue text(txn, args[1]);
  const int shift = static_cast<int>(7 - offset % 8);
  const std::uint8_t byte = ByteAt(text, offset / 8);
  const int old = (byte >> shift) & 1;
  text.GrowTo(offset / 8 + 1);
  if (old != bit) {
    const char changed = static_cast<char>(byte ^ (1 << shift));
    text.Write(offset / 8, std::string_view(&changed, 1));
  }
  return Reply::Integer(old);
}

// --- Looking through a range.

bool IsInBits(std::string_view unit) {
  return ToChoice<bool>(unit, {{"bit", true}, {"byte", false}});
}

// In bits, whatever the client counts in.
IndexRange ToBitRange(std::int64_t first, std::int64_t last, bool in_bits, std::uint64_t size) {
  if (in_bits) return ToIndexRange(first, last, size * 8);
  const IndexRange bytes = ToIndexRange(first, last, size);
  return {.begin = bytes.begin * 8, .end = bytes.end * 8};
}

// The first processors of x86-64 lack the instruction, so the compiler would not use it.
#ifdef __x86_64__
[[gnu::target_clones("popcnt", "default")]]
#endif
std::int64_t CountBits(std::string_view bytes) {
  std::int64_t count = 0;
#pragma GCC unroll 8
  for (; bytes.size() >= 8; bytes.remove_prefix(8)) count += std::popcount(WordAt(bytes.data()));
  for (char c : bytes) count += std::popcount(static_cast<std::uint8_t>(c));
  return count;
}

// Redis 7.0 answers for a missing key, or fails on its type, before it reads the range.
bool IsMissingIn70(Transaction& txn, std::string_view key, std::optional<StringValue>& text) {
  return !txn.IsRedis74() && !text.emplace(txn, key).exists();
}

Reply BitCount(Transaction& txn, Arguments args) {
  std::optional<StringValue> found;
  if (IsMissingIn70(txn, args[1], found)) return Reply::Integer(0);
  if (args.size() == 3 || args.size() > 5) ThrowSyntaxError();
  const std::int64_t first = args.size() > 2 ? ToInteger(args[2]) : 0;
  const std::int64_t last = args.size() > 2 ? ToInteger(args[3]) : -1;
  const bool is_reversed = first < 0 && last < 0 && first > last;
  if (is_reversed && !txn.IsRedis74()) return Reply::Integer(0);
  const bool in_bits = args.size() == 5 && IsInBits(args[4]);
  StringValue& text = found ? *found : found.emplace(txn, args[1]);
  if (is_reversed) return Reply::Integer(0);
  const IndexRange range = ToBitRange(first, last, in_bits, text.size());
  if (range.empty()) return Reply::Integer(0);

  const std::uint64_t end = (range.end + 7) / 8;
  txn.budget().StepOver(end - range.begin / 8);
  std::int64_t count = 0;
  for (std::uint64_t at = range.begin / 8; at < end;) {
    const std::string_view piece = text.PieceAt(at).substr(0, end - at);
    count += CountBits(piece);
    at += piece.size();
  }
  // Of the bytes at the edges, less what is outside.
  const int before = ByteAt(text, range.begin / 8) & ~(0xff >> (range.begin % 8));
  const int behind = ByteAt(text, end - 1) & ((1 << (end * 8 - range.end)) - 1);
  count -=
      std::popcount(static_cast<unsigned>(before)) + std::popcount(static_cast<unsigned>(behind));
  return Reply::Integer(count);
}

// The first bit in `range` that is `bit`.
std::optional<std::uint64_t> FindBit(StringValue& text, IndexRange range, bool bit) {
  const char other = bit ? '\0' : '\xff';  // a byte without such a bit
  std::uint64_t at = range.begin / 8;
  // The first byte may have one before the range.
  const auto first =
      static_cast<std::uint8_t>((ByteAt(text, at) ^ other) & (0xff >> (range.begin % 8)));
  std::uint64_t found = at * 8 + static_cast<std::uint64_t>(std::countl_zero(first));
  for (++at; first == 0 && at * 8 < range.end;) {
    const std::string_view piece = text.PieceAt(at);
    std::size_t next = 0;
    while (next + 8 <= piece.size() && WordAt(&piece[next]) == (bit ? 0 : UINT64_MAX)) next += 8;
    next = piece.find_first_not_of(other, next);
    if (next != std::string_view::npos) {
      const auto byte = static_cast<std::uint8_t>(piece[next] ^ other);
      found = (at + next) * 8 + static_cast<std::uint64_t>(std::countl_zero(byte));
      break;
    }
    at += piece.size();
    found = at * 8;
  }
  return found < range.end ? std::optional(found) : std::nullopt;
}

Reply BitPos(Transaction& txn, Arguments args) {
  const std::int64_t bit = ToInteger(args[2]);
  if (bit != 0 && bit != 1) ThrowError("ERR The bit argument must be 1 or 0.");
  std::optional<StringValue> value;
  if (IsMissingIn70(txn, args[1], value)) return Reply::Integer(bit == 1 ? -1 : 0);
  if (args.size() > 6) ThrowSyntaxError();
  const std::int64_t first = args.size() > 3 ? ToInteger(args[3]) : 0;
  const bool in_bits = args.size() == 6 && IsInBits(args[5]);
  const std::int64_t last = args.size() > 4 ? ToInteger(args[4]) : -1;
  StringValue& text = value ? *value : value.emplace(txn, args[1]);
  if (!text.exists()) return Reply::Integer(bit == 1 ? -1 : 0);
  const IndexRange range = ToBitRange(first, last, in_bits, text.size());
  if (range.empty()) return Reply::Integer(-1);
  const std::optional<std::uint64_t> found = FindBit(text, range, bit == 1);
  txn.budget().StepOver((found.value_or(range.end) - range.begin) / 8);
  if (found) return Reply::Integer(static_cast<std::int64_t>(*found));
  // Without an end, the string goes on with zeros.
  const bool goes_on = bit == 0 && args.size() <= 4;
  return Reply::Integer(goes_on ? static_cast<std::int64_t>(range.end) : -1);
}

// --- BITOP.

template <typename Operation>
void Combine(std::string& result, std::string_view other) {
  // The compiler makes vector instructions of a loop over a block that nothing else can alias.
  std::array<char, 64> block;
  char* const out = result.data();
  std::size_t at = 0;
  for (; at + block.size() <= other.size(); at += block.size()) {
    std::memcpy(block.data(), out + at, block.size());
    for (std::size_t i = 0; i < block.size(); ++i) block[i] = Operation()(block[i], other[at + i]);
    std::memcpy(out + at, block.data(), block.size());
  }
  for (; at < other.size(); ++at) out[at] = Operation()(out[at], other[at]);
}

Reply BitOp(Transaction& txn, Arguments args) {
  using Operation = void (*)(std::string&, std::string_view);
  // Null: NOT.
  const auto operation = ToChoice<Operation>(args[1], {{"and", Combine<std::bit_and<char>>},
                                                       {"or", Combine<std::bit_or<char>>},
                                                       {"xor", Combine<std::bit_xor<char>>},
                                                       {"not", nullptr}});
  if (operation == nullptr && args.size() != 4) {
    ThrowError("ERR BITOP NOT must be called with a single source key.");
  }
  std::vector<StringValue> sources;
  std::uint64_t size = 0;
  for (std::string_view key : args.subspan(3)) {
    size = std::max(size, sources.emplace_back(txn, key).size());
  }
  txn.CheckKeySize(args[2]);
  const auto combine = [&](std::uint64_t at, std::size_t count) {
    txn.budget().StepOver(count * sources.size());
    std::string block = ReadPadded(sources[0], at, count);
    if (operation == nullptr) {
      Combine<std::bit_xor<char>>(block, std::string(count, '\xff'));
      return block;
    }
    for (StringValue& source : std::span(sources).subspan(1)) {
      operation(block, ReadPadded(source, at, count));
    }
    return block;
  };
  if (size == 0) {
    txn.Delete(args[2]);
  } else {
    SetString(txn, args[2], size, combine);
  }
  return Reply::Integer(static_cast<std::int64_t>(size));
}

// --- BITFIELD: integers of 1 to 64 bits, at any bit.

__extension__ using Int128 = __int128;
__extension__ using UInt128 = unsigned __int128;

enum class Overflow { kWrap, kSaturate, kFail };

struct Field {
  bool is_signed = false;
  int bits = 0;
  std::uint64_t offset = 0;
};

struct FieldOperation {
  enum class Kind { kGet, kSet, kIncrBy };
  Kind kind = Kind::kGet;
  Field field = {};
  std::int64_t operand = 0;
  Overflow overflow = Overflow::kWrap;
};

Field ToField(std::string_view type, std::string_view offset) {
  const bool is_signed = type.starts_with('i');
  const std::int64_t bits =
      is_signed || type.starts_with('u') ? ParseInteger(type.substr(1)).value_or(0) : 0;
  if (bits < 1 || bits > (is_signed ? 64 : 63)) {
    ThrowError(
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but "
        "i64 is.");
  }
  const int width = static_cast<int>(bits);
  return {.is_signed = is_signed, .bits = width, .offset = ToBitOffset(offset, width)};
}

std::vector<FieldOperation> ToFieldOperations(Arguments args) {
  using enum Overflow;
  std::vector<FieldOperation> operations;
  Overflow overflow = kWrap;
  for (OptionCursor cursor(args, 2); !cursor.empty();) {
    if (cursor.Take("overflow", 1)) {
      overflow =
          ToChoice<Overflow>(cursor.Next(), {{"wrap", kWrap}, {"sat", kSaturate}, {"fail", kFail}},
                             "ERR Invalid OVERFLOW type specified");
      continue;
    }
    FieldOperation& operation = operations.emplace_back(FieldOperation{.overflow = overflow});
    if (cursor.Take("set", 3)) {
      operation.kind = FieldOperation::Kind::kSet;
    } else if (cursor.Take("incrby", 3)) {
      operation.kind = FieldOperation::Kind::kIncrBy;
    } else {
      cursor.Expect("get", 2);
    }
    const Arguments field = cursor.Next(2);
    operation.field = ToField(field[0], field[1]);
    if (operation.kind != FieldOperation::Kind::kGet) operation.operand = cursor.NextInteger();
  }
  return operations;
}

// The bytes that a field touches: at most 9.
struct FieldBytes {
  explicit FieldBytes(const Field& field)
      : offset(field.offset / 8),
        count((field.offset % 8 + static_cast<std::uint64_t>(field.bits) + 7) / 8),
        shift(static_cast<int>(count * 8 - field.offset % 8) - field.bits) {}

  std::uint64_t offset = 0;
  std::size_t count = 0;
  int shift = 0;  // how far the field's last bit is from the last of these bits
};

std::int64_t ToFieldValue(const Field& field, std::uint64_t low_bits) {
  const int unused = 64 - field.bits;
  const std::uint64_t high = low_bits << unused;
  return field.is_signed ? static_cast<std::int64_t>(high) >> unused
                         : static_cast<std::int64_t>(high >> unused);
}

std::int64_t ReadField(StringValue& text, const Field& field) {
  const FieldBytes at(field);
  UInt128 number = 0;
  for (char c : ReadPadded(text, at.offset, at.count)) {
    number = number << 8 | static_cast<std::uint8_t>(c);
  }
  return ToFieldValue(field, static_cast<std::uint64_t>(number >> at.shift));
}

void WriteField(StringValue& text, const Field& field, std::int64_t value) {
  const FieldBytes at(field);
  const UInt128 mask = ((UInt128{1} << field.bits) - 1) << at.shift;
  const UInt128 bits = UInt128{static_cast<std::uint64_t>(value)} << at.shift & mask;
  std::string bytes = ReadPadded(text, at.offset, at.count);
  for (std::size_t i = 0; i < at.count; ++i) {
    const std::size_t right = 8 * (at.count - 1 - i);
    bytes[i] = static_cast<char>((bytes[i] & ~static_cast<int>(mask >> right)) |
                                 static_cast<int>(bits >> right & 0xff));
  }
  text.Write(at.offset, bytes);
}

// `wanted` as the field can hold it; nothing if it does not fit and may not be changed.
// Redis saturates a SET of numbers next to -2^63 at the upper end. That is an overflow of its own,
// so it is not followed here.
std::optional<std::int64_t> Fit(const Field& field, Int128 wanted, Overflow overflow) {
  const Int128 max = (Int128{1} << (field.bits - (field.is_signed ? 1 : 0))) - 1;
  const Int128 min = field.is_signed ? -max - 1 : 0;
  if (wanted >= min && wanted <= max) return static_cast<std::int64_t>(wanted);
  switch (overflow) {
    case Overflow::kFail:
      return std::nullopt;
    case Overflow::kSaturate:
      return static_cast<std::int64_t>(wanted > max ? max : min);
    case Overflow::kWrap:
      break;
  }
  return ToFieldValue(field, static_cast<std::uint64_t>(wanted));
}

Reply ChangeField(StringValue& text, const FieldOperation& operation) {
  const Field& field = operation.field;
  const std::int64_t old = ReadField(text, field);
  const bool is_set = operation.kind == FieldOperation::Kind::kSet;
  Int128 wanted = is_set ? operation.operand : Int128{old} + operation.operand;
  // A negative number is a very large one to an unsigned field.
  if (is_set && !field.is_signed) wanted = static_cast<std::uint64_t>(operation.operand);
  const std::optional<std::int64_t> fitting = Fit(field, wanted, operation.overflow);
  if (!fitting.has_value()) return Reply::Null();
  if (*fitting != old) WriteField(text, field, *fitting);
  return Reply::Integer(is_set ? old : *fitting);
}

Reply BitField(Transaction& txn, Arguments args) {
  const std::vector<FieldOperation> operations = ToFieldOperations(args);
  StringValue text(txn, args[1]);
  std::uint64_t written = 0;
  for (const FieldOperation& operation : operations) {
    if (operation.kind == FieldOperation::Kind::kGet) continue;
    const FieldBytes at(operation.field);
    written = std::max(written, at.offset + at.count);
  }
  // Redis makes room for all of it first, also for what then fails.
  if (written > 0) text.GrowTo(written);
  std::vector<Reply> replies;
  for (const FieldOperation& operation : operations) {
    replies.push_back(operation.kind == FieldOperation::Kind::kGet
                          ? Reply::Integer(ReadField(text, operation.field))
                          : ChangeField(text, operation));
  }
  return Reply::Array(std::move(replies));
}

Reply BitFieldRo(Transaction& txn, Arguments args) {
  for (const FieldOperation& operation : ToFieldOperations(args)) {
    if (operation.kind == FieldOperation::Kind::kGet) continue;
    ThrowError("ERR BITFIELD_RO only supports the GET subcommand");
  }
  return BitField(txn, args);
}

std::optional<KeyUse> UseOfBitField(Arguments args) {
  OptionCursor cursor(args, 2);
  while (!cursor.empty()) {
    const bool is_get = cursor.Take("get", 2);
    if (!is_get && !cursor.Take("overflow", 1)) return std::nullopt;
    cursor.Next(is_get ? 2 : 1);
  }
  return KeyUse{.reads = true};
}

}  // namespace

std::span<const CommandSpec> BitmapCommands() {
  constexpr auto kBitmap = AclCategory::kBitmap;
  constexpr DataPolicy kBitFieldPolicy{
      .event = "setbit",
      .only_reads = [](Arguments args) { return UseOfBitField(args).has_value(); },
      .lesser_use = UseOfBitField};

  static constexpr CommandSpec kCommands[] = {
      {"bitcount", -2, kReads, kBitmap, {1, 1, 1}, BitCount},
      {"bitfield", -2, kGrows, kBitmap, {1, 1, 1}, BitField, {}, kBitFieldPolicy},
      {"bitfield_ro", -2, kReadsFast, kBitmap, {1, 1, 1}, BitFieldRo},
      {"bitop", -4, kGrows, kBitmap, {2, -1, 1}, BitOp, {}, {.event = "set"}},
      {"bitpos", -3, kReads, kBitmap, {1, 1, 1}, BitPos},
      {"getbit", 3, kReadsFast, kBitmap, {1, 1, 1}, GetBit},
      {"setbit", 4, kGrows | kTerse, kBitmap, {1, 1, 1}, SetBit},
  };
  return kCommands;
}

}  // namespace seshat
