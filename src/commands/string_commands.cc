// Commands on strings as a whole, as ranges of bytes and as numbers.
// Source: Redis 7.0, t_string.c.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/number_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/longest_subsequence.h"
#include "seshat/types/string_value.h"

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
  Lifetime lifetime = {};
};

SetOptions ToSetOptions(Arguments args) {
  SetOptions options;
  for (std::size_t i = 3; i < args.size(); ++i) {
    if (EqualsIgnoringCase(args[i], "nx") && !options.if_present) {
      options.if_absent = true;
    } else if (EqualsIgnoringCase(args[i], "xx") && !options.if_absent) {
      options.if_present = true;
    } else if (EqualsIgnoringCase(args[i], "get")) {
      options.get = true;
    } else if (!ReadLifetime(args, i, "keepttl", options.lifetime)) {
      throw CommandError{SyntaxError()};
    }
  }
  return options;
}

Reply SetKey(Transaction& txn, Arguments args) {
  if (args.size() == 3) {
    SetString(txn, args[1], args[2]);
    return Reply::Ok();
  }
  const SetOptions options = ToSetOptions(args);
  UnixMillis expires_at = ToExpiry(options.lifetime, txn.now(), "set");
  Row* const old = options.get ? txn.Find(args[1], ValueType::kString) : txn.Find(args[1]);
  Reply reply = options.get ? ToReply(StringValue(txn, args[1], old)) : Reply::Ok();
  if ((options.if_absent && old != nullptr) || (options.if_present && old == nullptr)) {
    return options.get ? reply : Reply::Null();
  }
  if (options.lifetime.has_keyword && old != nullptr) expires_at = ReadHead(old->bytes).expires_at;
  SetString(txn, args[1], args[2], expires_at);
  return reply;
}

// --- More ways to set.

Reply SetNx(Transaction& txn, Arguments args) {
  if (txn.Find(args[1]) != nullptr) return Reply::Integer(0);
  SetString(txn, args[1], args[2]);
  return Reply::Integer(1);
}

Reply SetWithExpiry(Transaction& txn, Arguments args, std::string_view unit,
                    std::string_view command) {
  const UnixMillis expires_at =
      ToExpiry(args[2], *FindExpiryOption(unit), txn.now(), command, true);
  SetString(txn, args[1], args[3], expires_at);
  return Reply::Ok();
}

Reply SetEx(Transaction& txn, Arguments args) {
  return SetWithExpiry(txn, args, "ex", "setex");
}

Reply PSetEx(Transaction& txn, Arguments args) {
  return SetWithExpiry(txn, args, "px", "psetex");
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
  Lifetime lifetime;
  for (std::size_t i = 2; i < args.size(); ++i) {
    if (!ReadLifetime(args, i, "persist", lifetime)) throw CommandError{SyntaxError()};
  }
  Row* const row = txn.Find(args[1], ValueType::kString);
  if (row == nullptr) return Reply::Null();
  const UnixMillis expires_at = ToExpiry(lifetime, txn.now(), "getex");
  Reply reply = ToReply(StringValue(txn, args[1], row));
  const bool is_volatile = ReadHead(row->bytes).expires_at.value != 0;
  if (lifetime.option != nullptr || (lifetime.has_keyword && is_volatile)) {
    txn.SetExpiry(*row, expires_at);
  }
  return reply;
}

void SetAll(Transaction& txn, Arguments args) {
  for (std::size_t i = 1; i < args.size(); i += 2) txn.CheckKeySize(args[i]);
  for (std::size_t i = 1; i < args.size(); i += 2) SetString(txn, args[i], args[i + 1]);
}

Reply MSet(Transaction& txn, Arguments args) {
  if (args.size() % 2 == 0) throw CommandError{WrongArity("mset")};
  SetAll(txn, args);
  return Reply::Ok();
}

Reply MSetNx(Transaction& txn, Arguments args) {
  if (args.size() % 2 == 0) throw CommandError{WrongArity("msetnx")};
  for (std::size_t i = 1; i < args.size(); i += 2) {
    if (txn.Find(args[i]) != nullptr) return Reply::Integer(0);
  }
  SetAll(txn, args);
  return Reply::Integer(1);
}

// --- Ranges.

void CheckStringSize(std::uint64_t size) {
  if (size <= kStringBytesMax) return;
  throw CommandError{Reply::Error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")};
}

Reply Append(Transaction& txn, Arguments args) {
  StringValue text(txn, args[1]);
  CheckStringSize(text.size() + args[2].size());
  text.Write(text.size(), args[2]);
  return Reply::Integer(static_cast<std::int64_t>(text.size()));
}

Reply SetRange(Transaction& txn, Arguments args) {
  const std::int64_t offset = ToInteger(args[2]);
  if (offset < 0) throw CommandError{Reply::Error("ERR offset is out of range")};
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

struct LcsOptions {
  bool only_length = false;  // LEN
  bool indexes = false;      // IDX
  bool match_sizes = false;  // WITHMATCHLEN
  std::int64_t match_size_min = 0;
};

LcsOptions ToLcsOptions(Arguments args) {
  LcsOptions options;
  for (std::size_t i = 3; i < args.size(); ++i) {
    if (EqualsIgnoringCase(args[i], "idx")) {
      options.indexes = true;
    } else if (EqualsIgnoringCase(args[i], "len")) {
      options.only_length = true;
    } else if (EqualsIgnoringCase(args[i], "withmatchlen")) {
      options.match_sizes = true;
    } else if (EqualsIgnoringCase(args[i], "minmatchlen") && i + 1 < args.size()) {
      options.match_size_min = ToInteger(args[++i]);
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  if (options.only_length && options.indexes) {
    throw CommandError{
        Reply::Error("ERR If you want both the length and indexes, please just use IDX.")};
  }
  return options;
}

StringValue FindForLcs(Transaction& txn, std::string_view key) {
  Row* const row = txn.Find(key);
  if (row != nullptr && ReadHead(row->bytes).type != ValueType::kString) {
    throw CommandError{Reply::Error("ERR The specified keys must contain string values")};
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
    throw CommandError{Reply::Error(
        "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len")};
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
  StringValue old(txn, key);
  std::int64_t sum = ToInteger(ReadNumber(old));
  if (__builtin_add_overflow(sum, increment, &sum)) {
    throw CommandError{Reply::Error("ERR increment or decrement would overflow")};
  }
  SetString(txn, key, std::to_string(sum), old.expires_at());
  return Reply::Integer(sum);
}

Reply Incr(Transaction& txn, Arguments args) {
  return Add(txn, args[1], 1);
}

Reply Decr(Transaction& txn, Arguments args) {
  return Add(txn, args[1], -1);
}

Reply IncrBy(Transaction& txn, Arguments args) {
  return Add(txn, args[1], ToInteger(args[2]));
}

Reply DecrBy(Transaction& txn, Arguments args) {
  const std::int64_t decrement = ToInteger(args[2]);
  if (decrement == std::numeric_limits<std::int64_t>::min()) {
    throw CommandError{Reply::Error("ERR decrement would overflow")};
  }
  return Add(txn, args[1], -decrement);
}

long double ToLongDouble(std::string_view text) {
  const std::optional<long double> number = ParseLongDouble(text);
  if (!number) throw CommandError{Reply::Error("ERR value is not a valid float")};
  return *number;
}

Reply IncrByFloat(Transaction& txn, Arguments args) {
  StringValue old(txn, args[1]);
  const long double sum = ToLongDouble(ReadNumber(old)) + ToLongDouble(args[2]);
  if (!std::isfinite(sum)) {
    throw CommandError{Reply::Error("ERR increment would produce NaN or Infinity")};
  }
  std::string text = FormatLongDouble(sum);
  SetString(txn, args[1], text, old.expires_at());
  return Reply::Bulk(std::move(text));
}

}  // namespace

std::span<const CommandSpec> StringCommands() {
  constexpr auto kRead = CommandFlag::kReadOnly;
  constexpr auto kReadFast = CommandFlag::kReadOnly | CommandFlag::kFast;
  constexpr auto kGrow = CommandFlag::kWrite | CommandFlag::kDenyOom;
  constexpr auto kGrowFast = kGrow | CommandFlag::kFast;
  constexpr auto kWriteFast = CommandFlag::kWrite | CommandFlag::kFast;
  constexpr auto kString = AclCategory::kString;

  static constexpr CommandSpec kCommands[] = {
      {"append", 3, kGrowFast, kString, {1, 1, 1}, Append},
      {"decr", 2, kGrowFast, kString, {1, 1, 1}, Decr},
      {"decrby", 3, kGrowFast, kString, {1, 1, 1}, DecrBy},
      {"get", 2, kReadFast, kString, {1, 1, 1}, Get},
      {"getdel", 2, kWriteFast, kString, {1, 1, 1}, GetDel},
      {"getex", -2, kWriteFast, kString, {1, 1, 1}, GetEx},
      {"getrange", 4, kRead, kString, {1, 1, 1}, GetRange},
      {"getset", 3, kGrowFast, kString, {1, 1, 1}, GetSet},
      {"incr", 2, kGrowFast, kString, {1, 1, 1}, Incr},
      {"incrby", 3, kGrowFast, kString, {1, 1, 1}, IncrBy},
      {"incrbyfloat", 3, kGrowFast, kString, {1, 1, 1}, IncrByFloat},
      {"lcs", -3, kRead, kString, {1, 2, 1}, Lcs},
      {"mget", -2, kReadFast, kString, {1, -1, 1}, MGet},
      {"mset", -3, kGrow, kString, {1, -1, 2}, MSet},
      {"msetnx", -3, kGrow, kString, {1, -1, 2}, MSetNx},
      {"psetex", 4, kGrow, kString, {1, 1, 1}, PSetEx},
      {"set", -3, kGrow, kString, {1, 1, 1}, SetKey},
      {"setex", 4, kGrow, kString, {1, 1, 1}, SetEx},
      {"setnx", 3, kGrowFast, kString, {1, 1, 1}, SetNx},
      {"setrange", 4, kGrow, kString, {1, 1, 1}, SetRange},
      {"strlen", 2, kReadFast, kString, {1, 1, 1}, StrLen},
      {"substr", 4, kRead, kString, {1, 1, 1}, GetRange},
  };
  return kCommands;
}

}  // namespace seshat
