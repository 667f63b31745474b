// Commands on keys, whatever their type, and on whole databases.
// Source: the behavior of Redis 7.4.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "collections.h"
#include "command_groups.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/slot.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/types/string_value.h"
#include "seshat/types/value_dump.h"
#include "seshat/types/value_size.h"
#include "value_types.h"

namespace seshat {
namespace {

Reply Del(Transaction& txn, Arguments args) {
  std::int64_t removed = 0;
  for (std::string_view key : args.subspan(1)) removed += txn.Delete(key) ? 1 : 0;
  return Reply::Integer(removed);
}

Reply Exists(Transaction& txn, Arguments args) {
  std::int64_t found = 0;
  for (std::string_view key : args.subspan(1)) found += txn.Find(key) != nullptr ? 1 : 0;
  return Reply::Integer(found);
}

Reply Type(Transaction& txn, Arguments args) {
  const Row* const row = txn.Find(args[1]);
  return Reply::Simple(row == nullptr ? "none" : NameOf(ReadHead(row->bytes).type));
}

// --- Lifetimes.

ExpireConditions ToExpireConditions(Arguments options) {
  ExpireConditions conditions;
  OptionCursor cursor(options, 0);
  cursor.TakeFlags({{"nx", &conditions.if_persistent},
                    {"xx", &conditions.if_volatile},
                    {"gt", &conditions.if_later},
                    {"lt", &conditions.if_earlier}});
  if (!cursor.empty()) ThrowQuoting("ERR Unsupported option {}", cursor.Next());
  if (conditions.if_persistent &&
      (conditions.if_volatile || conditions.if_later || conditions.if_earlier)) {
    ThrowError("ERR NX and XX, GT or LT options at the same time are not compatible");
  }
  if (conditions.if_later && conditions.if_earlier) {
    ThrowError("ERR GT and LT options at the same time are not compatible");
  }
  return conditions;
}

template <const ExpiryOption& kUnit>
Reply Expire(Transaction& txn, Arguments args) {
  const ExpireConditions conditions = ToExpireConditions(args.subspan(3));
  const std::string_view name = kUnit.is_relative ? (kUnit.unit_ms == 1 ? "pexpire" : "expire")
                                                  : (kUnit.unit_ms == 1 ? "pexpireat" : "expireat");
  const UnixMillis expires_at = ToExpiry(args[2], kUnit, txn, name, false);
  Row* const row = txn.Find(args[1]);
  if (row == nullptr || !conditions.Allow(ReadHead(row->bytes).expires_at, expires_at)) {
    return Reply::Integer(0);
  }
  if (expires_at <= txn.expiry_time()) {
    txn.Delete(*row);
  } else {
    txn.SetExpiry(*row, expires_at);
  }
  return Reply::Integer(1);
}

Reply Persist(Transaction& txn, Arguments args) {
  Row* const row = txn.Find(args[1]);
  if (row == nullptr || ReadHead(row->bytes).expires_at.value == 0) return Reply::Integer(0);
  txn.SetExpiry(*row, {});
  return Reply::Integer(1);
}

// TTL, PTTL, EXPIRETIME and PEXPIRETIME. -1: the key has no TTL; -2: it does not exist.
template <const ExpiryOption& kUnit>
Reply Ttl(Transaction& txn, Arguments args) {
  const Row* const row = txn.Find(args[1]);
  if (row == nullptr) return Reply::Integer(-2);
  const std::int64_t expires_at = ReadHead(row->bytes).expires_at.value;
  if (expires_at == 0) return Reply::Integer(-1);
  const std::int64_t ms =
      kUnit.is_relative ? expires_at - txn.now().value : txn.ToWall({expires_at}).value;
  if (ms <= 0) return Reply::Integer(0);  // expiry is held
  // Rounded to the nearest unit. Divided first, because an expiry may be near the largest integer.
  return Reply::Integer(ms / kUnit.unit_ms + (ms % kUnit.unit_ms * 2 >= kUnit.unit_ms ? 1 : 0));
}

// --- Moving keys.

template <bool kIfAbsent>
Reply Rename(Transaction& txn, Arguments args) {
  txn.event_names() = {.name = "rename_to", .removal = "rename_from"};
  Row* const from = txn.Find(args[1]);
  if (from == nullptr) ThrowError("ERR no such key");
  if (kIfAbsent && txn.Find(args[2]) != nullptr) return Reply::Integer(0);
  if (args[1] != args[2]) txn.Rename(*from, args[2]);
  return kIfAbsent ? Reply::Integer(1) : Reply::Ok();
}

int ToDatabase(std::string_view text) {
  const std::int64_t number = ToInteger(text);
  if (number != static_cast<std::int32_t>(number)) {
    ThrowError("ERR value is out of range, value must between -2147483648 and 2147483647");
  }
  if (number < 0 || number >= kDatabaseCount) ThrowError("ERR DB index is out of range");
  return static_cast<int>(number);
}

// Whether `key` exists in another database than the selected one.
bool ExistsIn(Transaction& txn, int place, std::string_view key) {
  const int here = txn.place();
  txn.SelectPlace(place);
  const bool exists = txn.Find(key) != nullptr;
  txn.SelectPlace(here);
  return exists;
}

Reply Copy(Transaction& txn, Arguments args) {
  int place = txn.place();
  bool replace = false;
  for (OptionCursor cursor(args, 3); !cursor.empty();) {
    if (cursor.TakeFlags({{"replace", &replace}})) continue;
    cursor.Expect("db", 1);
    place = txn.PlaceOf(ToDatabase(cursor.Next()));
  }
  if (place == txn.place() && args[1] == args[2]) {
    ThrowError("ERR source and destination objects are the same");
  }
  const Row* const from = txn.Find(args[1]);
  if (from == nullptr || (!replace && ExistsIn(txn, place, args[2]))) return Reply::Integer(0);
  txn.Copy(*from, place, args[2]);
  return Reply::Integer(1);
}

Reply Move(Transaction& txn, Arguments args) {
  const int place = txn.PlaceOf(ToDatabase(args[2]));
  if (place == txn.place()) ThrowError("ERR source and destination objects are the same");
  Row* const from = txn.Find(args[1]);
  if (from == nullptr || ExistsIn(txn, place, args[1])) return Reply::Integer(0);
  txn.event_names() = {.name = "move_to", .removal = "move_from"};
  txn.Move(*from, place);
  return Reply::Integer(1);
}

// --- Whole databases.

void CheckFlushOption(Arguments args) {
  OptionCursor cursor(args, 1);
  if (!cursor.Take("sync")) cursor.Take("async");
  if (!cursor.empty()) ThrowSyntaxError();
}

Reply FlushAll(Transaction& txn, Arguments args) {
  CheckFlushOption(args);
  txn.rows().NoteFlush();
  txn.rows().EraseAll();
  txn.rows().HoldExpiry(false);  // an import that has held it is gone with its checkpoint
  return Reply::Ok();
}

Reply FlushDb(Transaction& txn, Arguments args) {
  CheckFlushOption(args);
  txn.rows().NoteFlush();
  txn.rows().EraseDatabase(txn.place());
  return Reply::Ok();
}

// SWAPDB's own errors: it does not say what is no number.
int ToSwapped(std::string_view text, std::string_view which) {
  const std::optional<std::int64_t> number = ParseInteger(text);
  if (!number || *number != static_cast<std::int32_t>(*number)) {
    ThrowError(fmt::format("ERR invalid {} DB index", which));
  }
  return static_cast<int>(*number);
}

Reply SwapDb(Transaction& txn, Arguments args) {
  const int one = ToSwapped(args[1], "first");
  const int other = ToSwapped(args[2], "second");
  if (std::min(one, other) < 0 || std::max(one, other) >= kDatabaseCount) {
    ThrowError("ERR DB index is out of range");
  }
  if (one != other) txn.SwapDatabases(one, other);
  return Reply::Ok();
}

Reply DbSize(Transaction& txn, Arguments /*args*/) {
  return Reply::Integer(static_cast<std::int64_t>(txn.KeyCount()));
}

Reply Keys(Transaction& txn, Arguments args) {
  const std::string prefix = RowPrefix(RowKind::kValue, txn.place());
  std::vector<Reply> keys;
  txn.ScanKeys(prefix, PrefixEnd(prefix), [&](std::string_view row_key, std::string_view bytes) {
    const std::string_view key = UserKeyOf(row_key);
    if (!ReadHead(bytes).IsDue(txn.expiry_time()) && txn.Matches(args[1], key)) {
      keys.push_back(txn.CountedBulk(key));
    }
    return true;
  });
  return Reply::Array(std::move(keys));
}

// A cursor is the place to go on from: slot and hash of a key. Keys lie in this order on every
// node, so whatever is added and removed between two calls, a key that stays is not missed.
Reply Scan(Transaction& txn, Arguments args) {
  constexpr std::uint64_t kPlaces = std::uint64_t{1} << 48;
  const std::uint64_t cursor = ToScanCursor(args[1]);
  const ScanOptions options = ToScanOptions(txn, args.subspan(2), ScanOf::kKeys);
  if (cursor >> 32 >= kSlotCount) return ScanReply(0, {});
  const std::string first = RowPrefix(RowKind::kValue, txn.place());
  std::string place;
  AppendBigEndian64(place, cursor);
  // It ends at a slot that is another shard's or locked. The next call goes there, or waits.
  const Slot slot(static_cast<std::uint16_t>(cursor >> 32));
  const SlotSet beyond =
      txn.rows().applied().shard.ForeignOrLocked().Without({SlotRange{Slot(0), slot}});
  const std::string end = beyond.empty()
                              ? PrefixEnd(first)
                              : RowsOfSlots(RowKind::kValue, txn.place(), *beyond.begin()).first;
  std::uint64_t next = beyond.empty() ? 0 : std::uint64_t{beyond.begin()->first.value()} << 32;
  std::uint64_t last = 0;
  std::uint64_t visited = 0;
  std::vector<Reply> keys;
  const auto visit = [&](std::string_view row_key, std::string_view bytes) {
    const std::uint64_t here = ReadBigEndian64(row_key) % kPlaces;
    if (visited >= options.count && here != last) {
      next = here;
      return false;
    }
    ++visited;
    last = here;
    const std::string_view key = UserKeyOf(row_key);
    const ValueHead head = ReadHead(bytes);
    if (!head.IsDue(txn.expiry_time()) && txn.Matches(options.pattern, key) &&
        (!options.type || EqualsIgnoringCase(*options.type, NameOf(head.type)))) {
      keys.push_back(txn.CountedBulk(key));
    }
    return true;
  };
  txn.ScanKeys(first + place.substr(2), end, visit);
  return ScanReply(next, std::move(keys));
}

// Keys lie in the order of their slots, which are hashes: the keys of a few slots are a fair
// sample.
Reply RandomKey(Transaction& txn, Arguments /*args*/) {
  // A small database is read whole. In a larger one, Redis samples about as many keys.
  constexpr std::uint64_t kSmallKeys = 100;
  const bool is_large = txn.rows().AtLevel(kFeatureLevelKeptReplies) && txn.KeyCount() > kSmallKeys;
  const std::uint64_t sample_min = is_large ? 16 : kSmallKeys;
  constexpr std::uint64_t kSampleMax = 10'000;  // one hash tag can put every key into one slot
  const std::string first = RowPrefix(RowKind::kValue, txn.place());
  std::string start = first;
  AppendBigEndian16(start, static_cast<std::uint16_t>(txn.random().Below(kSlotCount)));
  std::uint64_t seen = 0;
  std::string slot;
  std::string picked;
  const auto visit = [&](std::string_view row_key, std::string_view bytes) {
    if (ReadHead(bytes).IsDue(txn.expiry_time())) return true;
    if (seen == kSampleMax || (seen >= sample_min && !row_key.starts_with(slot))) return false;
    slot = row_key.substr(0, 4);
    if (txn.random().Below(++seen) == 0) picked = UserKeyOf(row_key);
    return true;
  };
  txn.ScanKeys(start, PrefixEnd(first), visit);
  if (seen < sample_min) txn.ScanKeys(first, start, visit);
  if (seen == 0) return Reply::Null();
  return txn.CountedBulk(picked);
}

// --- Slots.

SlotSet AllSlots(Arguments /*args*/) {
  return SlotSet::All();
}

// Empty if `number` is not a slot: any shard gives the error.
SlotSet SlotNumbered(std::uint64_t number) {
  const Slot slot(static_cast<std::uint16_t>(std::min<std::uint64_t>(number, kSlotCount - 1)));
  return number < kSlotCount ? SlotSet{SlotRange{slot, slot}} : SlotSet();
}

SlotSet SlotOfScan(Arguments args) {
  try {
    return SlotNumbered(ToScanCursor(args[1]) >> 32);
  } catch (const CommandError&) {
    return {};
  }
}

SlotSet SlotArgument(Arguments args) {
  return SlotNumbered(static_cast<std::uint64_t>(ParseInteger(args[2]).value_or(-1)));
}

// Until `visit` returns false.
void VisitKeysInSlot(Transaction& txn, std::int64_t number,
                     const std::function<bool(std::string_view key)>& visit) {
  const Slot slot(static_cast<std::uint16_t>(number));
  const RowRange rows = RowsOfSlots(RowKind::kValue, txn.place(), {slot, slot});
  txn.ScanKeys(rows.first, rows.end, [&](std::string_view row_key, std::string_view bytes) {
    return ReadHead(bytes).IsDue(txn.expiry_time()) || visit(UserKeyOf(row_key));
  });
}

Reply CountKeysInSlot(Transaction& txn, Arguments args) {
  const std::int64_t slot = ToInteger(args[2]);
  if (SlotArgument(args).empty()) return Reply::Error("ERR Invalid slot");
  std::int64_t count = 0;
  VisitKeysInSlot(txn, slot, [&](std::string_view /*key*/) {
    ++count;
    return true;
  });
  return Reply::Integer(count);
}

Reply GetKeysInSlot(Transaction& txn, Arguments args) {
  const std::int64_t slot = ToInteger(args[2]);
  const std::int64_t count = ToInteger(args[3]);
  if (SlotArgument(args).empty() || count < 0)
    return Reply::Error("ERR Invalid slot or number of keys");
  std::vector<Reply> keys;
  VisitKeysInSlot(txn, slot, [&](std::string_view key) {
    if (std::cmp_equal(keys.size(), count)) return false;
    keys.push_back(txn.CountedBulk(key));
    return true;
  });
  return Reply::Array(std::move(keys));
}

// --- DUMP and RESTORE.

Reply Dump(Transaction& txn, Arguments args) {
  Row* const row = txn.Find(args[1]);
  if (row == nullptr) return Reply::Null();
  DumpOutput dump;
  DumpValue(txn, args[1], *row, dump);
  SealDumpedValue(dump.bytes);
  return Reply::Bulk(std::move(dump.bytes));
}

void CheckItemSizes(const Transaction& txn, const DumpedValue& value) {
  // These may grow to more, too.
  if (value.type == ValueType::kString || value.type == ValueType::kJson) return;
  const auto check = [&](const std::string& item) { txn.CheckValueSize(item); };
  std::ranges::for_each(value.items, check);
  for (const DumpedEntry& entry : value.stream.entries) std::ranges::for_each(entry.fields, check);
  for (const auto& [name, group] : value.stream.groups) {
    check(name);
    for (const auto& [consumer_name, consumer] : group.consumers) check(consumer_name);
  }
}

struct RestoreOptions {
  bool replaces = false;
  bool is_absolute = false;
};

// IDLETIME and FREQ are only validated, because keys are never evicted.
RestoreOptions ToRestoreOptions(Arguments args) {
  constexpr std::string_view kBadFrequency = "ERR Invalid FREQ value, must be >= 0 and <= 255";
  RestoreOptions options;
  bool has_idle_time = false;
  bool has_frequency = false;
  for (OptionCursor cursor(args, 4); !cursor.empty();) {
    if (!has_frequency && cursor.Take("idletime", 1)) {
      has_idle_time = true;
      AtLeast(0, cursor.NextInteger(), "ERR Invalid IDLETIME value, must be >= 0");
    } else if (!has_idle_time && cursor.Take("freq", 1)) {
      has_frequency = true;
      if (AtLeast(0, cursor.NextInteger(), kBadFrequency) > 255) ThrowError(kBadFrequency);
    } else if (!cursor.TakeFlags(
                   {{"replace", &options.replaces}, {"absttl", &options.is_absolute}})) {
      ThrowSyntaxError();
    }
  }
  return options;
}

Reply Restore(Transaction& txn, Arguments args) {
  const std::string_view key = args[1];
  const RestoreOptions options = ToRestoreOptions(args);
  if (!options.replaces && txn.Find(key) != nullptr) {
    ThrowError("BUSYKEY Target key name already exists.");
  }
  constexpr std::string_view kBadTtl = "ERR Invalid TTL value, must be >= 0";
  const std::int64_t ttl = AtLeast(0, ToInteger(args[2]), kBadTtl);
  const std::int64_t start = options.is_absolute ? 0 : txn.now().value;
  const DumpedValue value =
      ReadDump(key, args[3], txn.rows().applied().feature_level, txn.budget());
  if (ttl > std::numeric_limits<std::int64_t>::max() - start) ThrowError(kBadTtl);
  CheckItemSizes(txn, value);
  txn.CheckKeySize(key);
  txn.Delete(key);
  const UnixMillis expires_at = options.is_absolute ? txn.ToStamp({ttl}) : UnixMillis{start + ttl};
  if (ttl != 0 && expires_at <= txn.expiry_time()) return Reply::Ok();
  TraitsOf(value.type).restore(txn, key, value);
  if (ttl == 0) return Reply::Ok();
  // A hash is not created if all its fields have expired.
  if (Row* const row = txn.Find(key)) txn.SetExpiry(*row, expires_at);
  return Reply::Ok();
}

// --- OBJECT, MEMORY USAGE and WATCH.

Reply ObjectEncoding(Transaction& txn, Arguments args) {
  const Row* const row = txn.Find(args[2]);
  if (row == nullptr) return Reply::Null();
  return Reply::Bulk(std::string(TraitsOf(ReadHead(row->bytes).type).encoding(txn, args[2])));
}

Reply ObjectRefCount(Transaction& txn, Arguments args) {
  return txn.Find(args[2]) == nullptr ? Reply::Null() : Reply::Integer(1);
}

// Only for transactions and scripts, whose results must not depend on a node's access times.
Reply ObjectIdleTime(Transaction& txn, Arguments args) {
  return txn.Find(args[2]) == nullptr ? Reply::Null() : Reply::Integer(0);
}

Reply ObjectFreq(Transaction& txn, Arguments args) {
  if (txn.Find(args[2]) == nullptr) return Reply::Null();
  return Reply::Error(
      "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
      "when switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

// The bytes of a row and its pages. Of many pages `samples` are read, and the others taken to be as
// long as these; 0: all are read. That counts removed pages, so level 4 uses only the exact form.
std::uint64_t BytesOf(Transaction& txn, const Row& row, std::int64_t samples) {
  const ValueHead head = ReadHead(row.bytes);
  const std::string pages = TreePrefix(txn.place(), head.tree);
  std::int64_t read = 0;
  std::uint64_t bytes = 0;
  if (head.tree != 0) {
    // Without page 0, the digest: whether it exists depends on where a replica ends its batches.
    const std::string first = PageRowKey(txn.place(), head.tree, 1);
    txn.rows().Scan(first, PrefixEnd(pages), [&](std::string_view key, std::string_view page) {
      bytes += key.size() + page.size();
      return ++read != samples;
    });
  }
  if (read > 0 && read == samples)
    bytes = bytes / static_cast<std::uint64_t>(read) * head.last_page;
  if (head.has_members) bytes += BytesOf(txn, txn.MembersOf(row), samples);
  return bytes + row.key.size() + row.bytes.size();
}

Reply MemoryUsage(Transaction& txn, Arguments args) {
  std::int64_t samples = 5;
  for (OptionCursor cursor(args, 3); !cursor.empty();) {
    cursor.Expect("samples", 1);
    samples = AtLeast(0, cursor.NextInteger(), kSyntaxErrorText);
  }
  Row* const row = txn.Find(args[2]);
  if (row == nullptr) return Reply::Null();
  // A document knows its size, and may have had many more pages than it has now.
  if (const ValueHead head = ReadHead(row->bytes);
      head.type == ValueType::kJson && head.tree != 0) {
    const std::uint64_t size = StringValue(txn, args[2], row).size();
    return Reply::Integer(static_cast<std::int64_t>(row->key.size() + row->bytes.size() + size));
  }
  if (samples == 0 || !txn.rows().AtLevel(kFeatureLevelResilient))
    return Reply::Integer(static_cast<std::int64_t>(BytesOf(txn, *row, samples)));
  const ValueSize size =
      MeasureValue(txn.rows(), row->key, row->bytes, {.leaves = static_cast<std::size_t>(samples)});
  return Reply::Integer(static_cast<std::int64_t>(size.bytes));
}

// Replies with what EXEC is to compare, a number for each key.
Reply Watch(Transaction& txn, Arguments args) {
  std::vector<Reply> revisions;
  for (std::string_view key : args.subspan(1)) {
    revisions.push_back(Reply::Integer(static_cast<std::int64_t>(txn.Watch(key).value())));
  }
  return Reply::Array(std::move(revisions));
}

SlotSet WatchedSlots(Arguments args) {
  SlotSet slots;
  for (std::string_view key : args.subspan(1)) slots.Add(SlotOf(key));
  return slots;
}

std::string FlushedDatabase(const AuditedCall& call) {
  return fmt::format("database {}", call.database);
}

std::string SwappedDatabases(const AuditedCall& call) {
  for (const std::string_view text : call.arguments.subspan(1)) {
    const std::int64_t database = ParseInteger(text).value_or(-1);
    if (database < 0 || database >= kDatabaseCount) return {};
  }
  return fmt::format("databases {} and {}", call.arguments[1], call.arguments[2]);
}

// The row of a command that replaces all keys of a database.
constexpr CommandSpec DatabaseRow(std::string_view name, int arity, CommandFlag flags,
                                  DataFunction run,
                                  std::string (*audited_object)(const AuditedCall&) = nullptr) {
  return {.full_name = name,
          .arity = arity,
          .flags = flags | CommandFlag::kAudited,
          .categories = AclCategory::kKeyspace | AclCategory::kDangerous,
          .run = run,
          .data = {.slots = AllSlots},
          .node = {.audited_object = audited_object}};
}

}  // namespace

std::span<const CommandSpec> KeyCommands() {
  constexpr auto kKeyspace = AclCategory::kKeyspace;
  constexpr auto kDangerous = AclCategory::kKeyspace | AclCategory::kDangerous;
  constexpr auto kAnyTime = CommandFlag::kLoading | CommandFlag::kStale;
  constexpr auto kWatch = kAnyTime | CommandFlag::kNoScript | CommandFlag::kFast |
                          CommandFlag::kAllowBusy | CommandFlag::kAlone | CommandFlag::kNoTouch;
  constexpr auto kInspectsFast = kReadsFast | CommandFlag::kNoTouch;
  constexpr DataPolicy kCountsKeys{.split = Split::kSum};
  constexpr DataPolicy kWatchPolicy{.awaited_slots = WatchedSlots, .merge = Merge::kPerKey};
  constexpr DataPolicy kScanPolicy{.slots = SlotOfScan, .awaited_slots = SlotOfScan};
  constexpr auto kAllKeys = [](Merge merge) {
    return DataPolicy{.slots = AllSlots, .merge = merge};
  };

  constexpr DataPolicy kRestorePolicy{.event = "restore", .payload_at = 3};
  static constexpr CommandSpec kCommands[] = {
      {"copy", -3, kGrows, kKeyspace, {1, 2, 1}, Copy, {}, {.event = "copy_to"}},
      {"dbsize", 1, kReadsFast, kKeyspace, {}, DbSize, {}, kAllKeys(Merge::kKeyCount)},
      {"del", -2, kWrites | kSimple, kKeyspace, {1, -1, 1}, Del, {}, kCountsKeys},
      {"dump", 2, kReads, kKeyspace, {1, 1, 1}, Dump},
      {"exists", -2, kInspectsFast, kKeyspace, {1, -1, 1}, Exists, {}, kCountsKeys},
      {"expire", -3, kWritesFast | kSimple, kKeyspace, {1, 1, 1}, Expire<kInSeconds>},
      {"expireat", -3, kWritesFast | kSimple, kKeyspace, {1, 1, 1}, Expire<kAtSeconds>},
      {"expiretime", 2, kInspectsFast, kKeyspace, {1, 1, 1}, Ttl<kAtSeconds>},
      DatabaseRow("flushall", -1, kWrites, FlushAll),
      DatabaseRow("flushdb", -1, kWrites, FlushDb, FlushedDatabase),
      {"keys", 2, kReads, kDangerous, {}, Keys, {}, kAllKeys(Merge::kConcatenate)},
      {"move", 3, kWritesFast, kKeyspace, {1, 1, 1}, Move},
      {"persist", 2, kWritesFast | kSimple, kKeyspace, {1, 1, 1}, Persist},
      {"pexpire", -3, kWritesFast | kSimple, kKeyspace, {1, 1, 1}, Expire<kInMillis>},
      {"pexpireat", -3, kWritesFast | kSimple, kKeyspace, {1, 1, 1}, Expire<kAtMillis>},
      {"pexpiretime", 2, kInspectsFast, kKeyspace, {1, 1, 1}, Ttl<kAtMillis>},
      {"pttl", 2, kInspectsFast, kKeyspace, {1, 1, 1}, Ttl<kInMillis>},
      {"randomkey", 1, kReads, kKeyspace, {}, RandomKey, {}, kAllKeys(Merge::kPickOne)},
      {"rename", 3, kWrites | kTerse, kKeyspace, {1, 2, 1}, Rename<false>},
      {"renamenx", 3, kWritesFast | kTerse, kKeyspace, {1, 2, 1}, Rename<true>},
      {"restore", -4, kGrows | kTerse, kDangerous, {1, 1, 1}, Restore, {}, kRestorePolicy},
      After70({"restore-asking", -4, kGrows, kDangerous, {1, 1, 1}, Restore, {}, kRestorePolicy}),
      {"scan", -2, kReads, kKeyspace, {}, Scan, {}, kScanPolicy},
      DatabaseRow("swapdb", 3, kWritesFast, SwapDb, SwappedDatabases),
      {"touch",
       -2,
       kReadsFast | CommandFlag::kTouches,
       kKeyspace,
       {1, -1, 1},
       Exists,
       {},
       kCountsKeys},
      {"ttl", 2, kInspectsFast, kKeyspace, {1, 1, 1}, Ttl<kInSeconds>},
      {"type", 2, kInspectsFast, kKeyspace, {1, 1, 1}, Type},
      {"unlink", -2, kWritesFast | kSimple, kKeyspace, {1, -1, 1}, Del, {}, kCountsKeys},
      CommandSpec{
          "watch", -2, kWatch, AclCategory::kTransaction, {1, -1, 1}, Watch, {}, kWatchPolicy}
          .With({.runs_in_multi = true,
                 .watches_keys = true,
                 .error_in_multi = "ERR WATCH inside MULTI is not allowed"}),
  };
  return kCommands;
}

std::span<const CommandSpec> KeySubcommands() {
  constexpr auto kKeyspace = AclCategory::kKeyspace;
  constexpr auto kInspects = kReads | CommandFlag::kNoTouch;
  constexpr DataPolicy kInSlot{.slots = SlotArgument};
  static constexpr CommandSpec kClusterCommands[] = {
      {"cluster|countkeysinslot", 3, CommandFlag::kStale, {}, {}, CountKeysInSlot, {}, kInSlot},
      {"cluster|getkeysinslot", 4, CommandFlag::kStale, {}, {}, GetKeysInSlot, {}, kInSlot},
  };
  static constexpr CommandSpec kObjectCommands[] = {
      {"object|encoding", 3, kInspects, kKeyspace, {2, 2, 1}, ObjectEncoding},
      {"object|freq", 3, kInspects, kKeyspace, {2, 2, 1}, ObjectFreq},
      {"object|help",
       2,
       CommandFlag::kLoading | CommandFlag::kStale,
       kKeyspace,
       {},
       DataCommandHelp},
      {.full_name = "object|idletime",
       .arity = 3,
       .flags = kInspects,
       .categories = kKeyspace,
       .keys = {2, 2, 1},
       .run = ObjectIdleTime,
       .level = kFeatureLevelResilient},
      {"object|refcount", 3, kInspects, kKeyspace, {2, 2, 1}, ObjectRefCount},
  };
  static constexpr CommandSpec kMemoryCommands[] = {
      {"memory|usage", -3, kInspects, {}, {2, 2, 1}, MemoryUsage},
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "cluster", .arity = -2, .subcommands = kClusterCommands},
      {.full_name = "memory", .arity = -2, .subcommands = kMemoryCommands},
      {.full_name = "object", .arity = -2, .subcommands = kObjectCommands},
  };
  return kCommands;
}

}  // namespace seshat
