// The reading half of redis_dump.h: collects what the RDB reader finds in a payload.
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

#include "seshat/keyspace/command_stops.h"
#include "seshat/rdb/quoted_text.h"
#include "seshat/rdb/rdb_reader.h"
#include "seshat/types/json_parser.h"
#include "seshat/types/redis_dump.h"

namespace seshat {
namespace {

// The memory of a payload's content, and what its parts count besides their bytes. These decide
// which payloads a log entry accepts, so they do not follow the sizes of our types.
constexpr std::uint64_t kDumpedBytesMax = std::uint64_t{512} << 20;
constexpr std::uint64_t kDumpedItemBytes = 32;
constexpr std::uint64_t kDumpedEntryBytes = 40;
constexpr std::uint64_t kDumpedGroupBytes = 152;
constexpr std::uint64_t kDumpedConsumerBytes = 136;
constexpr std::uint64_t kDumpedPendingBytes = 88;

[[noreturn]] void FailAsBadFormat() {
  ThrowError("ERR Bad data format");
}

RdbPayload OpenDump(std::string_view dump, RdbFormats formats) {
  const std::optional<RdbPayload> payload = OpenRdbPayload(dump, formats);
  if (!payload) ThrowError("ERR DUMP payload version or checksum are wrong");
  return *payload;
}

StreamId StreamIdOf(RdbStreamId id) {
  return {.ms = id.ms, .sequence = id.sequence};
}

// Threads: owned by its user.
class DumpCollector final : public RdbVisitor {
 public:
  DumpCollector(std::string_view key, const CommandBudget& budget) : key_(key), budget_(budget) {}

  DumpedValue& value() { return value_; }

  void OnLibrary(std::string_view code) override { Add(code); }
  void OnType(RdbType type) override;
  void OnStringPiece(std::string_view piece) override {
    OnMemory(piece.size());
    value_.items[0] += piece;
  }
  void OnElement(std::string_view element) override { Add(element); }
  void OnMember(std::string_view member, double score) override {
    Add(member);
    value_.scores.push_back(score);
  }
  void OnField(std::string_view field, std::string_view value, UnixMillis expires_at) override;
  void OnEntry(RdbStreamId id, std::span<const std::string> fields) override;
  void OnStream(const RdbStream& stream) override;
  void OnUnsupported(std::string_view what) override {
    ThrowError("ERR the payload for key " + QuotedText(key_) + " has " + std::string(what) +
               ", which is not supported");
  }
  // Counts memory before it is taken: a few compressed bytes can stand for many.
  void OnMemory(std::uint64_t bytes) override {
    if (bytes > room_) FailAsBadFormat();
    room_ -= bytes;
    budget_.Hold(bytes);
  }

 private:
  void Add(std::string_view item) {
    OnMemory(item.size() + kDumpedItemBytes);
    value_.items.emplace_back(item);
  }
  void AddGroup(const RdbGroup& from);

  const std::string_view key_;
  CommandBudget budget_;
  std::uint64_t room_ = kDumpedBytesMax;
  DumpedValue value_;
};

void DumpCollector::OnType(RdbType type) {
  constexpr ValueType kTypes[] = {ValueType::kString,    ValueType::kList, ValueType::kSet,
                                  ValueType::kSortedSet, ValueType::kHash, ValueType::kStream,
                                  ValueType::kJson};
  if (type == RdbType::kOther) return;
  value_.type = kTypes[static_cast<std::size_t>(type)];
  if (type == RdbType::kString || type == RdbType::kJson) Add("");
}

void DumpCollector::OnField(std::string_view field, std::string_view value, UnixMillis expires_at) {
  Add(field);
  Add(value);
  if (expires_at.value == 0 && value_.expires_at.empty()) return;
  value_.expires_at.resize(value_.items.size() / 2);
  value_.expires_at.back() = expires_at;
}

void DumpCollector::OnEntry(RdbStreamId id, std::span<const std::string> fields) {
  OnMemory(kDumpedEntryBytes);
  for (const std::string& text : fields) OnMemory(text.size() + kDumpedItemBytes);
  value_.stream.entries.push_back({.id = StreamIdOf(id), .fields = {fields.begin(), fields.end()}});
}

void DumpCollector::OnStream(const RdbStream& stream) {
  value_.stream.state = {.last_id = StreamIdOf(stream.last_id),
                         .highest_deleted = StreamIdOf(stream.highest_deleted),
                         .added_count = stream.added_count};
  for (const RdbGroup& group : stream.groups) AddGroup(group);
}

void DumpCollector::AddGroup(const RdbGroup& from) {
  OnMemory(from.name.size() + kDumpedGroupBytes + from.pending.size() * kDumpedPendingBytes);
  DumpedGroup& group = value_.stream.groups[from.name];
  group.position = {.last_id = StreamIdOf(from.last_id), .entries_read = from.entries_read};
  std::vector<DumpedConsumer*> consumers;
  for (const RdbConsumer& consumer : from.consumers) {
    OnMemory(consumer.name.size() + kDumpedConsumerBytes);
    consumers.push_back(&group.consumers[consumer.name]);
    consumers.back()->seen_at = consumer.seen_at;
    consumers.back()->active_at = consumer.active_at;
  }
  for (const RdbPending& pending : from.pending) {
    consumers[pending.consumer]->pending[StreamIdOf(pending.id)] = {
        .delivered_at = pending.delivered_at, .deliveries = pending.deliveries};
  }
}

void CheckDumpedItems(const DumpedValue& value) {
  if (value.type == ValueType::kString || value.type == ValueType::kStream) return;
  if (value.items.empty()) FailAsBadFormat();
  if (value.type == ValueType::kList) return;
  std::unordered_set<std::string_view> names;
  for (std::size_t i = 0; i < value.items.size(); i += value.type == ValueType::kHash ? 2 : 1) {
    if (!names.insert(value.items[i]).second) FailAsBadFormat();
  }
}

}  // namespace

DumpedValue ReadDump(std::string_view key, std::string_view dump, FeatureLevel level,
                     CommandBudget& budget) {
  const RdbFormats formats = level >= kFeatureLevelResilient    ? RdbFormats::kAll
                             : level >= kFeatureLevelLaterDumps ? RdbFormats::kWithoutJson
                                                                : RdbFormats::kRedis70;
  DumpCollector collector(key, budget);
  if (!ReadRdbValue(OpenDump(dump, formats), collector)) FailAsBadFormat();
  DumpedValue& value = collector.value();
  if (value.type == ValueType::kJson) {
    JsonWork work(budget, JsonWork::kUnitsOfDump);
    work.Hold(value.items[0].size());
    value.items[0] = EncodeJsonText(value.items[0], work).bytes;
  } else {
    CheckDumpedItems(value);
  }
  return std::move(value);
}

// Only the leader reads these, and logs the texts, so later versions need no feature level.
std::vector<std::string> ReadDumpedLibraries(std::string_view dump) {
  DumpCollector collector("", {});
  const Status status = ReadRdbLibraries(OpenDump(dump, RdbFormats::kAll), collector);
  if (status) return std::move(collector.value().items);
  if (status.error().code() == ErrorCode::kCorruption) FailAsBadFormat();
  ThrowError("ERR given type is not a function");
}

}  // namespace seshat
