#include "seshat/types/stream.h"

#include <algorithm>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/types/stream_counts.h"

namespace seshat {
namespace {

// Before each text of an entry is its size: 1 byte, or this one and 4 more.
constexpr std::size_t kLongText = 255;

[[noreturn]] void ThrowDamaged() {
  ThrowCorruption("an entry of a stream does not decode");
}

void AppendText(std::string_view text, std::string& out) {
  out.push_back(static_cast<char>(std::min(text.size(), kLongText)));
  if (text.size() >= kLongText) {
    out.resize(out.size() + 4);
    WriteBigEndian32(static_cast<std::uint32_t>(text.size()), out.data() + out.size() - 4);
  }
  out.append(text);
}

std::string_view TakeText(std::string_view& bytes) {
  std::size_t size = static_cast<unsigned char>(bytes[0]);
  bytes.remove_prefix(1);
  if (size == kLongText) {
    if (bytes.size() < 4) ThrowDamaged();
    size = ReadBigEndian32(bytes);
    bytes.remove_prefix(4);
  }
  if (size > bytes.size()) ThrowDamaged();
  const std::string_view text = bytes.substr(0, size);
  bytes.remove_prefix(size);
  return text;
}

Reply ReplyWith(Transaction& txn, StreamId id, std::string_view fields) {
  txn.CountReply(fields.size());
  std::vector<Reply> texts;
  while (!fields.empty()) texts.push_back(Reply::Bulk(std::string(TakeText(fields))));
  txn.Hold(0, 2 + texts.size());
  std::vector<Reply> entry(2);
  entry[0] = Reply::Bulk(TextOf(id));
  entry[1] = Reply::Array(std::move(texts));
  return Reply::Array(std::move(entry));
}

}  // namespace

// --- Elements.

StreamElements::StreamElements(Transaction& txn, Row* row, StreamPart part, std::string_view prefix)
    : txn_(txn), row_(row), prefix_(std::string(1, static_cast<char>(part)).append(prefix)) {}

std::uint64_t StreamElements::Count() const {
  if (row_ == nullptr) return 0;
  Tree all = tree();
  return all.Rank(all.Seek(PrefixEnd(prefix_))) - all.Rank(all.Seek(prefix_));
}

std::uint64_t StreamElements::CountBelow(std::string_view key) const {
  if (row_ == nullptr) return 0;
  Tree all = tree();
  return all.Rank(all.Seek(prefix_ + std::string(key))) - all.Rank(all.Seek(prefix_));
}

bool StreamElements::HaveBytes(std::uint64_t begin, std::uint64_t end, std::uint64_t bytes) const {
  Tree all = tree();
  return all.HaveValueBytes(all.At(all.Rank(all.Seek(prefix_)) + begin), end - begin, bytes);
}

std::optional<std::string_view> StreamElements::Get(std::string_view key) const {
  if (row_ == nullptr) return std::nullopt;
  const Place place = tree().Find(prefix_ + std::string(key));
  return place.found() ? std::optional(place.value()) : std::nullopt;
}

void StreamElements::Visit(std::string_view key, Direction direction, const Visitor& visit) const {
  if (row_ == nullptr) return;
  Tree all = tree();
  const std::string first = prefix_ + std::string(key);
  Place place = all.Seek(first);
  const bool ascending = direction == Direction::kAscending;
  if (!ascending && (!place.found() || place.key() != first)) all.Previous(place);
  while (place.found() && place.key().starts_with(prefix_) &&
         visit(place.key().substr(prefix_.size()), place.value())) {
    ascending ? all.Next(place) : all.Previous(place);
  }
}

void StreamElements::Set(std::string_view key, std::string_view value) {
  txn_.Touch(*row_);
  tree().Set(prefix_ + std::string(key), value);
}

bool StreamElements::Erase(std::string_view key) {
  txn_.Touch(*row_);
  return tree().Erase(prefix_ + std::string(key));
}

void StreamElements::EraseFirst(std::uint64_t count) {
  if (count == 0) return;
  txn_.Touch(*row_);
  Tree all = tree();
  const std::uint64_t begin = all.Rank(all.Seek(prefix_));
  all.EraseRange(begin, begin + count);
}

// --- What the stream remembers.

bool StreamSummary::HasGapFrom(StreamId id) const {
  return length > 0 && state.highest_deleted != StreamId() &&
         (is_redis74 || first_id <= state.highest_deleted) && id <= state.highest_deleted;
}

std::int64_t StreamSummary::AddedUpTo(StreamId id) const {
  const auto added = static_cast<std::int64_t>(state.added_count);
  if (added == 0 || (length == 0 && id <= state.last_id)) return added;
  if (is_redis74 && id != StreamId() && id < state.highest_deleted) return -1;
  if (id == state.last_id) return added;
  const bool has_gap = state.highest_deleted != StreamId() && state.highest_deleted >= first_id;
  if (id > state.last_id || id > first_id || has_gap) return -1;
  return static_cast<std::int64_t>(state.added_count - length + (id == first_id ? 1 : 0));
}

Stream::Stream(Transaction& txn, std::string_view key)
    : txn_(txn), key_(key), row_(txn.Find(key, ValueType::kStream)) {}

void Stream::Create() {
  row_ = &txn_.Create(key_, ValueType::kStream);
  txn_.rows().Edit(*row_).append(kStreamStateBytes, '\0');
  Tree::AddRoot(txn_.rows(), *row_, Order::kBytes);
}

StreamState Stream::state() const {
  if (row_ == nullptr) return {};
  const std::string_view bytes =
      std::string_view(row_->bytes).substr(HeadSize(row_->bytes) - kStreamStateBytes);
  return {.last_id = ReadStreamId(bytes),
          .highest_deleted = ReadStreamId(bytes.substr(16)),
          .added_count = ReadBigEndian64(bytes.substr(32)),
          .last_number = ReadBigEndian64(bytes.substr(40))};
}

void Stream::SetState(const StreamState& state) {
  txn_.Touch(*row_);
  std::string bytes = BytesOf(state.last_id) + BytesOf(state.highest_deleted);
  AppendBigEndian64(bytes, state.added_count);
  AppendBigEndian64(bytes, state.last_number);
  txn_.rows().Overwrite(*row_, HeadSize(row_->bytes) - kStreamStateBytes, bytes);
}

StreamSummary Stream::Summary() const {
  return {.state = state(),
          .length = Count(),
          .first_id = FindEnd(Direction::kAscending).value_or(StreamId()),
          .is_redis74 = IsRedis74()};
}

// --- Entries.

std::optional<StreamId> Stream::FindEnd(Direction from) const {
  std::optional<StreamId> id;
  const StreamId end = from == Direction::kAscending ? StreamId() : kHighestStreamId;
  Elements(StreamPart::kEntries).Visit(BytesOf(end), from, [&](std::string_view key, auto) {
    id = ReadStreamId(key);
    return false;
  });
  return id;
}

std::optional<Reply> Stream::FindEntry(StreamId id) const {
  const std::optional<std::string_view> fields = Elements(StreamPart::kEntries).Get(BytesOf(id));
  return fields ? std::optional(ReplyWith(txn_, id, *fields)) : std::nullopt;
}

std::vector<Reply> Stream::FindEntries(const StreamIdRange& range, Direction direction,
                                       std::uint64_t count, std::vector<StreamId>* ids) const {
  std::vector<Reply> entries;
  if (range.first > range.last) return entries;
  const StreamId start = direction == Direction::kAscending ? range.first : range.last;
  Elements(StreamPart::kEntries)
      .Visit(BytesOf(start), direction, [&](std::string_view key, std::string_view fields) {
        const StreamId id = ReadStreamId(key);
        if (id < range.first || id > range.last) return false;
        entries.push_back(ReplyWith(txn_, id, fields));
        if (ids != nullptr) ids->push_back(id);
        return entries.size() != count;
      });
  return entries;
}

void Stream::VisitEntries(const std::function<void(StreamId, Arguments fields)>& visit) const {
  const auto visit_bytes = [&](std::string_view key, std::string_view bytes) {
    std::vector<std::string_view> fields;
    while (!bytes.empty()) fields.push_back(TakeText(bytes));
    visit(ReadStreamId(key), fields);
    return true;
  };
  Elements(StreamPart::kEntries).Visit({}, Direction::kAscending, visit_bytes);
}

void Stream::Add(StreamId id, Arguments fields) {
  std::string texts;
  for (std::string_view text : fields) AppendText(text, texts);
  Elements(StreamPart::kEntries).Set(BytesOf(id), texts);
  StreamState changed = state();
  changed.last_id = id;
  changed.added_count = static_cast<std::uint64_t>(
      NextStreamCount(txn_, static_cast<std::int64_t>(changed.added_count)));
  SetState(changed);
}

bool Stream::Erase(StreamId id) {
  if (!Has(id)) return false;
  Elements(StreamPart::kEntries).Erase(BytesOf(id));
  StreamState changed = state();
  changed.highest_deleted = std::max(changed.highest_deleted, id);
  SetState(changed);
  return true;
}

}  // namespace seshat
