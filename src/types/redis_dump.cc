#include "seshat/types/redis_dump.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <optional>
#include <unordered_set>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/number_text.h"
#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

constexpr std::uint64_t kVersion = 10;
constexpr std::size_t kSealBytes = 10;  // version (2) and checksum (8), little-endian
constexpr std::size_t kReadBytesMax = std::size_t{512} << 20;

// How a value is laid out; its first byte.
enum class Form : std::uint8_t {
  kString = 0,
  kList = 1,
  kSet = 2,
  kSortedSetAsText = 3,
  kHash = 4,
  kSortedSet = 5,
  kListZiplist = 10,
  kIntset = 11,
  kSortedSetZiplist = 12,
  kHashZiplist = 13,
  kListOfZiplists = 14,
  kOldStream = 15,  // before Redis 7.0: without what was read, added and removed
  kHashListpack = 16,
  kSortedSetListpack = 17,
  kListOfListpacks = 18,
  kStream = 19,
};

// How an entry of a stream is laid out.
constexpr std::uint64_t kIsRemoved = 1;
constexpr std::uint64_t kHasFirstFields = 2;  // those of the block's first entry

// As many as Redis has in a block. It moves a whole one to remove an entry, so none is large.
constexpr std::uint64_t kBlockEntriesMax = 100;
constexpr std::size_t kBlockBytes = std::size_t{1} << 20;

// What a map needs for an element, beside its size.
constexpr std::size_t kNodeBytes = 48;

constexpr std::size_t kListpackHeadBytes = 6;  // its size (4) and the number of its items (2)

[[noreturn]] void FailAsBadFormat() {
  ThrowError("ERR Bad data format");
}

void AppendLittleEndian(std::uint64_t value, std::size_t bytes, std::string& out) {
  for (std::size_t i = 0; i < bytes; ++i) out.push_back(static_cast<char>(value >> 8 * i));
}

// Behind an item of a listpack is its size, with 7 bits in a byte.
std::size_t BytesOfItemSize(std::size_t size) {
  return size <= 127 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5;
}

// Bytes from outside, taken off one after the other. Too few are bad format.
// Threads: owned by its user.
class DumpBytes {
 public:
  explicit DumpBytes(std::string_view bytes) : rest_(bytes) {}

  std::size_t size() const { return rest_.size(); }
  std::string_view Take(std::uint64_t count) {
    if (count > rest_.size()) FailAsBadFormat();
    const std::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return taken;
  }
  std::uint8_t Byte() { return static_cast<std::uint8_t>(Take(1)[0]); }
  // The rest of a number whose highest bits are known.
  std::uint64_t Below(std::uint64_t high) { return high << 8 | Byte(); }
  // Little-endian, with a sign. Pre: 1 <= bytes <= 8.
  std::int64_t Integer(std::size_t bytes) {
    std::uint64_t value = 0;
    for (std::size_t i = 0; i < bytes; ++i) value |= std::uint64_t{Byte()} << 8 * i;
    const std::size_t unused = 64 - 8 * bytes;
    return static_cast<std::int64_t>(value << unused) >> unused;
  }
  StreamId Id() { return ReadStreamId(Take(16)); }
  // The next item of a listpack; none: that was all.
  std::optional<std::string> ListpackItem();

 private:
  std::string_view rest_;
};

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

// CRC-64 as Redis has it: polynomial 0xad93d23594c935a9, bits reflected.
std::uint64_t ChecksumOf(std::string_view bytes, std::uint64_t crc = 0) {
  static constexpr auto kTable = [] {
    std::array<std::uint64_t, 256> table{};
    for (std::uint64_t i = 0; i < table.size(); ++i) {
      std::uint64_t crc = i;
      for (int bit = 0; bit < 8; ++bit) {
        crc = (crc >> 1) ^ ((crc & 1) != 0 ? 0x95ac9329ac4bc9b5 : 0);
      }
      table[i] = crc;
    }
    return table;
  }();
  for (char c : bytes) crc = kTable[(crc ^ static_cast<unsigned char>(c)) & 0xff] ^ (crc >> 8);
  return crc;
}

// Threads: owned by its user.
class DumpReader {
 public:
  explicit DumpReader(std::string_view bytes, const CommandBudget& budget = {})
      : in_(bytes), budget_(budget) {}

  DumpedValue Read() {
    const auto form = static_cast<Form>(in_.Byte());
    value_.type = TypeOf(form);
    if (form == Form::kString) {
      Add(String());
      return std::move(value_);
    }
    if (value_.type == ValueType::kStream) {
      ReadStream(form);
      return std::move(value_);
    }
    ReadItems(form);
    if (value_.type == ValueType::kSortedSet && value_.scores.empty()) SplitScores();
    CheckItems();
    return std::move(value_);
  }

  std::vector<std::string> ReadLibraries() {
    while (in_.size() > 0) {
      if (static_cast<char>(in_.Byte()) != kDumpedLibrary) {
        ThrowError("ERR given type is not a function");
      }
      Add(String());
    }
    return std::move(value_.items);
  }

 private:
  static ValueType TypeOf(Form form);
  void ReadItems(Form form);
  void ReadElement(Form form);

  // Counts memory before it is taken: a few compressed bytes can stand for many.
  void Spend(std::uint64_t bytes) {
    if (bytes > room_) FailAsBadFormat();
    room_ -= bytes;
    budget_.Hold(bytes);
  }
  void Add(std::string item) {
    Spend(item.size() + sizeof(std::string));
    value_.items.push_back(std::move(item));
  }
  void Add(std::string_view item) { Add(std::string(item)); }
  void Add(std::int64_t number) { Add(std::to_string(number)); }

  std::uint64_t Length() { return Length(in_.Byte()); }
  std::uint64_t Length(std::uint8_t first);
  std::string String();
  std::string Decompress(DumpBytes compressed, std::uint64_t size);
  void AddZiplist(const std::string& ziplist);
  void AddListpack(const std::string& listpack);
  void AddIntset(const std::string& intset);
  void SplitScores();
  void CheckItems() const;

  void ReadStream(Form form);
  void ReadBlock();
  void ReadGroup(Form form, const StreamSummary& stream);
  // A place for what has a name, which comes first.
  template <typename T>
  T& AddNamed(std::map<std::string, T>& named);
  StreamId Id() {
    const std::uint64_t ms = Length();
    return {.ms = ms, .sequence = Length()};
  }
  UnixMillis Time() { return UnixMillis{AtLeast(0, in_.Integer(8))}; }
  std::int64_t Number(std::int64_t least) {
    return AtLeast(least, static_cast<std::int64_t>(Length()));
  }
  static std::int64_t AtLeast(std::int64_t least, std::int64_t number) {
    if (number < least) FailAsBadFormat();
    return number;
  }

  DumpBytes in_;
  CommandBudget budget_;
  std::uint64_t room_ = kReadBytesMax;
  DumpedValue value_;
};

ValueType DumpReader::TypeOf(Form form) {
  switch (form) {
    case Form::kString:
      return ValueType::kString;
    case Form::kList:
    case Form::kListZiplist:
    case Form::kListOfZiplists:
    case Form::kListOfListpacks:
      return ValueType::kList;
    case Form::kSet:
    case Form::kIntset:
      return ValueType::kSet;
    case Form::kHash:
    case Form::kHashZiplist:
    case Form::kHashListpack:
      return ValueType::kHash;
    case Form::kSortedSetAsText:
    case Form::kSortedSet:
    case Form::kSortedSetZiplist:
    case Form::kSortedSetListpack:
      return ValueType::kSortedSet;
    case Form::kOldStream:
    case Form::kStream:
      return ValueType::kStream;
  }
  FailAsBadFormat();
}

void DumpReader::ReadItems(Form form) {
  switch (form) {
    case Form::kListZiplist:
    case Form::kHashZiplist:
    case Form::kSortedSetZiplist:
      return AddZiplist(String());
    case Form::kHashListpack:
    case Form::kSortedSetListpack:
      return AddListpack(String());
    case Form::kIntset:
      return AddIntset(String());
    default:
      for (std::uint64_t left = Length(); left > 0; --left) ReadElement(form);
  }
}

void DumpReader::ReadElement(Form form) {
  if (form == Form::kListOfZiplists) return AddZiplist(String());
  if (form == Form::kListOfListpacks) {
    const std::uint64_t container = Length();
    if (container == 2) return AddListpack(String());
    if (container != 1) FailAsBadFormat();
  }
  Add(String());
  if (form == Form::kHash) Add(String());
  if (form == Form::kSortedSet) value_.scores.push_back(std::bit_cast<double>(in_.Integer(8)));
  if (form != Form::kSortedSetAsText) return;
  const std::uint8_t size = in_.Byte();
  Add(size == 255 ? "-inf" : size == 254 ? "inf" : size == 253 ? "nan" : in_.Take(size));
}

std::uint64_t DumpReader::Length(std::uint8_t first) {
  if (first < 0x40) return first;
  if (first < 0x80) return in_.Below(first & 0x3f);
  if (first == 0x80) return ReadBigEndian32(in_.Take(4));
  if (first == 0x81) return ReadBigEndian64(in_.Take(8));
  FailAsBadFormat();
}

std::string DumpReader::String() {
  const std::uint8_t first = in_.Byte();
  if (first < 0xc0) return std::string(in_.Take(Length(first)));
  if (first <= 0xc2) return std::to_string(in_.Integer(std::size_t{1} << (first - 0xc0)));
  if (first != 0xc3) FailAsBadFormat();
  const std::uint64_t compressed_size = Length();
  const std::uint64_t size = Length();
  return Decompress(DumpBytes(in_.Take(compressed_size)), size);
}

// LZF: literal bytes, and references to what was written before.
std::string DumpReader::Decompress(DumpBytes compressed, std::uint64_t size) {
  Spend(size);
  std::string text;
  while (compressed.size() > 0) {
    const std::uint8_t control = compressed.Byte();
    if (control < 32) {
      text += compressed.Take(control + 1U);
    } else {
      std::size_t length = control >> 5;
      if (length == 7) length += compressed.Byte();
      const std::uint64_t distance = compressed.Below(control & 0x1f) + 1;
      if (distance > text.size()) FailAsBadFormat();
      for (length += 2; length > 0; --length) text.push_back(text[text.size() - distance]);
    }
    if (text.size() > size) FailAsBadFormat();
  }
  if (text.size() != size) FailAsBadFormat();
  return text;
}

void DumpReader::AddZiplist(const std::string& ziplist) {
  DumpBytes in(ziplist);
  in.Take(10);  // sizes
  for (std::uint8_t before = in.Byte(); before != 0xff; before = in.Byte()) {
    if (before == 0xfe) in.Take(4);  // the size of the entry before
    const std::uint8_t code = in.Byte();
    if (code < 0x40) {
      Add(in.Take(code));
    } else if (code < 0x80) {
      Add(in.Take(in.Below(code & 0x3f)));
    } else if (code == 0x80) {
      Add(in.Take(ReadBigEndian32(in.Take(4))));
    } else if (code == 0xfe) {
      Add(in.Integer(1));
    } else if (code == 0xf0) {
      Add(in.Integer(3));
    } else if (code == 0xc0 || code == 0xd0 || code == 0xe0) {
      Add(in.Integer(std::size_t{2} << ((code >> 4) - 0xc)));
    } else if (code > 0xf0 && code < 0xfe) {
      Add(std::int64_t{code} - 0xf1);
    } else {
      FailAsBadFormat();
    }
  }
}

void DumpReader::AddListpack(const std::string& listpack) {
  DumpBytes in(listpack);
  in.Take(kListpackHeadBytes);
  while (std::optional<std::string> item = in.ListpackItem()) Add(*std::move(item));
}

void DumpReader::AddIntset(const std::string& intset) {
  DumpBytes in(intset);
  const std::int64_t bytes = in.Integer(4);
  if (bytes != 2 && bytes != 4 && bytes != 8) FailAsBadFormat();
  in.Take(4);  // how many
  while (in.size() > 0) Add(in.Integer(static_cast<std::size_t>(bytes)));
}

// Members and scores come in turn.
void DumpReader::SplitScores() {
  std::vector<std::string> members;
  if (value_.items.size() % 2 != 0) FailAsBadFormat();
  for (std::size_t i = 0; i < value_.items.size(); i += 2) {
    members.push_back(std::move(value_.items[i]));
    const std::optional<double> score = ParseDouble(value_.items[i + 1]);
    if (!score) FailAsBadFormat();
    value_.scores.push_back(*score);
  }
  value_.items = std::move(members);
}

void DumpReader::CheckItems() const {
  const std::vector<std::string>& items = value_.items;
  const std::size_t step = value_.type == ValueType::kHash ? 2 : 1;
  if (items.empty() || items.size() % step != 0) FailAsBadFormat();
  for (double score : value_.scores) {
    if (std::isnan(score)) FailAsBadFormat();
  }
  if (value_.type == ValueType::kList) return;
  std::unordered_set<std::string_view> names;
  for (std::size_t i = 0; i < items.size(); i += step) {
    if (!names.insert(items[i]).second) FailAsBadFormat();
  }
}

// --- Streams.

void DumpReader::ReadStream(Form form) {
  const std::vector<DumpedEntry>& entries = value_.stream.entries;
  StreamState& state = value_.stream.state;
  for (std::uint64_t left = Length(); left > 0; --left) ReadBlock();
  const std::int64_t length = Number(0);
  state.last_id = Id();
  state.added_count = static_cast<std::uint64_t>(length);
  if (form == Form::kStream) {
    Id();  // of the first entry
    state.highest_deleted = Id();
    state.added_count = static_cast<std::uint64_t>(Number(length));
  }
  StreamSummary summary{.state = state, .length = entries.size()};
  if (summary.length != static_cast<std::uint64_t>(length)) FailAsBadFormat();
  if (!entries.empty()) {
    summary.first_id = entries.front().id;
    if (entries.back().id > state.last_id) FailAsBadFormat();
  }
  for (std::uint64_t left = Length(); left > 0; --left) ReadGroup(form, summary);
}

void DumpReader::ReadBlock() {
  const std::string first_id = String();
  if (first_id.size() != 16) FailAsBadFormat();
  const StreamId first = ReadStreamId(first_id);
  const std::string listpack = String();
  DumpBytes in(listpack);
  in.Take(kListpackHeadBytes);
  const auto text = [&] {
    std::optional<std::string> item = in.ListpackItem();
    if (!item) FailAsBadFormat();
    return *std::move(item);
  };
  const auto number = [&] {
    const std::optional<std::int64_t> value = ParseInteger(text());
    if (!value) FailAsBadFormat();
    return static_cast<std::uint64_t>(*value);
  };
  const auto keep = [&](std::vector<std::string>& texts, std::string kept) {
    Spend(kept.size() + sizeof(std::string));
    texts.push_back(std::move(kept));
  };

  std::uint64_t left = number();
  left += number();  // those that were removed
  std::vector<std::string> first_fields;
  for (std::uint64_t fields = number(); fields > 0; --fields) keep(first_fields, text());
  number();  // ends them
  for (; left > 0; --left) {
    const std::uint64_t flags = number();
    DumpedEntry entry;
    entry.id.ms = first.ms + number();
    entry.id.sequence = first.sequence + number();
    const bool has_first_fields = (flags & kHasFirstFields) != 0;
    const std::uint64_t fields = has_first_fields ? first_fields.size() : number();
    for (std::uint64_t i = 0; i < fields; ++i) {
      keep(entry.fields, has_first_fields ? first_fields[i] : text());
      keep(entry.fields, text());
    }
    number();  // of its items
    if ((flags & kIsRemoved) != 0) continue;
    std::vector<DumpedEntry>& entries = value_.stream.entries;
    const StreamId last = entries.empty() ? StreamId() : entries.back().id;
    if (entry.fields.empty() || entry.id <= last) FailAsBadFormat();
    Spend(sizeof(DumpedEntry));
    entries.push_back(std::move(entry));
  }
}

template <typename T>
T& DumpReader::AddNamed(std::map<std::string, T>& named) {
  std::string name = String();
  Spend(name.size() + sizeof(std::pair<std::string, T>) + kNodeBytes);
  const auto [place, is_new] = named.try_emplace(std::move(name));
  if (!is_new) FailAsBadFormat();
  return place->second;
}

void DumpReader::ReadGroup(Form form, const StreamSummary& stream) {
  DumpedGroup& group = AddNamed(value_.stream.groups);
  group.position.last_id = Id();
  group.position.entries_read =
      form == Form::kStream ? Number(-1) : stream.AddedUpTo(group.position.last_id);
  std::map<StreamId, PendingEntry> pending;  // of nobody yet
  for (std::uint64_t left = Length(); left > 0; --left) {
    Spend(sizeof(StreamId) + sizeof(PendingEntry) + kNodeBytes);
    const auto [place, is_new] = pending.try_emplace(in_.Id());
    if (!is_new) FailAsBadFormat();
    place->second.delivered_at = Time();
    place->second.deliveries = Number(0);
  }
  for (std::uint64_t left = Length(); left > 0; --left) {
    DumpedConsumer& consumer = AddNamed(group.consumers);
    consumer.seen_at = Time();
    for (std::uint64_t own = Length(); own > 0; --own) {
      auto entry = pending.extract(in_.Id());
      if (entry.empty()) FailAsBadFormat();
      consumer.pending.insert(std::move(entry));
    }
  }
  if (!pending.empty()) FailAsBadFormat();
}

// The dump without its seal.
std::string_view Unsealed(std::string_view dump) {
  const std::size_t size = dump.size() < kSealBytes ? 0 : dump.size() - kSealBytes;
  DumpBytes seal(dump.substr(size));
  if (dump.size() < kSealBytes || static_cast<std::uint16_t>(seal.Integer(2)) > kVersion ||
      static_cast<std::uint64_t>(seal.Integer(8)) != ChecksumOf(dump.substr(0, size + 2))) {
    ThrowError("ERR DUMP payload version or checksum are wrong");
  }
  return dump.substr(0, size);
}

}  // namespace

std::string BeginDump(ValueType type, std::uint64_t count) {
  constexpr Form kForms[] = {Form::kString, Form::kList,  Form::kSet, Form::kSortedSet,
                             Form::kHash,   Form::kStream};  // in the order of ValueType
  static_assert(std::size(kForms) == std::size(kTypeNames));
  const Form form = kForms[static_cast<std::size_t>(type) - 1];
  std::string dump(1, static_cast<char>(form));
  if (form != Form::kString) AppendDumpedNumber(count, dump);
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
  AppendLittleEndian(ChecksumOf(dump), 8, dump);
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

std::uint64_t Crc64(std::uint64_t crc, std::string_view bytes) {
  return ChecksumOf(bytes, crc);
}

void SealDump(std::string& dump) {
  AppendLittleEndian(kVersion, 2, dump);
  AppendLittleEndian(ChecksumOf(dump), 8, dump);
}

DumpedValue ReadDump(std::string_view dump, const CommandBudget& budget) {
  return DumpReader(Unsealed(dump), budget).Read();
}

std::vector<std::string> ReadDumpedLibraries(std::string_view dump) {
  return DumpReader(Unsealed(dump)).ReadLibraries();
}

}  // namespace seshat
