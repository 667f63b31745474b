// Commands that take a list of FIELDS: those on the TTLs of hash fields, and HGETDEL.
// Source: the behavior of Redis 8.
#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/hash.h"

namespace seshat {
namespace {

// The replies for one field.
constexpr std::int64_t kNoSuchField = -2;
constexpr std::int64_t kFieldHasNoTtl = -1;
constexpr std::int64_t kFieldUnchanged = 0;
constexpr std::int64_t kFieldChanged = 1;
constexpr std::int64_t kFieldDeleted = 2;

// Redis can load no later one.
constexpr std::int64_t kFieldExpiryMsMax = (std::int64_t{1} << 46) - 1;

// Never 0, which would mean no TTL.
UnixMillis ToFieldExpiry(std::string_view amount, const ExpiryOption& unit, const Transaction& txn,
                         std::string_view command) {
  AtLeast(0, ToInteger(amount), "ERR invalid expire time, must be >= 0");
  const UnixMillis expires_at = ToExpiry(amount, unit, txn, command, false);
  if (txn.ToWall(expires_at).value > kFieldExpiryMsMax) {
    ThrowError(fmt::format("ERR invalid expire time in '{}' command", command));
  }
  return std::max(expires_at, UnixMillis{1});
}

// FIELDS numfields field [field ...], which ends the call.
Arguments ToFields(Arguments args) {
  OptionCursor cursor(args, 2);
  if (!cursor.Take("fields", 1)) {
    ThrowError("ERR Mandatory argument FIELDS is missing or not at the right position");
  }
  const std::int64_t count =
      ToIntegerFrom(1, cursor.Next(), "ERR Number of fields must be a positive integer");
  if (count != std::ssize(cursor.rest())) {
    ThrowError("ERR The `numfields` parameter must match the number of arguments");
  }
  return cursor.rest();
}

// What follows FIELDS where options may follow too.
void TakeCountedFields(OptionCursor& cursor, std::int64_t arguments_per_field,
                       std::string_view bad_count, Arguments& fields) {
  if (!fields.empty()) ThrowError("ERR FIELDS keyword specified multiple times");
  if (cursor.empty()) ThrowError("ERR wrong number of arguments");
  const std::int64_t count = ToIntegerFrom(1, cursor.Next(), bad_count);
  if (count > INT32_MAX) ThrowError(bad_count);
  if (count > std::ssize(cursor.rest()) / arguments_per_field) {
    ThrowError("ERR wrong number of arguments");
  }
  fields = cursor.Next(static_cast<std::size_t>(count * arguments_per_field));
}

template <typename Answer>
Reply AnswerForEach(Arguments fields, const Answer& answer) {
  std::vector<Reply> replies;
  replies.reserve(fields.size());
  for (std::string_view field : fields) replies.push_back(Reply::Integer(answer(field)));
  return Reply::Array(std::move(replies));
}

// --- HEXPIRE, HTTL, HPERSIST and their variants.

struct ExpireOptions {
  Arguments fields = {};
  ExpireConditions conditions = {};
};

// As in Redis 8, the condition may follow the fields.
ExpireOptions ToExpireOptions(Arguments args) {
  ExpireOptions options;
  ExpireConditions& conditions = options.conditions;
  for (OptionCursor cursor(args, 3); !cursor.empty();) {
    if (cursor.Take("fields")) {
      if (options.fields.empty() && cursor.rest().size() < 2) {
        ThrowError("ERR FIELDS requires at least numfields and one field argument");
      }
      TakeCountedFields(cursor, 1, "ERR Parameter `numFields` should be greater than 0",
                        options.fields);
    } else if (!cursor.TakeFlags({{"nx", &conditions.if_persistent},
                                  {"xx", &conditions.if_volatile},
                                  {"gt", &conditions.if_later},
                                  {"lt", &conditions.if_earlier}})) {
      ThrowQuoting("ERR unknown argument: {}", cursor.Next());
    }
  }
  if (options.fields.empty()) ThrowError("ERR missing FIELDS argument");
  if (conditions.if_persistent + conditions.if_volatile + conditions.if_later +
          conditions.if_earlier >
      1) {
    ThrowError("ERR Multiple condition flags specified");
  }
  return options;
}

template <const ExpiryOption& kUnit>
Reply HExpire(Transaction& txn, Arguments args) {
  const std::string_view name = kUnit.is_relative
                                    ? (kUnit.unit_ms == 1 ? "hpexpire" : "hexpire")
                                    : (kUnit.unit_ms == 1 ? "hpexpireat" : "hexpireat");
  Hash hash(txn, args[1]);
  const UnixMillis expires_at = ToFieldExpiry(args[2], kUnit, txn, name);
  const ExpireOptions options = ToExpireOptions(args);
  const bool deletes = hash.HasPassed(expires_at);
  txn.event_names().name = deletes ? "hdel" : "hexpire";
  return AnswerForEach(options.fields, [&](std::string_view field) {
    if (!hash.Get(field)) return kNoSuchField;
    if (!options.conditions.Allow(hash.ExpiryOf(field), expires_at)) return kFieldUnchanged;
    hash.SetExpiry(field, expires_at);
    return deletes ? kFieldDeleted : kFieldChanged;
  });
}

template <const ExpiryOption& kUnit>
Reply HTtl(Transaction& txn, Arguments args) {
  const Hash hash(txn, args[1]);
  return AnswerForEach(ToFields(args), [&](std::string_view field) {
    if (!hash.Get(field)) return kNoSuchField;
    const std::int64_t expires_at = hash.ExpiryOf(field).value;
    if (expires_at == 0) return kFieldHasNoTtl;
    const std::int64_t ms =
        kUnit.is_relative ? expires_at - txn.now().value : txn.ToWall({expires_at}).value;
    if (ms <= 0) return std::int64_t{0};  // expiry is held
    return (ms - 1) / kUnit.unit_ms + 1;  // rounded up, unlike the TTL of a key
  });
}

Reply HPersist(Transaction& txn, Arguments args) {
  Hash hash(txn, args[1]);
  return AnswerForEach(ToFields(args), [&](std::string_view field) {
    if (!hash.Get(field)) return kNoSuchField;
    if (hash.ExpiryOf(field).value == 0) return kFieldHasNoTtl;
    hash.SetExpiry(field, {});
    return kFieldChanged;
  });
}

// --- HGETDEL, HGETEX and HSETEX.

// The whole reply, which may be too large, comes before the first change. If the fields are about
// to be deleted, one that is named twice is there only the first time.
Reply ValuesOfFields(Transaction& txn, const Hash& hash, Arguments fields, bool deletes) {
  std::set<std::string_view> deleted;
  std::vector<Reply> values;
  for (std::string_view field : fields) {
    const bool is_gone = deletes && !deleted.insert(field).second;
    const std::optional<std::string_view> value = is_gone ? std::nullopt : hash.Get(field);
    values.push_back(value ? txn.CountedBulk(*value) : Reply::Null());
  }
  return Reply::Array(std::move(values));
}

Reply HGetDel(Transaction& txn, Arguments args) {
  Hash hash(txn, args[1]);
  const Arguments fields = ToFields(args);
  Reply values = ValuesOfFields(txn, hash, fields, /*deletes=*/true);
  for (std::string_view field : fields) hash.Erase(field);
  return values;
}

struct FieldOptions {
  Arguments fields = {};       // in HSETEX each with its value
  UnixMillis expires_at = {};  // 0: none is given
  bool has_keyword = false;    // KEEPTTL in HSETEX, PERSIST in HGETEX
  bool if_absent = false;      // FNX
  bool if_present = false;     // FXX
};

const ExpiryOption* TakeExpiryUnit(OptionCursor& cursor) {
  for (const ExpiryOption* unit : {&kInSeconds, &kInMillis, &kAtSeconds, &kAtMillis}) {
    if (cursor.Take(unit->name)) return unit;
  }
  return nullptr;
}

// The options and the fields may come in any order.
FieldOptions ToFieldOptions(Arguments args, bool sets, const Transaction& txn) {
  FieldOptions options;
  for (OptionCursor cursor(args, 2); !cursor.empty();) {
    if (cursor.Take("fields")) {
      TakeCountedFields(cursor, sets ? 2 : 1, "ERR invalid number of fields", options.fields);
    } else if (const bool is_fnx = sets && cursor.Take("fnx");
               is_fnx || (sets && cursor.Take("fxx"))) {
      if (options.if_absent || options.if_present) {
        ThrowError("ERR Only one of FXX or FNX arguments can be specified");
      }
      (is_fnx ? options.if_absent : options.if_present) = true;
    } else if (const ExpiryOption* const unit = TakeExpiryUnit(cursor);
               unit != nullptr || cursor.Take(sets ? "keepttl" : "persist")) {
      if (options.has_keyword || options.expires_at.value != 0) {
        ThrowQuoting("ERR Only one of EX, PX, EXAT, PXAT or {} arguments can be specified",
                     sets ? "KEEPTTL" : "PERSIST");
      }
      options.has_keyword = unit == nullptr;
      if (options.has_keyword) continue;
      if (cursor.empty()) ThrowError("ERR missing expire time");
      options.expires_at = ToFieldExpiry(cursor.Next(), *unit, txn, sets ? "hsetex" : "hgetex");
    } else {
      ThrowQuoting("ERR unknown argument: {}", cursor.Next());
    }
  }
  if (options.fields.empty()) ThrowError("ERR missing FIELDS argument");
  return options;
}

Reply HGetEx(Transaction& txn, Arguments args) {
  Hash hash(txn, args[1]);
  const FieldOptions options = ToFieldOptions(args, /*sets=*/false, txn);
  const bool has_ttl = options.expires_at.value != 0;
  const bool deletes = has_ttl && hash.HasPassed(options.expires_at);
  Reply values = ValuesOfFields(txn, hash, options.fields, deletes);
  txn.event_names().name = deletes ? "hdel" : has_ttl ? "hexpire" : "hpersist";
  for (std::string_view field : options.fields) {
    const bool changes = has_ttl ? hash.Get(field).has_value()
                                 : options.has_keyword && hash.ExpiryOf(field).value != 0;
    if (changes) hash.SetExpiry(field, options.expires_at);
  }
  return values;
}

Reply HSetEx(Transaction& txn, Arguments args) {
  const FieldOptions options = ToFieldOptions(args, /*sets=*/true, txn);
  const Arguments pairs = options.fields;
  Hash hash(txn, args[1]);
  for (std::size_t i = 0; (options.if_absent || options.if_present) && i < pairs.size(); i += 2) {
    if (hash.Get(pairs[i]) ? options.if_absent : options.if_present) return Reply::Integer(0);
  }
  const bool has_ttl = options.expires_at.value != 0;
  const bool deletes = has_ttl && hash.HasPassed(options.expires_at);
  txn.event_names().name = deletes ? "hdel" : "hset";
  for (std::size_t i = 0; i < pairs.size(); i += 2) {
    hash.Set(pairs[i], pairs[i + 1],
             options.has_keyword ? hash.ExpiryOf(pairs[i]) : options.expires_at);
  }
  if (has_ttl && !deletes) txn.Report(*txn.Find(args[1]), {.kind = 'h', .name = "hexpire"});
  return Reply::Integer(1);
}

}  // namespace

std::span<const CommandSpec> HashFieldTtlCommands() {
  constexpr auto kHash = AclCategory::kHash;

  constexpr auto kExpires = kGrowsFast | CommandFlag::kFreesSpace;
  static constexpr CommandSpec kCommands[] = {
      After70({"hexpire", -6, kExpires, kHash, {1, 1, 1}, HExpire<kInSeconds>}),
      After70({"hexpireat", -6, kExpires, kHash, {1, 1, 1}, HExpire<kAtSeconds>}),
      After70({"hexpiretime", -5, kReadsFast, kHash, {1, 1, 1}, HTtl<kAtSeconds>}),
      After70({"hgetdel", -5, kWritesFast, kHash, {1, 1, 1}, HGetDel, {}, {.event = "hdel"}}),
      After70({"hgetex", -5, kWritesFast, kHash, {1, 1, 1}, HGetEx}),
      After70({"hpersist", -5, kWritesFast, kHash, {1, 1, 1}, HPersist}),
      After70({"hpexpire", -6, kExpires, kHash, {1, 1, 1}, HExpire<kInMillis>}),
      After70({"hpexpireat", -6, kExpires, kHash, {1, 1, 1}, HExpire<kAtMillis>}),
      After70({"hpexpiretime", -5, kReadsFast, kHash, {1, 1, 1}, HTtl<kAtMillis>}),
      After70({"hpttl", -5, kReadsFast, kHash, {1, 1, 1}, HTtl<kInMillis>}),
      After70({"hsetex", -6, kGrowsFast | kTerse, kHash, {1, 1, 1}, HSetEx}),
      After70({"httl", -5, kReadsFast, kHash, {1, 1, 1}, HTtl<kInSeconds>}),
  };
  return kCommands;
}

}  // namespace seshat
