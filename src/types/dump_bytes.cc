#include "seshat/types/dump_bytes.h"

#include <algorithm>

#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

// Behind an item of a listpack is its size, with 7 bits in a byte.
std::size_t BytesOfItemSize(std::size_t size) {
  return size <= 127 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5;
}

}  // namespace

void FailAsBadFormat() {
  throw CommandError{Reply::Error("ERR Bad data format")};
}

void AppendLittleEndian(std::uint64_t value, std::size_t bytes, std::string& out) {
  for (std::size_t i = 0; i < bytes; ++i) out.push_back(static_cast<char>(value >> 8 * i));
}

std::optional<std::string> DumpBytes::ListpackItem() {
  const std::size_t left = size();
  const std::uint8_t code = Byte();
  std::string item;
  if (code == 0xff) return std::nullopt;
  if (code < 0x80) {
    item = std::to_string(code);
  } else if (code < 0xc0) {
    item = Take(code & 0x3f);
  } else if (code < 0xe0) {
    const auto number = static_cast<std::int64_t>(Below(code & 0x1f));
    item = std::to_string(number < 0x1000 ? number : number - 0x2000);
  } else if (code < 0xf0) {
    item = Take(Below(code & 0x0f));
  } else if (code == 0xf0) {
    item = Take(static_cast<std::uint32_t>(Integer(4)));
  } else if (code <= 0xf4) {
    item = std::to_string(Integer(code == 0xf4 ? 8 : code - 0xefU));
  } else {
    FailAsBadFormat();
  }
  Take(BytesOfItemSize(left - size()));
  return item;
}

void Listpack::Add(std::string_view text) {
  const std::size_t begin = items.size();
  if (text.size() < 64) {
    items.push_back(static_cast<char>(0x80 | text.size()));
  } else {
    items.push_back('\xf0');
    AppendLittleEndian(text.size(), 4, items);
  }
  items += text;
  EndItem(begin);
}

void Listpack::Add(std::uint64_t number) {
  const std::size_t begin = items.size();
  if (number < 128) {
    items.push_back(static_cast<char>(number));
  } else {
    items.push_back('\xf4');
    AppendLittleEndian(number, 8, items);
  }
  EndItem(begin);
}

void Listpack::Add(const Listpack& other) {
  items += other.items;
  count += other.count;
}

void Listpack::EndItem(std::size_t begin) {
  const std::size_t size = items.size() - begin;
  for (std::size_t left = BytesOfItemSize(size); left > 0; --left) {
    const bool is_first = left == BytesOfItemSize(size);
    items.push_back(static_cast<char>((size >> 7 * (left - 1) & 127) | (is_first ? 0 : 128)));
  }
  ++count;
}

std::string Listpack::Sealed() const {
  std::string bytes;
  AppendLittleEndian(kListpackHeadBytes + items.size() + 1, 4, bytes);
  AppendLittleEndian(std::min<std::size_t>(count, 65535), 2, bytes);  // or more
  return bytes + items + '\xff';
}

}  // namespace seshat
