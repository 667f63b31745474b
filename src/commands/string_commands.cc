// Commands on strings as a whole, as ranges of bytes and as numbers.
// Source: Redis 7.0, t_string.c.
#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/base/float80.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/string_value.h"
#include "string_condition.h"

namespace seshat {
namespace {

constexpr std::uint64_t kNumberBytesMax = 8192;

Reply Get(Transaction& txn, Arguments args) {
  return ToReply(StringValue(txn, args[1]));
}

Reply MGet(Transaction& txn, Arguments args) {
  std::vector<Reply> values;
  values.reserve(args.size() - 1);
  for (std::string_view key : args.subspan(1)) {
    Row* const row = txn.Find(key);
    const bool is_string = row != nullptr && ReadHead(row->bytes).type == ValueType::kString;
    values.push_back(is_string ? ToReply(StringValue(txn, key, row)) : Reply::Null());
  }
  return Reply::Array(std::move(values));
}

Reply StrLen(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(StringValue(txn, args[1]).size()));
}

// --- SET and its kin.

struct SetOptions {
  bool if_absent = false;   // NX
  bool if_present = false;  // XX
  bool get = false;
  std::optional<StringCondition> condition = {};
  TtlOptions ttl = {};
};

SetOptions ToSetOptions(const Transaction& txn, Arguments args) {
  SetOptions options;
  for (OptionCursor cursor(args, 3); !cursor.empty();) {
    if (cursor.TakeFlags(
            {{"nx", &options.if_absent}, {"xx", &options.if_present}, {"get", &options.get}}))
      continue;
    if (const auto condition = StringCondition::Take(cursor)) {
      const StringCondition earlier = options.condition.value_or(*condition);
      if (!txn.IsRedis74() || earlier.wants_equal != condition->wants_equal ||
          earlier.is_digest != condition->is_digest) {
        ThrowSyntaxError();
      }
      options.condition = condition;
      continue;
    }
    ReadTtl(cursor, "keepttl", options.ttl);
  }
  if (options.if_absent + options.if_present + options.condition.has_value() > 1) {
    ThrowSyntaxError();
  }
  return options;
}

// A condition reveals the value, too.
std::optional<KeyUse> UseOfSet(Arguments args) {
  OptionCursor cursor(args, 3);
  while (!cursor.Take("get") && !StringCondition::Take(cursor)) {
    if (cursor.empty()) return KeyUse{.changes = true};
    cursor.Skip({{"ex", 1}, {"px", 1}, {"exat", 1}, {"pxat", 1}});
  }
  return std::nullopt;
}

Reply SetKey(Transaction& txn, Arguments args) {
  if (args.size() == 3) {
    SetString(txn, args[1], args[2]);
    return Reply::Ok();
  }
  const SetOptions options = ToSetOptions(txn, args);
  UnixMillis expires_at = ToExpiry(options.ttl, txn, "set");
  const bool reads = options.get || options.condition;
  Row* const old = reads ? txn.Find(args[1], ValueType::kString) : txn.Find(args[1]);
  Reply reply = options.get ? ToReply(StringValue(txn, args[1], old)) : Reply::Ok();
  if ((options.if_absent && old != nullptr) || (options.if_present && old == nullptr) ||
      (options.condition && !options.condition->IsMetBy(txn, StringValue(txn, args[1], old)))) {
    return options.get ? reply : Reply::Null();
  }
  if (options.ttl.has_keyword && old != nullptr) expires_at = ReadHead(old->bytes).expires_at;
  SetString(txn, args[1], args[2], expires_at);
  return reply;
}

// --- More ways to set.

Reply SetNx(Transaction& txn, Arguments args) {
  if (txn.Find(args[1]) != nullptr) return Reply::Integer(0);
  SetString(txn, args[1], args[2]);
  return Reply::Integer(1);
}

template <const ExpiryOption& kUnit>
Reply SetEx(Transaction& txn, Arguments args) {
  const std::string_view name = kUnit.unit_ms == 1 ? "psetex" : "setex";
  SetString(txn, args[1], args[3], ToExpiry(args[2], kUnit, txn, name, true));
  return Reply::Ok();
}

Reply GetSet(Transaction& txn, Arguments args) {
  Reply old = Get(txn, args);
  SetString(txn, args[1], args[2]);
  return old;
}

Reply GetDel(Transaction& txn, Arguments args) {
  Reply old = Get(txn, args);
  txn.Delete(args[1]);
  return old;
}

Reply GetEx(Transaction& txn, Arguments args) {
  TtlOptions ttl;
  for (OptionCursor cursor(args, 2); !cursor.empty();) ReadTtl(cursor, "persist", ttl);
  Row* const row = txn.Find(args[1], ValueType::kString);
  if (row == nullptr) return Reply::Null();
  const UnixMillis expires_at = ToExpiry(ttl, txn, "getex");
  Reply reply = ToReply(StringValue(txn, args[1], row));
  const bool is_volatile = ReadHead(row->bytes).expires_at.value != 0;
  if (ttl.option != nullptr || (ttl.has_keyword && is_volatile)) {
    txn.SetExpiry(*row, expires_at);
  }
  return reply;
}

bool HasNoOptions(Arguments args) {
  return args.size() == 2;
}

template <bool kIfAllAbsent>
Reply MSet(Transaction& txn, Arguments args) {
  if (args.size() % 2 == 0) throw CommandError{WrongArity(kIfAllAbsent ? "msetnx" : "mset")};
  for (std::size_t i = 1; kIfAllAbsent && i < args.size(); i += 2) {
    if (txn.Find(args[i]) != nullptr) return Reply::Integer(0);
  }
  for (std::size_t i = 1; i < args.size(); i += 2) txn.CheckKeySize(args[i]);
  for (std::size_t i = 1; i < args.size(); i += 2) SetString(txn, args[i], args[i + 1]);
  return kIfAllAbsent ? Reply::Integer(1) : Reply::Ok();
}

// MSETEX numkeys key value [key value ...] [options]. Empty: the count does not fit.
Arguments PairsOfMSetEx(Arguments args) {
  const std::int64_t count = args.size() < 2 ? 0 : ParseInteger(args[1]).value_or(0);
  if (count <= 0 || count > (std::ssize(args) - 2) / 2) return {};
  return args.subspan(2, 2 * static_cast<std::size_t>(count));
}

std::vector<std::string_view> KeysOfMSetEx(Arguments args) {
  const Arguments pairs = PairsOfMSetEx(args);
  std::vector<std::string_view> keys;
  for (std::size_t i = 0; i < pairs.size(); i += 2) keys.push_back(pairs[i]);
  return keys;
}

Reply MSetEx(Transaction& txn, Arguments args) {
  constexpr std::string_view kBadCount = "ERR invalid numkeys value";
  if (ToIntegerFrom(1, args[1], kBadCount) > std::numeric_limits<std::int32_t>::max()) {
    ThrowError(kBadCount);
  }
  const Arguments pairs = PairsOfMSetEx(args);
  if (pairs.empty()) ThrowError("ERR wrong number of key-value pairs");
  SetOptions options;
  for (OptionCursor cursor(args, 2 + pairs.size()); !cursor.empty();) {
    if (cursor.TakeFlags({{"nx", &options.if_absent}, {"xx", &options.if_present}})) continue;
    ReadTtl(cursor, "keepttl", options.ttl);
  }
  if (options.if_absent && options.if_present) ThrowSyntaxError();
  const UnixMillis expires_at = ToExpiry(options.ttl, txn, "msetex");
  for (std::size_t i = 0; i < pairs.size(); i += 2) {
    txn.CheckKeySize(pairs[i]);
    const bool exists = txn.Find(pairs[i]) != nullptr;
    if (exists ? options.if_absent : options.if_present) return Reply::Integer(0);
  }
  for (std::size_t i = 0; i < pairs.size(); i += 2) {
    const Row* const kept = options.ttl.has_keyword ? txn.Find(pairs[i]) : nullptr;
    SetString(txn, pairs[i], pairs[i + 1],
              kept != nullptr ? ReadHead(kept->bytes).expires_at : expires_at);
  }
  return Reply::Integer(1);
}

// --- Comparing.

Reply Digest(Transaction& txn, Arguments args) {
  StringValue value(txn, args[1]);
  return value.exists() ? Reply::Bulk(DigestOf(txn, value)) : Reply::Null();
}

Reply DelEx(Transaction& txn, Arguments args) {
  if (args.size() == 2) return Reply::Integer(txn.Delete(args[1]) ? 1 : 0);
  if (args.size() != 4) throw CommandError{WrongArity("delex")};
  Row* const row = txn.Find(args[1]);
  if (row == nullptr) return Reply::Integer(0);
  if (ReadHead(row->bytes).type != ValueType::kString) {
    ThrowError("ERR Key should be of string type if conditions are specified");
  }
  OptionCursor cursor(args, 2);
  const std::optional<StringCondition> condition = StringCondition::Take(cursor);
  if (!condition) ThrowError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
  if (!condition->IsMetBy(txn, StringValue(txn, args[1], row))) return Reply::Integer(0);
  txn.Delete(*row);
  return Reply::Integer(1);
}

Reply DelIfEq(Transaction& txn, Arguments args) {
  const bool is_equal = StringCondition{.operand = args[2]}.IsMetBy(txn, StringValue(txn, args[1]));
  return Reply::Integer(is_equal && txn.Delete(args[1]) ? 1 : 0);
}

// --- Ranges.

void CheckStringSize(std::uint64_t size) {
  if (size <= kStringBytesMax) return;
  ThrowError("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
}

Reply Append(Transaction& txn, Arguments args) {
  StringValue text(txn, args[1]);
  CheckStringSize(text.size() + args[2].size());
  text.Write(text.size(), args[2]);
  return Reply::Integer(static_cast<std::int64_t>(text.size()));
}

Reply SetRange(Transaction& txn, Arguments args) {
  const std::int64_t offset = ToInteger(args[2]);
  if (offset < 0) ThrowError("ERR offset is out of range");
  StringValue text(txn, args[1]);
  if (!args[3].empty()) {
    CheckStringSize(static_cast<std::uint64_t>(offset) + args[3].size());
    text.Write(static_cast<std::uint64_t>(offset), args[3]);
  }
  return Reply::Integer(static_cast<std::int64_t>(text.size()));
}

Reply GetRange(Transaction& txn, Arguments args) {
  const std::int64_t first = ToInteger(args[2]);
  const std::int64_t last = ToInteger(args[3]);
  StringValue text(txn, args[1]);
  const IndexRange range = ToIndexRange(first, last, text.size());
  // Both before the first byte, and in the wrong order: Redis finds nothing there.
  const bool is_reversed = first < 0 && last < 0 && first > last;
  if (range.empty() || is_reversed) return Reply::Bulk("");
  return Reply::Bulk(text.Read(range.begin, range.end - range.begin));
}

// --- LCS.

// Bytes that lie together in both strings.
struct CommonRun {
  std::size_t in_first = 0;  // where it begins
  std::size_t in_second = 0;
  std::size_t size = 0;
};

// The parts of the longest common subsequence, the last one first. Of several that are equally long
// it is the one that Redis finds. Takes time, and an eighth of a byte, for each pair of bytes.
std::vector<CommonRun> LongestCommonSubsequence(std::string_view first, std::string_view second) {
  // For each pair of prefixes that end differently: whether to shorten the first one, because that
  // leaves more in common than shortening the second one. The way back needs no more than this.
  std::vector<bool> shortens_first(first.size() * second.size());
  std::vector<std::uint32_t> above(second.size() + 1);  // lengths in common with `first` up to i
  std::vector<std::uint32_t> row(second.size() + 1);
  for (std::size_t i = 0; i < first.size(); ++i) {
    for (std::size_t j = 0; j < second.size(); ++j) {
      if (first[i] == second[j]) {
        row[j + 1] = above[j] + 1;
      } else {
        row[j + 1] = std::max(above[j + 1], row[j]);
        if (above[j + 1] > row[j]) shortens_first[i * second.size() + j] = true;
      }
    }
    row.swap(above);
  }

  std::vector<CommonRun> runs;
  bool in_run = false;
  for (std::size_t i = first.size(), j = second.size(); i > 0 && j > 0;) {
    if (first[i - 1] == second[j - 1]) {
      --i;
      --j;
      const std::size_t size = in_run ? runs.back().size + 1 : 1;
      if (!in_run) runs.emplace_back();
      runs.back() = {.in_first = i, .in_second = j, .size = size};
      in_run = true;
    } else {
      --(shortens_first[(i - 1) * second.size() + j - 1] ? i : j);
      in_run = false;
    }
  }
  return runs;
}

struct LcsOptions {
  bool only_length = false;  // LEN
  bool indexes = false;      // IDX
  bool match_sizes = false;  // WITHMATCHLEN
  std::int64_t match_size_min = 0;
};

LcsOptions ToLcsOptions(Arguments args) {
  LcsOptions options;
  for (OptionCursor cursor(args, 3); !cursor.empty();) {
    if (cursor.Take("minmatchlen", 1)) {
      options.match_size_min = cursor.NextInteger();
    } else if (!cursor.TakeFlags({{"idx", &options.indexes},
                                  {"len", &options.only_length},
                                  {"withmatchlen", &options.match_sizes}})) {
      ThrowSyntaxError();
    }
  }
  if (options.only_length && options.indexes) {
    ThrowError("ERR If you want both the length and indexes, please just use IDX.");
  }
  return options;
}

StringValue FindForLcs(Transaction& txn, std::string_view key) {
  Row* const row = txn.Find(key);
  if (row != nullptr && ReadHead(row->bytes).type != ValueType::kString) {
    ThrowError("ERR The specified keys must contain string values");
  }
  return StringValue(txn, key, row);
}

Reply ToReply(const CommonRun& run, bool with_size) {
  const auto range = [&](std::size_t begin) {
    return Reply::Array({Reply::Integer(static_cast<std::int64_t>(begin)),
                         Reply::Integer(static_cast<std::int64_t>(begin + run.size - 1))});
  };
  std::vector<Reply> parts = {range(run.in_first), range(run.in_second)};
  if (with_size) parts.push_back(Reply::Integer(static_cast<std::int64_t>(run.size)));
  return Reply::Array(std::move(parts));
}

Reply Lcs(Transaction& txn, Arguments args) {
  StringValue first = FindForLcs(txn, args[1]);
  StringValue second = FindForLcs(txn, args[2]);
  const LcsOptions options = ToLcsOptions(args);
  // Redis fills a table with 4 bytes for each pair.
  if ((first.size() + 1) * (second.size() + 1) * 4 > kStringBytesMax) {
    ThrowError("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  }
  txn.Hold(first.size() * second.size() / 8 + second.size() * 8);
  txn.budget().Step(first.size() * second.size() / 32);
  const std::string text = first.ReadAll();
  const std::vector<CommonRun> runs = LongestCommonSubsequence(text, second.ReadAll());
  std::string common;
  std::vector<Reply> matches;
  for (const CommonRun& run : runs) {
    common.insert(0, text, run.in_first, run.size);
    if (options.indexes && static_cast<std::int64_t>(run.size) >= options.match_size_min) {
      matches.push_back(ToReply(run, options.match_sizes));
    }
  }
  Reply length = Reply::Integer(static_cast<std::int64_t>(common.size()));
  if (options.only_length) return length;
  if (!options.indexes) return Reply::Bulk(std::move(common));
  return Reply::Map({Reply::Bulk("matches"), Reply::Array(std::move(matches)), Reply::Bulk("len"),
                     std::move(length)});
}

// --- Numbers.

// What INCR and its kin add to. A text that is cut off here is too long for a number.
std::string ReadNumber(StringValue& text) {
  return text.exists() ? text.Read(0, std::min(text.size(), kNumberBytesMax)) : "0";
}

Reply Add(Transaction& txn, std::string_view key, std::int64_t increment) {
  txn.event_names().name = "incrby";
  StringValue old(txn, key);
  std::int64_t sum = ToInteger(ReadNumber(old));
  if (__builtin_add_overflow(sum, increment, &sum)) {
    ThrowError("ERR increment or decrement would overflow");
  }
  SetString(txn, key, std::to_string(sum), old.expires_at());
  return Reply::Integer(sum);
}

template <int kStep>
Reply Incr(Transaction& txn, Arguments args) {
  return Add(txn, args[1], kStep);
}

Reply IncrBy(Transaction& txn, Arguments args) {
  return Add(txn, args[1], ToInteger(args[2]));
}

Reply DecrBy(Transaction& txn, Arguments args) {
  const std::int64_t decrement = ToInteger(args[2]);
  if (decrement == std::numeric_limits<std::int64_t>::min()) {
    ThrowError("ERR decrement would overflow");
  }
  return Add(txn, args[1], -decrement);
}

Reply IncrByFloat(Transaction& txn, Arguments args) {
  StringValue old(txn, args[1]);
  const Float80 number = ToFloat80(ReadNumber(old));
  const Float80 sum = number + ToFloat80(args[2]);
  if (!sum.IsFinite()) ThrowError("ERR increment would produce NaN or Infinity");
  std::string text = sum.ToText();
  SetString(txn, args[1], text, old.expires_at());
  return Reply::Bulk(std::move(text));
}

}  // namespace

std::span<const CommandSpec> StringCommands() {
  constexpr auto kString = AclCategory::kString;

  static constexpr CommandSpec kCommands[] = {
      {"append", 3, kGrowsFast | kSimple, kString, {1, 1, 1}, Append},
      {"decr", 2, kGrowsFast | kSimple, kString, {1, 1, 1}, Incr<-1>},
      {"decrby", 3, kGrowsFast | kSimple, kString, {1, 1, 1}, DecrBy},
      After70({"delex", -2, kWritesFast | kSimple, kString, {1, 1, 1}, DelEx}),
      After70({"delifeq", 3, kWritesFast | kSimple, kString, {1, 1, 1}, DelIfEq}),
      After70({"digest", 2, kReadsFast, kString, {1, 1, 1}, Digest}),
      {"get", 2, kReadsFast, kString, {1, 1, 1}, Get},
      {"getdel", 2, kWritesFast, kString, {1, 1, 1}, GetDel},
      {"getex", -2, kWritesFast, kString, {1, 1, 1}, GetEx, {}, {.only_reads = HasNoOptions}},
      {"getrange", 4, kReads, kString, {1, 1, 1}, GetRange},
      {"getset", 3, kGrowsFast, kString, {1, 1, 1}, GetSet, {}, {.event = "set"}},
      {"incr", 2, kGrowsFast | kSimple, kString, {1, 1, 1}, Incr<1>},
      {"incrby", 3, kGrowsFast | kSimple, kString, {1, 1, 1}, IncrBy},
      {"incrbyfloat", 3, kGrowsFast | kSimple, kString, {1, 1, 1}, IncrByFloat},
      {"lcs", -3, kReads, kString, {1, 2, 1}, Lcs},
      {"mget", -2, kReadsFast, kString, {1, -1, 1}, MGet, {}, {.split = Split::kConcatenate}},
      {"mset",
       -3,
       kGrows | kSimple,
       kString,
       {1, -1, 2},
       MSet<false>,
       {},
       {.event = "set", .split = Split::kAllOk}},
      After70(
          {"msetex", -4, kGrows | kTerse, kString, {}, MSetEx, {}, {.event = "set"}, KeysOfMSetEx}),
      {"msetnx", -3, kGrows | kTerse, kString, {1, -1, 2}, MSet<true>, {}, {.event = "set"}},
      {"psetex", 4, kGrows | kSimple, kString, {1, 1, 1}, SetEx<kInMillis>, {}, {.event = "set"}},
      {"set", -3, kGrows | kSimple, kString, {1, 1, 1}, SetKey, {}, {.lesser_use = UseOfSet}},
      {"setex", 4, kGrows | kSimple, kString, {1, 1, 1}, SetEx<kInSeconds>, {}, {.event = "set"}},
      {"setnx", 3, kGrowsFast | kSimple, kString, {1, 1, 1}, SetNx, {}, {.event = "set"}},
      {"setrange", 4, kGrows | kTerse, kString, {1, 1, 1}, SetRange},
      {"strlen", 2, kReadsFast, kString, {1, 1, 1}, StrLen},
      {"substr", 4, kReads, kString, {1, 1, 1}, GetRange},
  };
  return kCommands;
}

}  // namespace seshat
