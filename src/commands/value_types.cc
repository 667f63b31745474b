// Encodings have Redis's names. As in Redis, they tell whether a value is small: by the limits that
// it is stored with, and by those that are configured.
#include "value_types.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "seshat/base/integer_text.h"
#include "seshat/types/hash.h"
#include "seshat/types/json_document.h"
#include "seshat/types/list.h"
#include "seshat/types/sorted_set.h"
#include "seshat/types/stream.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

std::string_view StringEncoding(Transaction& txn, std::string_view key) {
  constexpr std::size_t kIntegerBytesMax = 20;
  constexpr std::size_t kEmbeddedBytesMax = 44;
  StringValue value(txn, key);
  if (value.size() <= kIntegerBytesMax && ParseInteger(value.ReadAll())) return "int";
  return value.size() <= kEmbeddedBytesMax ? "embstr" : "raw";
}

void RestoreString(Transaction& txn, std::string_view key, const DumpedValue& value) {
  SetString(txn, key, value.items[0]);
}

std::string_view ListEncoding(Transaction& txn, std::string_view key) {
  if (!txn.IsRedis74()) return "quicklist";
  // About what a listpack needs beside the texts.
  constexpr std::size_t kListpackBytes = 7;
  constexpr std::size_t kItemBytes = 2;
  const std::int64_t size = txn.encodings().list_listpack_size;
  const std::size_t bytes_max = std::size_t{2048}
                                << (size < 0 ? -std::max<std::int64_t>(size, -5) : 2);
  const List list(txn, key);
  if (size >= 0 && list.Count() > std::max<std::uint64_t>(static_cast<std::uint64_t>(size), 1)) {
    return "quicklist";
  }
  std::size_t bytes = kListpackBytes;
  list.Visit({}, [&](std::string_view element) {
    bytes += kItemBytes + element.size();
    return bytes <= bytes_max;
  });
  return bytes <= bytes_max ? "listpack" : "quicklist";
}

void RestoreList(Transaction& txn, std::string_view key, const DumpedValue& value) {
  List list(txn, key);
  for (const std::string& item : value.items) list.Insert({ListEnd::kRight, 0}, item);
}

std::string_view SetEncoding(Transaction& txn, std::string_view key) {
  const Set set(txn, key);
  const EncodingLimits& limits = txn.encodings();
  if (!set.is_large()) return set.Count() > limits.set_entries ? "hashtable" : "intset";
  if (!txn.IsRedis74() || set.Count() > limits.set_listpack_entries) return "hashtable";
  bool is_small = true;
  set.VisitWhile([&](std::string_view member) {
    return is_small = member.size() <= limits.set_listpack_value_bytes;
  });
  return is_small ? "listpack" : "hashtable";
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
  if (longest > txn.encodings().hash_value_bytes) return "hashtable";
  return hash.NextExpiry().value != 0 ? "listpackex" : "listpack";
}

void RestoreHash(Transaction& txn, std::string_view key, const DumpedValue& value) {
  Hash hash(txn, key);
  for (std::size_t i = 0; i < value.items.size(); i += 2) {
    hash.Set(value.items[i], value.items[i + 1],
             value.expires_at.empty() ? UnixMillis() : txn.ToStamp(value.expires_at[i / 2]));
  }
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
      std::optional<UnixMillis> active_at = dumped_consumer.active_at;
      if (active_at) active_at = txn.ToStamp(*active_at);
      const std::uint64_t consumer =
          group.AddConsumer(consumer_name, txn.ToStamp(dumped_consumer.seen_at), active_at);
      for (auto [id, entry] : dumped_consumer.pending) {
        entry.consumer = consumer;
        entry.delivered_at = txn.ToStamp(entry.delivered_at);
        group.SetPending(id, entry);
      }
    }
  }
}

constexpr auto kStreamEncoding = [](Transaction&, std::string_view) -> std::string_view {
  return "stream";
};

std::string_view JsonEncoding(Transaction& /*txn*/, std::string_view /*key*/) {
  return "raw";
}

void RestoreJson(Transaction& txn, std::string_view key, const DumpedValue& value) {
  JsonWork work(txn.budget());
  JsonDocument document(txn, key, work);
  document.Replace(value.items[0]);
  document.Save();
}

// In the order of ValueType.
constexpr TypeTraits kTypeTraits[] = {
    {AclCategory::kString | AclCategory::kBitmap | AclCategory::kHyperLogLog, '$', false,
     StringEncoding, RestoreString},
    {AclCategory::kList, 'l', true, ListEncoding, RestoreList},
    {AclCategory::kSet, 's', true, SetEncoding, RestoreSet},
    {AclCategory::kSortedSet | AclCategory::kGeo, 'z', true, SortedSetEncoding, RestoreSortedSet},
    {AclCategory::kHash, 'h', true, HashEncoding, RestoreHash},
    {AclCategory::kStream, 't', false, kStreamEncoding, RestoreStream},
    {AclCategory::kJson, 'd', true, JsonEncoding, RestoreJson},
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
