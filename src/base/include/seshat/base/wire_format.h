// Protobuf's wire format for the messages on the hot path, on top of protozero. They are written
// without a message object, and read as views into the bytes.
//
// Callers write fields in ascending order, so that the bytes equal those of the generated classes.
// No function here throws or asserts on malformed input. Source: protobuf encoding guide.
#pragma once

#include <protozero/types.hpp>
#include <protozero/varint.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace seshat {

using WireType = protozero::pbf_wire_type;

inline void AppendVarint(std::string& out, std::uint64_t value) {
  if (value < 0x80) return out.push_back(static_cast<char>(value));
  std::array<char, protozero::max_varint_length> bytes;
  out.append(bytes.data(), protozero::add_varint_to_buffer(bytes.data(), value));
}

// Appends a tag and the varint behind it in one step.
inline void AppendTagged(std::string& out, std::uint32_t field, WireType type,
                         std::uint64_t value) {
  std::array<char, std::size_t{2} * protozero::max_varint_length> bytes;
  int size = protozero::add_varint_to_buffer(bytes.data(), protozero::tag_and_type(field, type));
  size += protozero::add_varint_to_buffer(bytes.data() + size, value);
  out.append(bytes.data(), size);
}

// Absent when zero, as in proto3. Cast signed values, as int64 does.
inline void AppendVarintField(std::string& out, std::uint32_t field, std::uint64_t value) {
  if (value != 0) AppendTagged(out, field, WireType::varint, value);
}

// The tag and length of a bytes or message field; `size` bytes must follow.
inline void AppendBytesHeader(std::string& out, std::uint32_t field, std::size_t size) {
  AppendTagged(out, field, WireType::length_delimited, size);
}

// Present even when empty, as an element of a repeated field is.
inline void AppendBytesElement(std::string& out, std::uint32_t field, std::string_view bytes) {
  AppendBytesHeader(out, field, bytes.size());
  out.append(bytes);
}

inline void AppendBytesField(std::string& out, std::uint32_t field, std::string_view bytes) {
  if (!bytes.empty()) AppendBytesElement(out, field, bytes);
}

// Appends the length as a varint, then the bytes.
inline void AppendWithLength(std::string& out, std::string_view bytes) {
  AppendVarint(out, bytes.size());
  out.append(bytes);
}

inline std::size_t VarintFieldSize(std::uint32_t field, std::uint64_t value) {
  if (value == 0) return 0;
  return protozero::length_of_varint(field << 3) + protozero::length_of_varint(value);
}

inline std::size_t BytesElementSize(std::uint32_t field, std::size_t size) {
  return protozero::length_of_varint(field << 3) + protozero::length_of_varint(size) + size;
}

// What to do with a ten-byte varint that has more than 64 bits. Protobuf itself truncates it.
enum class VarintOverflow { kRefuse, kTruncate };

// Removes a varint from the front of `rest`. False if there is none.
// The readers are always inlined, so that a decoder keeps its position in registers.
[[gnu::always_inline]] inline bool TakeVarint(std::string_view& rest, std::uint64_t& value,
                                              VarintOverflow overflow = VarintOverflow::kRefuse) {
  if (!rest.empty() && static_cast<unsigned char>(rest.front()) < 0x80) {
    value = static_cast<unsigned char>(rest.front());
    rest.remove_prefix(1);
    return true;
  }
  const char* next = rest.data();
  try {
    value = protozero::decode_varint(&next, rest.data() + rest.size());
  } catch (const protozero::exception&) {
    return false;
  }
  const auto size = static_cast<std::size_t>(next - rest.data());
  rest.remove_prefix(size);
  return size < 10 || next[-1] <= 1 || overflow == VarintOverflow::kTruncate;
}

// Removes what AppendWithLength wrote from the front of `rest`. False if that is malformed.
[[gnu::always_inline]] inline bool TakeWithLength(
    std::string_view& rest, std::string_view& bytes,
    VarintOverflow overflow = VarintOverflow::kRefuse) {
  std::uint64_t size = 0;
  if (!TakeVarint(rest, size, overflow) || size > rest.size()) return false;
  bytes = rest.substr(0, size);
  rest.remove_prefix(size);
  return true;
}

struct WireField {
  bool is_varint() const { return type == WireType::varint; }
  bool is_bytes() const { return type == WireType::length_delimited; }

  std::uint32_t number = 0;
  WireType type = WireType::varint;
  std::uint64_t varint = 0;
  std::string_view bytes = {};  // a view into the message
};

// Reads the fields of one message. Groups are refused. It does not use protozero::pbf_reader, which
// truncates tags and lengths to 32 bits, and so accepts some damaged messages.
// Threads: owned by its user.
class WireReader {
 public:
  explicit WireReader(std::string_view message, VarintOverflow overflow = VarintOverflow::kRefuse)
      : rest_(message), overflow_(overflow) {}

  // False at the end and on malformed bytes; ok() tells which.
  [[gnu::always_inline]] bool Next(WireField& field) {
    if (!ok_ || rest_.empty()) return false;
    ok_ = Read(field);
    return ok_;
  }
  bool ok() const { return ok_; }

 private:
  [[gnu::always_inline]] bool Read(WireField& field) {
    std::uint64_t tag = 0;
    if (!TakeVarint(rest_, tag, overflow_) || tag > UINT32_MAX || tag >> 3 == 0) return false;
    field = {static_cast<std::uint32_t>(tag >> 3), static_cast<WireType>(tag & 7)};
    if (field.is_varint()) return TakeVarint(rest_, field.varint, overflow_);
    if (field.is_bytes()) return TakeWithLength(rest_, field.bytes, overflow_);
    if (field.type != WireType::fixed64 && field.type != WireType::fixed32) return false;
    const std::size_t size = field.type == WireType::fixed64 ? 8 : 4;
    if (size > rest_.size()) return false;
    rest_.remove_prefix(size);
    return true;
  }

  std::string_view rest_;
  const VarintOverflow overflow_;
  bool ok_ = true;
};

}  // namespace seshat
