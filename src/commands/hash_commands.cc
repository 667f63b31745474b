// Commands on hashes. Those on the TTLs of fields are in hash_field_ttl_commands.cc.
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "collections.h"
#include "command_groups.h"
#include "seshat/base/float80.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/hash.h"

namespace seshat {
namespace {

// --- Writing.

// HSET, and HMSET, which differs only in its reply.
template <bool kCounts>
Reply HSet(Transaction& txn, Arguments args) {
  if (args.size() % 2 != 0) throw CommandError{WrongArity(kCounts ? "hset" : "hmset")};
  Hash hash(txn, args[1]);
  std::int64_t added = 0;
  for (std::size_t i = 2; i < args.size(); i += 2) added += hash.Set(args[i], args[i + 1]) ? 1 : 0;
  return kCounts ? Reply::Integer(added) : Reply::Ok();
}

Reply HSetNx(Transaction& txn, Arguments args) {
  Hash hash(txn, args[1]);
  if (hash.Get(args[2]).has_value()) return Reply::Integer(0);
  hash.Set(args[2], args[3]);
  return Reply::Integer(1);
}

Reply HDel(Transaction& txn, Arguments args) {
  Hash hash(txn, args[1]);
  std::int64_t removed = 0;
  for (std::string_view field : args.subspan(2)) removed += hash.Erase(field) ? 1 : 0;
  return Reply::Integer(removed);
}

Reply HIncrBy(Transaction& txn, Arguments args) {
  const std::int64_t increment = ToInteger(args[3]);
  Hash hash(txn, args[1]);
  const std::string_view old = hash.Get(args[2]).value_or("0");
  std::int64_t sum = 0;
  if (__builtin_add_overflow(ToInteger(old, "ERR hash value is not an integer"), increment, &sum)) {
    ThrowError("ERR increment or decrement would overflow");
  }
  hash.Set(args[2], std::to_string(sum), hash.ExpiryOf(args[2]));
  return Reply::Integer(sum);
}

Reply HIncrByFloat(Transaction& txn, Arguments args) {
  const Float80 increment = ToFloat80(args[3]);
  if (!increment.IsFinite()) ThrowError("ERR value is NaN or Infinity");
  Hash hash(txn, args[1]);
  const std::string_view old = hash.Get(args[2]).value_or("0");
  const Float80 sum = ToFloat80(old, "ERR hash value is not a float") + increment;
  if (!sum.IsFinite()) ThrowError("ERR increment would produce NaN or Infinity");
  std::string text = sum.ToText();
  hash.Set(args[2], text, hash.ExpiryOf(args[2]));
  return Reply::Bulk(std::move(text));
}

// --- Reading.

Reply ValueOf(Transaction& txn, const Hash& hash, std::string_view field) {
  const std::optional<std::string_view> value = hash.Get(field);
  return value ? txn.CountedBulk(*value) : Reply::Null();
}

Reply HGet(Transaction& txn, Arguments args) {
  return ValueOf(txn, Hash(txn, args[1]), args[2]);
}

Reply HMGet(Transaction& txn, Arguments args) {
  const Hash hash(txn, args[1]);
  std::vector<Reply> values = RoomForItems(args.size() - 2);
  for (std::string_view field : args.subspan(2)) values.push_back(ValueOf(txn, hash, field));
  return Reply::Array(std::move(values));
}

Reply HExists(Transaction& txn, Arguments args) {
  return Reply::Integer(Hash(txn, args[1]).Get(args[2]).has_value() ? 1 : 0);
}

Reply HStrLen(Transaction& txn, Arguments args) {
  const Hash hash(txn, args[1]);
  return Reply::Integer(static_cast<std::int64_t>(hash.Get(args[2]).value_or("").size()));
}

Reply HLen(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(Hash(txn, args[1]).Count()));
}

struct Parts {
  bool fields = false;
  bool values = false;
};

// Appends what a command replies about each field that is visited.
Hash::Visitor AppendTo(std::vector<Reply>& items, Transaction& txn, Parts parts) {
  return [&items, &txn, parts](std::string_view field, std::string_view value) {
    if (parts.fields) items.push_back(txn.CountedBulk(field));
    if (parts.values) items.push_back(txn.CountedBulk(value));
  };
}

std::vector<Reply> All(Transaction& txn, std::string_view key, Parts parts) {
  const Hash hash(txn, key);
  const std::uint64_t count = hash.Count();
  std::vector<Reply> items = RoomForItems(parts.fields && parts.values ? 2 * count : count);
  hash.Visit(0, count, AppendTo(items, txn, parts));
  return items;
}

Reply HGetAll(Transaction& txn, Arguments args) {
  return Reply::Map(All(txn, args[1], {.fields = true, .values = true}));
}

Reply HKeys(Transaction& txn, Arguments args) {
  return Reply::Array(All(txn, args[1], {.fields = true}));
}

Reply HVals(Transaction& txn, Arguments args) {
  return Reply::Array(All(txn, args[1], {.values = true}));
}

Reply HRandField(Transaction& txn, Arguments args) {
  const PickOptions picks = ToPickOptions(args.subspan(2), "withvalues");
  const Hash hash(txn, args[1]);
  std::vector<Reply> items;
  const Hash::Visitor append = AppendTo(items, txn, {.fields = true, .values = picks.with_values});
  PickElements(txn, picks.count, hash.Count(),
               [&](std::uint64_t begin, std::uint64_t end) { hash.Visit(begin, end, append); });
  return PickReply(picks, std::move(items));
}

Reply HScan(Transaction& txn, Arguments args) {
  const std::uint64_t cursor = ToScanCursor(args[2]);
  const Hash hash(txn, args[1]);
  // A large hash is not counted, so that the call waits only for fields that it visits.
  if (!hash.is_large() && hash.Count() == 0) return ScanReply(0, {});
  const ScanOptions options = ToScanOptions(txn, args.subspan(3), ScanOf::kHash);
  std::vector<Reply> items;
  const Hash::Visitor append =
      AppendTo(items, txn, {.fields = true, .values = options.with_values});
  const std::uint64_t next =
      hash.Scan(cursor, options.count, [&](std::string_view field, std::string_view value) {
        if (txn.Matches(options.pattern, field)) append(field, value);
      });
  return ScanReply(next, std::move(items));
}

}  // namespace

std::span<const CommandSpec> HashCommands() {
  constexpr auto kHash = AclCategory::kHash;

  static constexpr CommandSpec kCommands[] = {
      {"hdel", -3, kWritesFast | kSimple, kHash, {1, 1, 1}, HDel},
      {"hexists", 3, kReadsFast, kHash, {1, 1, 1}, HExists},
      {"hget", 3, kReadsFast, kHash, {1, 1, 1}, HGet},
      {"hgetall", 2, kReads, kHash, {1, 1, 1}, HGetAll},
      {"hincrby", 4, kGrowsFast | kSimple, kHash, {1, 1, 1}, HIncrBy},
      {"hincrbyfloat", 4, kGrowsFast | kSimple, kHash, {1, 1, 1}, HIncrByFloat},
      {"hkeys", 2, kReads, kHash, {1, 1, 1}, HKeys},
      {"hlen", 2, kReadsFast, kHash, {1, 1, 1}, HLen},
      {"hmget", -3, kReadsFast, kHash, {1, 1, 1}, HMGet},
      {"hmset", -4, kGrowsFast | kSimple, kHash, {1, 1, 1}, HSet<false>, {}, {.event = "hset"}},
      {"hrandfield", -2, kReads, kHash, {1, 1, 1}, HRandField},
      {"hscan", -3, kReads, kHash, {1, 1, 1}, HScan},
      {"hset", -4, kGrowsFast | kSimple, kHash, {1, 1, 1}, HSet<true>},
      {"hsetnx", 4, kGrowsFast | kSimple, kHash, {1, 1, 1}, HSetNx, {}, {.event = "hset"}},
      {"hstrlen", 3, kReadsFast, kHash, {1, 1, 1}, HStrLen},
      {"hvals", 2, kReads, kHash, {1, 1, 1}, HVals},
  };
  return kCommands;
}

}  // namespace seshat
