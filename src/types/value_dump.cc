#include "seshat/types/value_dump.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "seshat/types/consumer_group.h"
#include "seshat/types/hash.h"
#include "seshat/types/json_document.h"
#include "seshat/types/json_printer.h"
#include "seshat/types/list.h"
#include "seshat/types/redis_dump.h"
#include "seshat/types/sorted_set.h"
#include "seshat/types/stream.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

constexpr std::uint64_t kStringPieceBytes = 1 << 20;
constexpr char kValkeyHashWithTtls = 22;

// Threads: owned by its user.
class ValueDump {
 public:
  ValueDump(Transaction& txn, std::string_view key, DumpOutput& output)
      : txn_(txn), key_(key), output_(output) {}

  void Write(Row& row) {
    switch (ReadHead(row.bytes).type) {
      case ValueType::kString:
        return WriteString(row);
      case ValueType::kList:
        return WriteList();
      case ValueType::kSet:
        return WriteSet();
      case ValueType::kSortedSet:
        return WriteSortedSet();
      case ValueType::kHash:
        return WriteHash();
      case ValueType::kStream:
        return WriteStream();
      case ValueType::kJson:
        return WriteJson(row);
    }
  }

 private:
  void Begin(ValueType type, std::uint64_t count) { Begin(BeginDump(type, count)); }
  void Begin(const std::string& beginning) {
    out_ += beginning.front();
    if (output_.has_keys) AppendDumpedText(key_, out_);
    out_.append(beginning, 1);
  }

  void Drain() {
    if (output_.drain) output_.drain(out_);
  }

  // Returns true, so that a visit continues.
  bool WriteItem(std::string_view text) {
    txn_.CountReply(text.size(), 0);
    AppendDumpedText(text, out_);
    Drain();
    return true;
  }

  void WriteString(Row& row) {
    StringValue value(txn_, key_, &row);
    Begin(ValueType::kString, 0);
    AppendDumpedNumber(value.size(), out_);
    for (std::uint64_t offset = 0; offset < value.size(); offset += kStringPieceBytes) {
      out_ += value.Read(offset, std::min(kStringPieceBytes, value.size() - offset));
      Drain();
    }
  }

  void WriteJson(Row& row) {
    JsonWork work(txn_.budget(), JsonWork::kUnitsOfDump);
    JsonPrinter printer(txn_, work);
    const std::string text = printer.Print(JsonDocument(txn_, key_, &row, work).Root()).Finish();
    output_.json_depth_max = std::max(output_.json_depth_max, printer.depth_max());
    Begin(ValueType::kJson, 0);
    AppendDumpedNumber(text.size(), out_);
    for (std::size_t offset = 0; offset < text.size(); offset += kStringPieceBytes) {
      out_.append(text, offset, kStringPieceBytes);
      Drain();
    }
    out_ += kDumpedModuleEnd;
  }

  void WriteList() {
    const List list(txn_, key_);
    Begin(ValueType::kList, list.Count());
    list.Visit({}, [&](std::string_view element) { return WriteItem(element); });
  }

  void WriteSet() {
    const Set set(txn_, key_);
    Begin(ValueType::kSet, set.Count());
    set.VisitWhile([&](std::string_view member) { return WriteItem(member); });
  }

  void WriteSortedSet() {
    SortedSet set(txn_, key_);
    Begin(ValueType::kSortedSet, set.Count());
    set.Visit({0, set.Count()}, Direction::kAscending, [&](std::string_view member, double score) {
      WriteItem(member);
      AppendDumpedScore(score, out_);
      return true;
    });
  }

  void WriteHash() {
    const Hash hash(txn_, key_);
    const UnixMillis earliest = txn_.ToWall(hash.NextExpiry());
    if (earliest != UnixMillis() && output_.is_for_valkey) return WriteValkeyHash(hash);
    Begin(earliest == UnixMillis() ? BeginDump(ValueType::kHash, hash.Count())
                                   : BeginDumpWithFieldTtls(earliest, hash.Count()));
    hash.VisitWithExpiries([&](std::string_view field, std::string_view value, UnixMillis expiry) {
      if (earliest != UnixMillis()) AppendDumpedFieldExpiry(txn_.ToWall(expiry), earliest, out_);
      WriteItem(field);
      WriteItem(value);
    });
  }

  void WriteValkeyHash(const Hash& hash) {
    std::string beginning(1, kValkeyHashWithTtls);
    AppendDumpedNumber(hash.Count(), beginning);
    Begin(beginning);
    hash.VisitWithExpiries([&](std::string_view field, std::string_view value, UnixMillis expiry) {
      WriteItem(field);
      WriteItem(value);
      AppendDumpedTime(expiry == UnixMillis() ? UnixMillis{-1} : txn_.ToWall(expiry), out_);
    });
  }

  void WriteStream() {
    Stream stream(txn_, key_);
    const StreamSummary summary = stream.Summary();
    WriteEntries(stream);
    AppendDumpedNumber(summary.length, out_);
    AppendDumpedId(summary.state.last_id, out_);
    AppendDumpedId(summary.first_id, out_);
    AppendDumpedId(summary.state.highest_deleted, out_);
    AppendDumpedNumber(summary.state.added_count, out_);
    const std::vector<std::string> names = GroupNames(stream);
    AppendDumpedNumber(names.size(), out_);
    for (const std::string& name : names) WriteGroup(ConsumerGroup(stream, name), name);
  }

  // The number of blocks comes before them, so it takes a pass of its own.
  void WriteEntries(Stream& stream) {
    DumpedBlocks counted;
    stream.VisitEntries([&](StreamId id, Arguments fields) {
      for (const std::string_view text : fields) txn_.CountReply(text.size(), 0);
      counted.Add(id, fields);
      counted.TakeBlocks();
    });
    counted.EndBlock();
    Begin(ValueType::kStream, counted.block_count());
    DumpedBlocks blocks;
    stream.VisitEntries([&](StreamId id, Arguments fields) {
      blocks.Add(id, fields);
      out_ += blocks.TakeBlocks();
      Drain();
    });
    blocks.EndBlock();
    out_ += blocks.TakeBlocks();
  }

  void WriteGroup(const ConsumerGroup& group, std::string_view name) {
    txn_.CountReply(name.size());
    AppendDumpedText(name, out_);
    AppendDumpedId(group.position().last_id, out_);
    AppendDumpedNumber(static_cast<std::uint64_t>(group.position().entries_read), out_);
    WritePending(group, group.number());
    AppendDumpedNumber(group.ConsumerCount(), out_);
    group.VisitConsumers([&](std::string_view consumer_name, const Consumer& consumer) {
      txn_.CountReply(consumer_name.size());
      AppendDumpedText(consumer_name, out_);
      AppendDumpedTime(txn_.ToWall(consumer.seen_at), out_);
      WritePending(group, consumer.number);
    });
  }

  // `owner` is a consumer, or the group, whose list also has the time and count of deliveries.
  void WritePending(const ConsumerGroup& group, std::uint64_t owner) {
    AppendDumpedNumber(group.PendingCount(owner), out_);
    Drain();
    group.VisitPending(owner, {}, Direction::kAscending,
                       [&](StreamId id, const PendingEntry& entry) {
                         const std::string bytes = BytesOf(id);
                         txn_.CountReply(bytes.size(), 0);
                         out_ += bytes;
                         if (owner == group.number()) WriteDeliveries(entry);
                         Drain();
                         return true;
                       });
  }

  void WriteDeliveries(const PendingEntry& entry) {
    AppendDumpedTime(txn_.ToWall(entry.delivered_at), out_);
    AppendDumpedNumber(static_cast<std::uint64_t>(entry.deliveries), out_);
  }

  Transaction& txn_;
  const std::string_view key_;
  DumpOutput& output_;
  std::string& out_ = output_.bytes;
};

}  // namespace

void DumpValue(Transaction& txn, std::string_view key, Row& row, DumpOutput& output) {
  ValueDump(txn, key, output).Write(row);
}

}  // namespace seshat
