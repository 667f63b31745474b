// Encodings have Redis's names. As in Redis, they tell whether a value is small: by the limits that
// it is stored with, and by those that are configured.
#include "value_types.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "seshat/base/integer_text.h"
#include "seshat/types/hash.h"
#include "seshat/types/list.h"
#include "seshat/types/sorted_set.h"
#include "seshat/types/stream.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

// Returns true, so that a visit continues.
bool DumpItem(Transaction& txn, std::string_view text, std::string& dump) {
  txn.CountReply(text.size(), 0);
  AppendDumpedText(text, dump);
  return true;
}

std::string_view StringEncoding(Transaction& txn, std::string_view key) {
  constexpr std::size_t kIntegerBytesMax = 20;
  constexpr std::size_t kEmbeddedBytesMax = 44;
  StringValue value(txn, key);
  if (value.size() <= kIntegerBytesMax && ParseInteger(value.ReadAll())) return "int";
  return value.size() <= kEmbeddedBytesMax ? "embstr" : "raw";
}

std::string DumpString(Transaction& txn, std::string_view key, Row* row) {
  std::string dump = BeginDump(ValueType::kString, 0);
  AppendDumpedText(StringValue(txn, key, row).ReadAll(), dump);
  return dump;
}

void RestoreString(Transaction& txn, std::string_view key, const DumpedValue& value) {
  SetString(txn, key, value.items[0]);
}

std::string DumpList(Transaction& txn, std::string_view key, Row* /*row*/) {
  const List list(txn, key);
  std::string dump = BeginDump(ValueType::kList, list.Count());
  list.Visit({}, [&](std::string_view element) { return DumpItem(txn, element, dump); });
  return dump;
}

void RestoreList(Transaction& txn, std::string_view key, const DumpedValue& value) {
  List list(txn, key);
  for (const std::string& item : value.items) list.Insert({ListEnd::kRight, 0}, item);
}

std::string_view SetEncoding(Transaction& txn, std::string_view key) {
  const Set set(txn, key);
  return set.is_large() || set.Count() > txn.encodings().set_entries ? "hashtable" : "intset";
}

std::string DumpSet(Transaction& txn, std::string_view key, Row* /*row*/) {
  const Set set(txn, key);
  std::string dump = BeginDump(ValueType::kSet, set.Count());
  set.VisitWhile([&](std::string_view member) { return DumpItem(txn, member, dump); });
  return dump;
}

void RestoreSet(Transaction& txn, std::string_view key, const DumpedValue& value) {
  Set::Store(txn, key, value.items);
}

std::string_view SortedSetEncoding(Transaction& txn, std::string_view key) {
  SortedSet set(txn, key);
  if (set.is_large() || set.Count() > txn.encodings().sorted_set_entries) return "skiplist";
  bool is_small = true;
  set.Visit({0, set.Count()}, Direction::kAscending, [&](std::string_view member, double) {
    return is_small = member.size() <= txn.encodings().sorted_set_value_bytes;
  });
  return is_small ? "listpack" : "skiplist";
}

std::string DumpSortedSet(Transaction& txn, std::string_view key, Row* /*row*/) {
  SortedSet set(txn, key);
  std::string dump = BeginDump(ValueType::kSortedSet, set.Count());
  set.Visit({0, set.Count()}, Direction::kAscending, [&](std::string_view member, double score) {
    DumpItem(txn, member, dump);
    AppendDumpedScore(score, dump);
    return true;
  });
  return dump;
}

void RestoreSortedSet(Transaction& txn, std::string_view key, const DumpedValue& value) {
  std::vector<ScoredMember> members;
  for (std::size_t i = 0; i < value.items.size(); ++i) {
    members.push_back({value.items[i], value.scores[i] + 0.0});  // -0 becomes 0
  }
  SortedSet::Store(txn, key, members);
}

std::string_view HashEncoding(Transaction& txn, std::string_view key) {
  const Hash hash(txn, key);
  if (hash.is_large() || hash.Count() > txn.encodings().hash_entries) return "hashtable";
  std::size_t longest = 0;
  hash.Visit(0, hash.Count(), [&](std::string_view field, std::string_view value) {
    longest = std::max({longest, field.size(), value.size()});
  });
  return longest > txn.encodings().hash_value_bytes ? "hashtable" : "listpack";
}

std::string DumpHash(Transaction& txn, std::string_view key, Row* /*row*/) {
  const Hash hash(txn, key);
  std::string dump = BeginDump(ValueType::kHash, hash.Count());
  hash.Visit(0, hash.Count(), [&](std::string_view field, std::string_view value) {
    DumpItem(txn, field, dump);
    DumpItem(txn, value, dump);
  });
  return dump;
}

void RestoreHash(Transaction& txn, std::string_view key, const DumpedValue& value) {
  Hash hash(txn, key);
  for (std::size_t i = 0; i < value.items.size(); i += 2)
    hash.Set(value.items[i], value.items[i + 1]);
}

// Of a whole group: also when and how often each entry was delivered.
void DumpPending(Transaction& txn, const ConsumerGroup& group, std::uint64_t of,
                 std::string& dump) {
  AppendDumpedNumber(group.PendingCount(of), dump);
  group.VisitPending(of, {}, Direction::kAscending, [&](StreamId id, const PendingEntry& entry) {
    const std::string bytes = BytesOf(id);
    txn.CountReply(bytes.size(), 0);
    dump += bytes;
    if (of != group.number()) return true;
    AppendDumpedTime(entry.delivered_at, dump);
    AppendDumpedNumber(static_cast<std::uint64_t>(entry.deliveries), dump);
    return true;
  });
}

std::string DumpStream(Transaction& txn, std::string_view key, Row* /*row*/) {
  Stream stream(txn, key);
  const StreamSummary summary = stream.Summary();
  DumpedBlocks blocks;
  stream.VisitEntries([&](StreamId id, Arguments fields) {
    for (std::string_view text : fields) txn.CountReply(text.size(), 0);
    blocks.Add(id, fields);
  });
  std::string dump = blocks.BeginDump();
  AppendDumpedNumber(summary.length, dump);
  AppendDumpedId(summary.state.last_id, dump);
  AppendDumpedId(summary.first_id, dump);
  AppendDumpedId(summary.state.highest_deleted, dump);
  AppendDumpedNumber(summary.state.added_count, dump);
  const std::vector<std::string> names = GroupNames(stream);
  AppendDumpedNumber(names.size(), dump);
  for (const std::string& name : names) {
    const ConsumerGroup group(stream, name);
    txn.CountReply(name.size());
    AppendDumpedText(name, dump);
    AppendDumpedId(group.position().last_id, dump);
    AppendDumpedNumber(static_cast<std::uint64_t>(group.position().entries_read), dump);
    DumpPending(txn, group, group.number(), dump);
    AppendDumpedNumber(group.ConsumerCount(), dump);
    group.VisitConsumers([&](std::string_view consumer_name, const Consumer& consumer) {
      txn.CountReply(consumer_name.size());
      AppendDumpedText(consumer_name, dump);
      AppendDumpedTime(consumer.seen_at, dump);
      DumpPending(txn, group, consumer.number, dump);
    });
  }
  return dump;
}

void RestoreStream(Transaction& txn, std::string_view key, const DumpedValue& value) {
  Stream stream(txn, key);
  stream.Create();
  for (const DumpedEntry& entry : value.stream.entries) {
    stream.Add(entry.id, std::vector<std::string_view>(entry.fields.begin(), entry.fields.end()));
  }
  stream.SetState(value.stream.state);
  for (const auto& [name, dumped_group] : value.stream.groups) {
    ConsumerGroup group(stream, name);
    group.Create(dumped_group.position);
    for (const auto& [consumer_name, dumped_consumer] : dumped_group.consumers) {
      const std::uint64_t consumer = group.AddConsumer(consumer_name, dumped_consumer.seen_at);
      for (auto [id, entry] : dumped_consumer.pending) {
        entry.consumer = consumer;
        group.SetPending(id, entry);
      }
    }
  }
}

constexpr auto kListEncoding = [](Transaction&, std::string_view) -> std::string_view {
  return "quicklist";
};
constexpr auto kStreamEncoding = [](Transaction&, std::string_view) -> std::string_view {
  return "stream";
};

// In the order of ValueType.
constexpr TypeTraits kTypeTraits[] = {
    {AclCategory::kString | AclCategory::kBitmap | AclCategory::kHyperLogLog, '$', false,
     StringEncoding, DumpString, RestoreString},
    {AclCategory::kList, 'l', true, kListEncoding, DumpList, RestoreList},
    {AclCategory::kSet, 's', true, SetEncoding, DumpSet, RestoreSet},
    {AclCategory::kSortedSet | AclCategory::kGeo, 'z', true, SortedSetEncoding, DumpSortedSet,
     RestoreSortedSet},
    {AclCategory::kHash, 'h', true, HashEncoding, DumpHash, RestoreHash},
    {AclCategory::kStream, 't', false, kStreamEncoding, DumpStream, RestoreStream},
};
static_assert(std::size(kTypeTraits) == std::size(kTypeNames));

}  // namespace

const TypeTraits& TraitsOf(ValueType type) {
  return kTypeTraits[static_cast<std::size_t>(type) - 1];
}

const TypeTraits& TraitsOf(AclCategory categories) {
  static constexpr TypeTraits kAnyType;
  const auto* const found = std::ranges::find_if(
      kTypeTraits, [&](const TypeTraits& type) { return Has(categories, type.categories); });
  return found == std::end(kTypeTraits) ? kAnyType : *found;
}

}  // namespace seshat
