// Commands on keys, whatever their type, and on whole databases.
// Source: Redis 7.0, db.c and expire.c.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/big_endian.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/slot.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/collection_scan.h"
#include "seshat/commands/command_groups.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/types/hash.h"
#include "seshat/types/set.h"
#include "seshat/types/sorted_set.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

constexpr std::int64_t kMillisPerSecond = 1000;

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

struct ExpireConditions {
  bool if_persistent = false;  // NX
  bool if_volatile = false;    // XX
  bool if_later = false;       // GT
  bool if_earlier = false;     // LT
};

ExpireConditions ToExpireConditions(Arguments options) {
  ExpireConditions conditions;
  for (std::string_view option : options) {
    if (EqualsIgnoringCase(option, "nx")) {
      conditions.if_persistent = true;
    } else if (EqualsIgnoringCase(option, "xx")) {
      conditions.if_volatile = true;
    } else if (EqualsIgnoringCase(option, "gt")) {
      conditions.if_later = true;
    } else if (EqualsIgnoringCase(option, "lt")) {
      conditions.if_earlier = true;
    } else {
      throw CommandError{
          ErrorQuoting("ERR Unsupported option " + std::string(QuotableText(option)))};
    }
  }
  if (conditions.if_persistent &&
      (conditions.if_volatile || conditions.if_later || conditions.if_earlier)) {
    throw CommandError{
        Reply::Error("ERR NX and XX, GT or LT options at the same time are not compatible")};
  }
  if (conditions.if_later && conditions.if_earlier) {
    throw CommandError{Reply::Error("ERR GT and LT options at the same time are not compatible")};
  }
  return conditions;
}

// A key without an expiry counts as one that lives for ever.
bool MayReplace(const ExpireConditions& conditions, UnixMillis current, UnixMillis expiry) {
  const bool is_volatile = current.value != 0;
  if (conditions.if_persistent && is_volatile) return false;
  if (conditions.if_volatile && !is_volatile) return false;
  if (conditions.if_later && (!is_volatile || expiry <= current)) return false;
  return !conditions.if_earlier || !is_volatile || expiry < current;
}

template <const ExpiryOption& kUnit>
Reply Expire(Transaction& txn, Arguments args) {
  const ExpireConditions conditions = ToExpireConditions(args.subspan(3));
  const std::string_view name = kUnit.is_relative ? (kUnit.unit_ms == 1 ? "pexpire" : "expire")
                                                  : (kUnit.unit_ms == 1 ? "pexpireat" : "expireat");
  const UnixMillis expires_at = ToExpiry(args[2], kUnit, txn.now(), name, false);
  Row* const row = txn.Find(args[1]);
  if (row == nullptr || !MayReplace(conditions, ReadHead(row->bytes).expires_at, expires_at)) {
    return Reply::Integer(0);
  }
  if (expires_at <= txn.now()) {
    txn.Delete(*row);
  } else {
    txn.SetExpiry(*row, expires_at);
  }
  return Reply::Integer(1);
}

constexpr ExpiryOption kSeconds{.is_relative = true, .unit_ms = kMillisPerSecond};
constexpr ExpiryOption kMillis{.is_relative = true, .unit_ms = 1};
constexpr ExpiryOption kUnixSeconds{.is_relative = false, .unit_ms = kMillisPerSecond};
constexpr ExpiryOption kUnixMillis{.is_relative = false, .unit_ms = 1};

Reply Persist(Transaction& txn, Arguments args) {
  Row* const row = txn.Find(args[1]);
  if (row == nullptr || ReadHead(row->bytes).expires_at.value == 0) return Reply::Integer(0);
  txn.SetExpiry(*row, {});
  return Reply::Integer(1);
}

// What `of(expiry)` makes of the key's expiry; -1: it has none, -2: there is no such key.
template <typename Of>
Reply AboutExpiry(Transaction& txn, Arguments args, Of&& of) {
  const Row* const row = txn.Find(args[1]);
  if (row == nullptr) return Reply::Integer(-2);
  const std::int64_t expires_at = ReadHead(row->bytes).expires_at.value;
  return Reply::Integer(expires_at == 0 ? -1 : of(expires_at));
}

// To the nearest second. Divided before rounding, because an expiry may be near the end of time.
std::int64_t InSeconds(std::int64_t ms) {
  return ms / kMillisPerSecond + (ms % kMillisPerSecond >= kMillisPerSecond / 2 ? 1 : 0);
}

Reply Ttl(Transaction& txn, Arguments args) {
  return AboutExpiry(txn, args, [&](std::int64_t at) { return InSeconds(at - txn.now().value); });
}

Reply PTtl(Transaction& txn, Arguments args) {
  return AboutExpiry(txn, args, [&](std::int64_t at) { return at - txn.now().value; });
}

Reply ExpireTime(Transaction& txn, Arguments args) {
  return AboutExpiry(txn, args, InSeconds);
}

Reply PExpireTime(Transaction& txn, Arguments args) {
  return AboutExpiry(txn, args, [](std::int64_t at) { return at; });
}

// --- Moving keys.

Row& FindSource(Transaction& txn, std::string_view key) {
  Row* const row = txn.Find(key);
  if (row == nullptr) throw CommandError{Reply::Error("ERR no such key")};
  return *row;
}

Reply Rename(Transaction& txn, Arguments args) {
  Row& from = FindSource(txn, args[1]);
  if (args[1] != args[2]) txn.Rename(from, args[2]);
  return Reply::Ok();
}

Reply RenameNx(Transaction& txn, Arguments args) {
  Row& from = FindSource(txn, args[1]);
  if (txn.Find(args[2]) != nullptr) return Reply::Integer(0);
  txn.Rename(from, args[2]);
  return Reply::Integer(1);
}

int ToDatabase(std::string_view text) {
  const std::int64_t number = ToInteger(text);
  if (number != static_cast<std::int32_t>(number)) {
    throw CommandError{
        Reply::Error("ERR value is out of range, value must between -2147483648 and 2147483647")};
  }
  if (number < 0 || number >= kDatabaseCount) {
    throw CommandError{Reply::Error("ERR DB index is out of range")};
  }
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
  for (std::size_t i = 3; i < args.size(); ++i) {
    if (EqualsIgnoringCase(args[i], "replace")) {
      replace = true;
    } else if (EqualsIgnoringCase(args[i], "db") && i + 1 < args.size()) {
      place = txn.PlaceOf(ToDatabase(args[++i]));
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  if (place == txn.place() && args[1] == args[2]) {
    throw CommandError{Reply::Error("ERR source and destination objects are the same")};
  }
  const Row* const from = txn.Find(args[1]);
  if (from == nullptr || (!replace && ExistsIn(txn, place, args[2]))) return Reply::Integer(0);
  txn.Copy(*from, place, args[2]);
  return Reply::Integer(1);
}

Reply Move(Transaction& txn, Arguments args) {
  const int place = txn.PlaceOf(ToDatabase(args[2]));
  if (place == txn.place()) {
    throw CommandError{Reply::Error("ERR source and destination objects are the same")};
  }
  Row* const from = txn.Find(args[1]);
  if (from == nullptr || ExistsIn(txn, place, args[1])) return Reply::Integer(0);
  txn.Move(*from, place);
  return Reply::Integer(1);
}

// --- Whole databases.

void CheckFlushOption(Arguments args) {
  if (args.size() > 2 || (args.size() == 2 && !EqualsIgnoringCase(args[1], "sync") &&
                          !EqualsIgnoringCase(args[1], "async"))) {
    throw CommandError{SyntaxError()};
  }
}

Reply FlushAll(Transaction& txn, Arguments args) {
  CheckFlushOption(args);
  txn.rows().EraseAll();
  return Reply::Ok();
}

Reply FlushDb(Transaction& txn, Arguments args) {
  CheckFlushOption(args);
  txn.rows().EraseDatabase(txn.place());
  return Reply::Ok();
}

// SWAPDB's own errors: it does not say what is no number.
int ToSwapped(std::string_view text, std::string_view which) {
  const std::optional<std::int64_t> number = ParseInteger(text);
  if (!number || *number != static_cast<std::int32_t>(*number)) {
    throw CommandError{Reply::Error(fmt::format("ERR invalid {} DB index", which))};
  }
  return static_cast<int>(*number);
}

Reply SwapDb(Transaction& txn, Arguments args) {
  const int one = ToSwapped(args[1], "first");
  const int other = ToSwapped(args[2], "second");
  if (std::min(one, other) < 0 || std::max(one, other) >= kDatabaseCount) {
    throw CommandError{Reply::Error("ERR DB index is out of range")};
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
    if (ReadHead(bytes).IsDue(txn.now()) || !txn.Matches(args[1], key)) {
      return true;
    }
    txn.CountReply(key.size());
    keys.push_back(Reply::Bulk(std::string(key)));
    return true;
  });
  return Reply::Array(std::move(keys));
}

// A cursor is the place to go on from: slot and hash of a key. Keys lie in this order on every
// node, so whatever is added and removed between two calls, a key that stays is not missed.
Reply Scan(Transaction& txn, Arguments args) {
  constexpr std::uint64_t kPlaces = std::uint64_t{1} << 48;
  const std::uint64_t cursor = ToScanCursor(args[1]);
  const ScanOptions options = ToScanOptions(args.subspan(2), true);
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
    if (head.IsDue(txn.now()) || !txn.Matches(options.pattern, key) ||
        (options.type && !EqualsIgnoringCase(*options.type, NameOf(head.type)))) {
      return true;
    }
    txn.CountReply(key.size());
    keys.push_back(Reply::Bulk(std::string(key)));
    return true;
  };
  txn.ScanKeys(first + place.substr(2), end, visit);
  return ScanReply(next, std::move(keys));
}

// Keys lie in the order of their slots, which are hashes: the keys of a few slots are a fair
// sample.
Reply RandomKey(Transaction& txn, Arguments /*args*/) {
  constexpr std::uint64_t kSampleMin = 100;
  constexpr std::uint64_t kSampleMax = 10'000;  // one hash tag can put every key into one slot
  const std::string first = RowPrefix(RowKind::kValue, txn.place());
  std::string start = first;
  AppendBigEndian16(start, static_cast<std::uint16_t>(txn.random().Below(kSlotCount)));
  std::uint64_t seen = 0;
  std::string slot;
  std::string picked;
  const auto visit = [&](std::string_view row_key, std::string_view bytes) {
    if (ReadHead(bytes).IsDue(txn.now())) return true;
    if (seen == kSampleMax || (seen >= kSampleMin && !row_key.starts_with(slot))) return false;
    slot = row_key.substr(0, 4);
    if (txn.random().Below(++seen) == 0) picked = UserKeyOf(row_key);
    return true;
  };
  txn.ScanKeys(start, PrefixEnd(first), visit);
  if (seen < kSampleMin) txn.ScanKeys(first, start, visit);
  if (seen == 0) return Reply::Null();
  txn.CountReply(picked.size());
  return Reply::Bulk(std::move(picked));
}

// --- What OBJECT tells.

// Whether a value is over the limits, those by which it is stored or those that are set.
bool IsLarge(const Hash& hash, const EncodingLimits& limits) {
  bool is_large = hash.is_large() || hash.Count() > limits.hash_entries;
  if (is_large) return true;
  hash.Visit(0, hash.Count(), [&](std::string_view field, std::string_view value) {
    is_large = is_large || std::max(field.size(), value.size()) > limits.hash_value_bytes;
  });
  return is_large;
}

bool IsLarge(SortedSet& set, const EncodingLimits& limits) {
  bool is_large = set.is_large() || set.Count() > limits.sorted_set_entries;
  if (is_large) return true;
  set.Visit({0, set.Count()}, Direction::kAscending, [&](std::string_view member, double) {
    is_large = member.size() > limits.sorted_set_value_bytes;
    return !is_large;
  });
  return is_large;
}

// In Redis's words. They say what holds here, too: whether a value is small enough for one piece.
std::string_view EncodingOf(Transaction& txn, std::string_view key, ValueType type) {
  switch (type) {
    case ValueType::kHash:
      return IsLarge(Hash(txn, key), txn.encodings()) ? "hashtable" : "listpack";
    case ValueType::kList:
      return "quicklist";
    case ValueType::kSet: {
      const Set set(txn, key);
      return set.is_large() || set.Count() > txn.encodings().set_entries ? "hashtable" : "intset";
    }
    case ValueType::kSortedSet: {
      SortedSet set(txn, key);
      return IsLarge(set, txn.encodings()) ? "skiplist" : "listpack";
    }
    case ValueType::kStream:
      return "stream";
    case ValueType::kString:
      break;
  }
  constexpr std::size_t kIntegerBytesMax = 20;
  constexpr std::size_t kEmbeddedBytesMax = 44;
  StringValue value(txn, key);
  if (value.size() <= kIntegerBytesMax && ParseInteger(value.ReadAll())) return "int";
  return value.size() <= kEmbeddedBytesMax ? "embstr" : "raw";
}

Reply ObjectEncoding(Transaction& txn, Arguments args) {
  const Row* const row = txn.Find(args[2]);
  if (row == nullptr) return Reply::Null();
  return Reply::Bulk(std::string(EncodingOf(txn, args[2], ReadHead(row->bytes).type)));
}

Reply ObjectRefCount(Transaction& txn, Arguments args) {
  return txn.Find(args[2]) == nullptr ? Reply::Null() : Reply::Integer(1);
}

Reply ObjectFreq(Transaction& txn, Arguments args) {
  if (txn.Find(args[2]) == nullptr) return Reply::Null();
  return Reply::Error(
      "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
      "when switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

// The bytes of a row and its pages. Of many pages `samples` are read, and the others taken to be as
// long as these; 0: all are read.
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
  for (std::size_t i = 3; i < args.size(); i += 2) {
    if (!EqualsIgnoringCase(args[i], "samples") || i + 1 == args.size()) {
      throw CommandError{SyntaxError()};
    }
    samples = ToInteger(args[i + 1]);
    if (samples < 0) throw CommandError{SyntaxError()};
  }
  const Row* const row = txn.Find(args[2]);
  if (row == nullptr) return Reply::Null();
  return Reply::Integer(static_cast<std::int64_t>(BytesOf(txn, *row, samples)));
}

// Replies with what EXEC is to compare, a number for each key.
Reply Watch(Transaction& txn, Arguments args) {
  std::vector<Reply> revisions;
  for (std::string_view key : args.subspan(1)) {
    revisions.push_back(Reply::Integer(static_cast<std::int64_t>(txn.Watch(key).value())));
  }
  return Reply::Array(std::move(revisions));
}

}  // namespace

std::span<const CommandSpec> KeyCommands() {
  constexpr auto kRead = CommandFlag::kReadOnly | CommandFlag::kFast;
  constexpr auto kWrite = CommandFlag::kWrite | CommandFlag::kFast;
  constexpr auto kGrow = CommandFlag::kWrite | CommandFlag::kDenyOom;
  constexpr auto kKeyspace = AclCategory::kKeyspace;
  constexpr auto kDangerous = AclCategory::kKeyspace | AclCategory::kDangerous;

  static constexpr CommandSpec kObjectCommands[] = {
      {"object|encoding", 3, CommandFlag::kReadOnly, kKeyspace, {2, 2, 1}, ObjectEncoding},
      {"object|freq", 3, CommandFlag::kReadOnly, kKeyspace, {2, 2, 1}, ObjectFreq},
      {"object|help",
       2,
       CommandFlag::kLoading | CommandFlag::kStale,
       kKeyspace,
       {},
       DataCommandHelp},
      {"object|refcount", 3, CommandFlag::kReadOnly, kKeyspace, {2, 2, 1}, ObjectRefCount},
  };

  static constexpr CommandSpec kCommands[] = {
      {"copy", -3, kGrow, kKeyspace, {1, 2, 1}, Copy},
      {"dbsize", 1, kRead, kKeyspace, {}, DbSize},
      {"del", -2, CommandFlag::kWrite, kKeyspace, {1, -1, 1}, Del},
      {"exists", -2, kRead, kKeyspace, {1, -1, 1}, Exists},
      {"expire", -3, kWrite, kKeyspace, {1, 1, 1}, Expire<kSeconds>},
      {"expireat", -3, kWrite, kKeyspace, {1, 1, 1}, Expire<kUnixSeconds>},
      {"expiretime", 2, kRead, kKeyspace, {1, 1, 1}, ExpireTime},
      {"flushall", -1, CommandFlag::kWrite, kDangerous, {}, FlushAll},
      {"flushdb", -1, CommandFlag::kWrite, kDangerous, {}, FlushDb},
      {"keys", 2, CommandFlag::kReadOnly, kDangerous, {}, Keys},
      {"move", 3, kWrite, kKeyspace, {1, 1, 1}, Move},
      {.full_name = "object", .arity = -2, .subcommands = kObjectCommands},
      {"persist", 2, kWrite, kKeyspace, {1, 1, 1}, Persist},
      {"pexpire", -3, kWrite, kKeyspace, {1, 1, 1}, Expire<kMillis>},
      {"pexpireat", -3, kWrite, kKeyspace, {1, 1, 1}, Expire<kUnixMillis>},
      {"pexpiretime", 2, kRead, kKeyspace, {1, 1, 1}, PExpireTime},
      {"pttl", 2, kRead, kKeyspace, {1, 1, 1}, PTtl},
      {"randomkey", 1, CommandFlag::kReadOnly, kKeyspace, {}, RandomKey},
      {"rename", 3, CommandFlag::kWrite, kKeyspace, {1, 2, 1}, Rename},
      {"renamenx", 3, kWrite, kKeyspace, {1, 2, 1}, RenameNx},
      {"scan", -2, CommandFlag::kReadOnly, kKeyspace, {}, Scan},
      {"swapdb", 3, kWrite, kDangerous, {}, SwapDb},
      {"touch", -2, kRead, kKeyspace, {1, -1, 1}, Exists},
      {"ttl", 2, kRead, kKeyspace, {1, 1, 1}, Ttl},
      {"type", 2, kRead, kKeyspace, {1, 1, 1}, Type},
      {"unlink", -2, kWrite, kKeyspace, {1, -1, 1}, Del},
      {"watch",
       -2,
       CommandFlag::kNoScript | CommandFlag::kLoading | CommandFlag::kStale | CommandFlag::kFast |
           CommandFlag::kAllowBusy | CommandFlag::kAlone,
       AclCategory::kTransaction,
       {1, -1, 1},
       Watch},
  };
  return kCommands;
}

std::span<const CommandSpec> MemoryUsageCommands() {
  static constexpr CommandSpec kSubcommands[] = {
      {"memory|usage", -3, CommandFlag::kReadOnly, {}, {2, 2, 1}, MemoryUsage},
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "memory", .arity = -2, .subcommands = kSubcommands},
  };
  return kCommands;
}

}  // namespace seshat
