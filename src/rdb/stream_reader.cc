// Streams in RDB files. Each generation adds to the one before: 2 has counters, 3 the time at which
// a consumer last got an entry, 4 idempotent producers, and 5 entries that XNACK has released.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "compact_block.h"
#include "seshat/base/big_endian.h"
#include "value_reader.h"

namespace seshat {
namespace {

// The flags of an entry.
constexpr std::uint64_t kEntryIsRemoved = 1;
constexpr std::uint64_t kEntryHasFirstFields = 2;  // those of the block's first entry

constexpr std::size_t kNoConsumer = SIZE_MAX;

void RequireOfStream(bool holds) {
  if (!holds) ThrowRdbFault("invalid stream");
}

RdbStreamId IdOfBytes(std::string_view bytes) {
  RequireOfStream(bytes.size() == 16);
  return {.ms = ReadBigEndian64(bytes), .sequence = ReadBigEndian64(bytes.substr(8))};
}

template <typename Named>
void RequireDistinctNames(const std::vector<Named>& all) {
  std::vector<std::string_view> names;
  for (const Named& each : all) names.push_back(each.name);
  std::ranges::sort(names);
  RequireOfStream(std::ranges::adjacent_find(names) == names.end());
}

// Threads: owned by its user.
class StreamReader {
 public:
  StreamReader(int generation, RdbDecoder& in, RdbVisitor& visitor)
      : generation_(generation), in_(in), visitor_(visitor) {}

  void Read();

 private:
  void ReadBlock();
  void ReadGroup(RdbGroup& group);
  void ReadPendingOf(std::size_t consumer, std::uint64_t count, RdbGroup& group);
  void ReadReleased(RdbGroup& group);
  void SkipProducers();
  std::int64_t EntriesUpTo(RdbStreamId id) const;

  RdbStreamId Id() {
    const std::uint64_t ms = in_.Length();
    return {.ms = ms, .sequence = in_.Length()};
  }
  UnixMillis Time() { return UnixMillis{AtLeast(0, in_.Integer(8))}; }
  std::int64_t Number(std::int64_t least) {
    return AtLeast(least, static_cast<std::int64_t>(in_.Length()));
  }
  static std::int64_t AtLeast(std::int64_t least, std::int64_t number) {
    RequireOfStream(number >= least);
    return number;
  }

  const int generation_;
  RdbDecoder& in_;
  RdbVisitor& visitor_;
  RdbStream stream_;
  std::int64_t length_ = 0;
  RdbStreamId first_entry_;
  RdbStreamId last_entry_;
};

void StreamReader::Read() {
  for (std::uint64_t left = in_.Length(); left > 0; --left) ReadBlock();
  RequireOfStream(Number(0) == length_);
  stream_.last_id = Id();
  RequireOfStream(last_entry_ <= stream_.last_id);
  stream_.added_count = static_cast<std::uint64_t>(length_);
  if (generation_ >= 2) {
    Id();  // of the first entry
    stream_.highest_deleted = Id();
    stream_.added_count = static_cast<std::uint64_t>(Number(length_));
  }
  for (std::uint64_t left = in_.Length(); left > 0; --left) {
    ReadGroup(stream_.groups.emplace_back());
  }
  RequireDistinctNames(stream_.groups);
  if (generation_ >= 4) SkipProducers();
  visitor_.OnStream(stream_);
}

// Ids are differences from the block's first id.
void StreamReader::ReadBlock() {
  const RdbStreamId first = IdOfBytes(in_.String());
  CompactBlock block(CompactBlock::Encoding::kListpack, in_.String());
  const auto number = [&] { return static_cast<std::uint64_t>(block.Number()); };
  std::uint64_t left = number();
  left += number();  // those that were removed
  std::vector<std::string> first_fields;
  for (std::uint64_t count = number(); count > 0; --count) {
    visitor_.OnMemory(first_fields.emplace_back(block.Text()).size() + kRdbItemOverheadBytes);
  }
  number();  // ends them
  for (std::vector<std::string> fields; left > 0; --left) {
    const std::uint64_t flags = number();
    RdbStreamId id = first;
    id.ms += number();
    id.sequence += number();
    const bool has_first_fields = (flags & kEntryHasFirstFields) != 0;
    const std::uint64_t count = has_first_fields ? first_fields.size() : number();
    fields.clear();
    for (std::uint64_t i = 0; i < count; ++i) {
      fields.push_back(has_first_fields ? first_fields[i] : block.Text());
      fields.push_back(block.Text());
    }
    number();  // of its items
    if ((flags & kEntryIsRemoved) != 0) {
      for (const std::string& text : fields) visitor_.OnMemory(text.size() + kRdbItemOverheadBytes);
      continue;
    }
    RequireOfStream(!fields.empty() && id > last_entry_);
    if (length_++ == 0) first_entry_ = id;
    last_entry_ = id;
    visitor_.OnEntry(id, fields);
  }
}

void StreamReader::ReadGroup(RdbGroup& group) {
  group.name = in_.String();
  group.last_id = Id();
  group.entries_read = generation_ >= 2 ? Number(-1) : EntriesUpTo(group.last_id);
  for (std::uint64_t left = in_.Length(); left > 0; --left) {
    RdbPending& pending = group.pending.emplace_back();
    pending.id = IdOfBytes(in_.Bytes(16));
    pending.consumer = kNoConsumer;
    pending.delivered_at = Time();
    pending.deliveries = Number(0);
  }
  std::ranges::sort(group.pending, {}, &RdbPending::id);
  for (std::uint64_t left = in_.Length(); left > 0; --left) {
    RdbConsumer& consumer = group.consumers.emplace_back();
    consumer.name = in_.String();
    consumer.seen_at = Time();
    if (generation_ >= 3) consumer.active_at = UnixMillis{AtLeast(-1, in_.Integer(8))};
    ReadPendingOf(group.consumers.size() - 1, in_.Length(), group);
  }
  RequireDistinctNames(group.consumers);
  if (generation_ >= 5) ReadReleased(group);
  // The second of two equal ids has no owner either.
  RequireOfStream(std::ranges::count(group.pending, kNoConsumer, &RdbPending::consumer) == 0);
}

void StreamReader::ReadPendingOf(std::size_t consumer, std::uint64_t count, RdbGroup& group) {
  for (; count > 0; --count) {
    const RdbStreamId id = IdOfBytes(in_.Bytes(16));
    const auto found = std::ranges::lower_bound(group.pending, id, {}, &RdbPending::id);
    RequireOfStream(found != group.pending.end() && found->id == id &&
                    found->consumer == kNoConsumer);
    found->consumer = consumer;
  }
}

void StreamReader::ReadReleased(RdbGroup& group) {
  const std::uint64_t count = in_.Length();
  if (count == 0) return;
  const auto unnamed = static_cast<std::size_t>(
      std::ranges::find(group.consumers, "", &RdbConsumer::name) - group.consumers.begin());
  if (unnamed == group.consumers.size()) group.consumers.emplace_back();
  ReadPendingOf(unnamed, count, group);
}

void StreamReader::SkipProducers() {
  in_.Length();  // IDMP-DURATION
  in_.Length();  // IDMP-MAXSIZE
  std::uint64_t producers = in_.Length();
  if (producers > 0) visitor_.OnIgnored("the recent ids of XADD IDMP");
  for (; producers > 0; --producers) {
    in_.SkipString();
    for (std::uint64_t left = in_.Length(); left > 0; --left) {
      in_.SkipString();
      Id();
    }
  }
  in_.Length();  // ids added
  in_.Length();  // duplicates found
}

// The first generation has no count of what a group has read. It is known only at the ends.
std::int64_t StreamReader::EntriesUpTo(RdbStreamId id) const {
  if (length_ == 0 || id == stream_.last_id) return length_;
  if (id > first_entry_) return -1;
  return id == first_entry_ ? 1 : 0;
}

}  // namespace

void ReadStreamValue(int generation, RdbDecoder& in, RdbVisitor& visitor) {
  StreamReader(generation, in, visitor).Read();
}

}  // namespace seshat
