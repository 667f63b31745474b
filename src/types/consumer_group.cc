#include "seshat/types/consumer_group.h"

#include <initializer_list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

std::string Packed(std::initializer_list<std::uint64_t> numbers) {
  std::string bytes;
  for (std::uint64_t number : numbers) AppendBigEndian64(bytes, number);
  return bytes;
}

// The n-th number of a value from the store.
std::uint64_t NumberAt(std::string_view value, std::size_t n) {
  if (value.size() < 8 * (n + 1)) ThrowCorruption("a consumer group does not decode");
  return ReadBigEndian64(value.substr(8 * n));
}

UnixMillis TimeAt(std::string_view value, std::size_t n) {
  return UnixMillis{static_cast<std::int64_t>(NumberAt(value, n))};
}

// Below kFeatureLevelRedis74 only one time is stored.
Consumer ReadConsumer(std::string_view value) {
  return {.number = NumberAt(value, 0),
          .seen_at = TimeAt(value, 1),
          .active_at = TimeAt(value, value.size() > 2 * sizeof(std::uint64_t) ? 2 : 1)};
}

PendingEntry ReadPending(std::string_view value) {
  return {.consumer = NumberAt(value, 0),
          .delivered_at = TimeAt(value, 1),
          .deliveries = static_cast<std::int64_t>(NumberAt(value, 2))};
}

std::uint64_t NumberOf(UnixMillis time) {
  return static_cast<std::uint64_t>(time.value);
}

}  // namespace

std::vector<std::string> GroupNames(const Stream& stream) {
  std::vector<std::string> names;
  stream.Elements(StreamPart::kGroups)
      .Visit({}, Direction::kAscending, [&](std::string_view name, std::string_view) {
        names.emplace_back(name);
        return true;
      });
  return names;
}

std::size_t ShiftGroupTimes(Keyspace& rows, Row& stream, std::uint64_t n, std::int64_t ms) {
  Tree tree(rows, DatabaseOf(stream.key), stream);
  Place place = tree.At(n);
  const auto is_in = [&](StreamPart part) {
    return place.key().starts_with(std::to_underlying(part));
  };
  if (!place.found() || is_in(StreamPart::kEntries)) return 0;
  std::string value(place.value());
  const std::size_t bytes = place.key().size() + value.size();
  const bool is_consumer = is_in(StreamPart::kConsumers);
  if (value.empty() || (!is_consumer && !is_in(StreamPart::kPending))) return bytes;
  const std::size_t end = is_consumer ? value.size() / 8 : 2;
  for (std::size_t i = 1; i < end; ++i) {
    value.replace(8 * i, 8, Packed({NumberOf(ShiftTime(TimeAt(value, i), ms))}));
  }
  tree.Assign(std::move(place), value);
  return bytes;
}

ConsumerGroup::ConsumerGroup(Stream& stream, std::string_view name) : stream_(stream), name_(name) {
  const auto value = stream.Elements(StreamPart::kGroups).Get(name);
  if (!value) return;
  number_ = NumberAt(*value, 0);
  position_ = {.last_id = {.ms = NumberAt(*value, 1), .sequence = NumberAt(*value, 2)},
               .entries_read = static_cast<std::int64_t>(NumberAt(*value, 3))};
}

StreamElements ConsumerGroup::Consumers() const {
  return stream_.Elements(StreamPart::kConsumers, Packed({number_}));
}

StreamElements ConsumerGroup::Pending(std::uint64_t of) const {
  return stream_.Elements(StreamPart::kPending, Packed({of}));
}

std::uint64_t ConsumerGroup::NextNumber() {
  StreamState state = stream_.state();
  ++state.last_number;
  stream_.SetState(state);
  return state.last_number;
}

void ConsumerGroup::Create(const GroupPosition& position) {
  number_ = NextNumber();
  MoveTo(position);
}

void ConsumerGroup::MoveTo(const GroupPosition& position) {
  position_ = position;
  stream_.Elements(StreamPart::kGroups)
      .Set(name_, Packed({number_, position.last_id.ms, position.last_id.sequence,
                          static_cast<std::uint64_t>(position.entries_read)}));
}

void ConsumerGroup::Destroy() {
  std::vector<std::uint64_t> consumers;
  VisitConsumers([&](auto, Consumer consumer) { consumers.push_back(consumer.number); });
  for (std::uint64_t consumer : consumers) {
    Pending(consumer).EraseFirst(PendingCount(consumer));
    stream_.Elements(StreamPart::kConsumerNames).Erase(Packed({consumer}));
  }
  Pending(number_).EraseFirst(PendingCount(number_));
  Consumers().EraseFirst(ConsumerCount());
  stream_.Elements(StreamPart::kGroups).Erase(name_);
  number_ = 0;
}

// --- Consumers.

std::optional<Consumer> ConsumerGroup::FindConsumer(std::string_view name) const {
  const auto value = Consumers().Get(name);
  if (!value) return std::nullopt;
  return ReadConsumer(*value);
}

std::string_view ConsumerGroup::NameOf(std::uint64_t consumer) const {
  const auto name = stream_.Elements(StreamPart::kConsumerNames).Get(Packed({consumer}));
  if (!name) ThrowCorruption("a consumer of a stream has no name");
  return *name;
}

void ConsumerGroup::VisitConsumers(
    const std::function<void(std::string_view name, Consumer)>& visit) const {
  Consumers().Visit({}, Direction::kAscending, [&](std::string_view name, std::string_view value) {
    visit(name, ReadConsumer(value));
    return true;
  });
}

void ConsumerGroup::Store(std::string_view name, const Consumer& consumer) {
  std::string value = Packed({consumer.number, NumberOf(consumer.seen_at)});
  if (stream_.IsRedis74()) value += Packed({NumberOf(consumer.active_at)});
  Consumers().Set(name, value);
}

std::uint64_t ConsumerGroup::See(std::string_view name, UnixMillis now, bool is_active) {
  if (const std::optional<Consumer> known = FindConsumer(name)) {
    Store(name, {known->number, now, is_active ? now : known->active_at});
    return known->number;
  }
  const std::uint64_t number = AddConsumer(name, now, is_active ? now : kNeverActive);
  stream_.Report("xgroup-createconsumer");
  return number;
}

std::uint64_t ConsumerGroup::AddConsumer(std::string_view name, UnixMillis seen_at,
                                         std::optional<UnixMillis> active_at) {
  const std::uint64_t number = NextNumber();
  Store(name, {number, seen_at, active_at.value_or(seen_at)});
  stream_.Elements(StreamPart::kConsumerNames).Set(Packed({number}), name);
  return number;
}

std::uint64_t ConsumerGroup::DeleteConsumer(std::string_view name) {
  const std::optional<Consumer> consumer = FindConsumer(name);
  if (!consumer) return 0;
  std::vector<StreamId> ids;
  VisitPending(consumer->number, {}, Direction::kAscending, [&](StreamId id, const auto&) {
    ids.push_back(id);
    return true;
  });
  for (StreamId id : ids) Pending(number_).Erase(BytesOf(id));
  Pending(consumer->number).EraseFirst(ids.size());
  stream_.Elements(StreamPart::kConsumerNames).Erase(Packed({consumer->number}));
  Consumers().Erase(name);
  return ids.size();
}

// --- What is pending.

std::optional<PendingEntry> ConsumerGroup::FindPending(StreamId id) const {
  const auto value = Pending(number_).Get(BytesOf(id));
  return value ? std::optional(ReadPending(*value)) : std::nullopt;
}

void ConsumerGroup::VisitPending(
    std::uint64_t of, const StreamIdRange& range, Direction direction,
    const std::function<bool(StreamId, const PendingEntry&)>& visit) const {
  const StreamId start = direction == Direction::kAscending ? range.first : range.last;
  Pending(of).Visit(BytesOf(start), direction, [&](std::string_view key, std::string_view value) {
    const StreamId id = ReadStreamId(key);
    if (id < range.first || id > range.last) return false;
    // A consumer's elements have no values: those are with its group's.
    return visit(id, ReadPending(of == number_ ? value : Pending(number_).Get(key).value_or("")));
  });
}

void ConsumerGroup::SetPending(StreamId id, const PendingEntry& entry) {
  const std::string key = BytesOf(id);
  const std::optional<PendingEntry> old = FindPending(id);
  Pending(number_).Set(key, Packed({entry.consumer, NumberOf(entry.delivered_at),
                                    static_cast<std::uint64_t>(entry.deliveries)}));
  if (old && old->consumer == entry.consumer) return;
  if (old) Pending(old->consumer).Erase(key);
  Pending(entry.consumer).Set(key, {});
}

bool ConsumerGroup::ErasePending(StreamId id) {
  const std::optional<PendingEntry> entry = FindPending(id);
  if (!entry) return false;
  Pending(entry->consumer).Erase(BytesOf(id));
  Pending(number_).Erase(BytesOf(id));
  return true;
}

}  // namespace seshat
