#include "seshat/types/redis_dump.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/rdb/crc64.h"

namespace seshat {
namespace {

constexpr std::uint64_t kVersion = 10;

// How a value is laid out; its first byte.
enum class Form : std::uint8_t {
  kString = 0,
  kList = 1,
  kSet = 2,
  kHash = 4,
  kSortedSet = 5,
  kModule = 7,
  kStream = 19,
};

constexpr std::uint64_t kDumpedJsonModule = 0x45e25238df912c03;  // ReJSON-RL, version 3
constexpr char kDumpedModuleString = 5;

// How an entry of a stream is laid out.
constexpr std::uint64_t kHasFirstFields = 2;  // those of the block's first entry

// As many as Redis has in a block. It moves a whole one to remove an entry, so none is large.
constexpr std::uint64_t kBlockEntriesMax = 100;
constexpr std::size_t kBlockBytes = std::size_t{1} << 20;

constexpr std::size_t kListpackHeadBytes = 6;  // its size (4) and the number of its items (2)

void AppendLittleEndian(std::uint64_t value, std::size_t bytes, std::string& out) {
  for (std::size_t i = 0; i < bytes; ++i) out.push_back(static_cast<char>(value >> 8 * i));
}

// Behind an item of a listpack is its size, with 7 bits in a byte.
std::size_t BytesOfItemSize(std::size_t size) {
  return size <= 127 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5;
}

}  // namespace

std::string BeginDump(ValueType type, std::uint64_t count) {
  // In the order of ValueType.
  constexpr Form kForms[] = {Form::kString, Form::kList,   Form::kSet,   Form::kSortedSet,
                             Form::kHash,   Form::kStream, Form::kModule};
  static_assert(std::size(kForms) == std::size(kTypeNames));
  const Form form = kForms[static_cast<std::size_t>(type) - 1];
  std::string dump(1, static_cast<char>(form));
  if (form == Form::kModule) {
    AppendDumpedNumber(kDumpedJsonModule, dump);
    dump.push_back(kDumpedModuleString);
  } else if (form != Form::kString) {
    AppendDumpedNumber(count, dump);
  }
  return dump;
}

void AppendDumpedNumber(std::uint64_t number, std::string& dump) {
  if (number < 64) {
    dump.push_back(static_cast<char>(number));
  } else {
    dump.push_back('\x81');
    AppendBigEndian64(dump, number);
  }
}

void AppendDumpedText(std::string_view text, std::string& dump) {
  AppendDumpedNumber(text.size(), dump);
  dump += text;
}

void AppendDumpedScore(double score, std::string& dump) {
  AppendLittleEndian(std::bit_cast<std::uint64_t>(score), 8, dump);
}

void AppendDumpedId(StreamId id, std::string& dump) {
  AppendDumpedNumber(id.ms, dump);
  AppendDumpedNumber(id.sequence, dump);
}

void AppendDumpedTime(UnixMillis time, std::string& dump) {
  AppendLittleEndian(static_cast<std::uint64_t>(time.value), 8, dump);
}

// --- Hashes with field TTLs.

constexpr char kDumpedHashWithTtls = 24;
constexpr std::uint64_t kVersionOfFieldTtls = 12;

std::string BeginDumpWithFieldTtls(UnixMillis earliest, std::uint64_t count) {
  std::string dump(1, kDumpedHashWithTtls);
  AppendDumpedTime(earliest, dump);
  AppendDumpedNumber(count, dump);
  return dump;
}

void AppendDumpedFieldExpiry(UnixMillis expires_at, UnixMillis earliest, std::string& dump) {
  const std::int64_t offset = expires_at.value == 0 ? 0 : expires_at.value - earliest.value + 1;
  AppendDumpedNumber(static_cast<std::uint64_t>(offset), dump);
}

void SealDumpedValue(std::string& dump) {
  if (!dump.starts_with(kDumpedHashWithTtls)) return SealDump(dump);
  AppendLittleEndian(kVersionOfFieldTtls, 2, dump);
  AppendLittleEndian(Crc64(0, dump), 8, dump);
}

// --- Blocks of a stream.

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

void DumpedBlocks::Add(StreamId id, Arguments fields) {
  if (entry_count_ == kBlockEntriesMax || entries_.items.size() >= kBlockBytes) EndBlock();
  Listpack names;
  for (std::size_t i = 0; i < fields.size(); i += 2) names.Add(fields[i]);
  if (entry_count_++ == 0) {
    first_id_ = id;
    first_fields_ = names;
  }
  const bool has_first_fields = names.items == first_fields_.items;
  const std::size_t begin = entries_.count;
  entries_.Add(has_first_fields ? kHasFirstFields : 0);
  entries_.Add(id.ms - first_id_.ms);
  entries_.Add(id.sequence - first_id_.sequence);
  if (!has_first_fields) entries_.Add(fields.size() / 2);
  for (std::size_t i = 0; i < fields.size(); ++i) {
    if (!has_first_fields || i % 2 == 1) entries_.Add(fields[i]);
  }
  entries_.Add(entries_.count - begin);
}

void DumpedBlocks::EndBlock() {
  if (entry_count_ == 0) return;
  Listpack block;
  block.Add(entry_count_);
  block.Add(std::uint64_t{0});  // removed ones
  block.Add(first_fields_.count);
  block.Add(first_fields_);
  block.Add(std::uint64_t{0});  // ends them
  block.Add(std::exchange(entries_, {}));
  AppendDumpedText(BytesOf(first_id_), blocks_);
  AppendDumpedText(block.Sealed(), blocks_);
  ++block_count_;
  entry_count_ = 0;
}

std::string DumpedBlocks::TakeBlocks() {
  return std::exchange(blocks_, {});
}

void SealDump(std::string& dump) {
  AppendLittleEndian(kVersion, 2, dump);
  AppendLittleEndian(Crc64(0, dump), 8, dump);
}

}  // namespace seshat
