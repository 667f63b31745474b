#include "command_replay.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "command_words.h"
#include "filter/command_filter.h"
#include "held_expiry.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/rdb/quoted_text.h"
#include "seshat/rdb/rdb_reader.h"

namespace seshat {
namespace {

constexpr std::string_view kMalformed = "is malformed";

// "pexpireat" has that of the option PXAT.
std::string UnitOfExpire(std::string_view name) {
  return std::string(name.starts_with('p') ? "px" : "ex") + (name.ends_with("at") ? "at" : "");
}

}  // namespace

CommandReplay::CommandReplay(WriteRules rules, StreamRole role, BatchBuilder& out,
                             ImportReport& report)
    : rules_(std::move(rules)),
      role_(role),
      out_(out),
      report_(report),
      writer_(rules_, out, report) {
  rules_.holds_times = true;
}

void CommandReplay::Replay(CommandWords words) {
  words_ = std::move(words);
  std::string name = LowerCaseName(words_[0]);
  if (name == "multi" || name == "exec") {
    is_in_transaction_ = name == "multi";
    return;
  }
  if (name == "select") return Select();
  if (IsAnyOf(name, {"ping", "replconf", "publish", "spublish", "script"})) return;
  // These work in any database, and the target may lack the selected one.
  const std::uint64_t database = out_.database();
  if (IsAnyOf(name, {"flushall", "function", "swapdb"})) out_.Select(0);
  if (CheckEffects(name) && Filter(name) && TranslateForCluster(name) && Translate(name) &&
      CheckSizes()) {
    out_.Add(words_);
    // FLUSHALL releases expiry.
    if (name == "flushall") out_.Add({kExpiryCommand, "HOLD"});
  }
  out_.Select(database);
}

bool CommandReplay::CheckEffects(const std::string& name) {
  if (IsAnyOf(name, {"eval", "evalsha", "fcall"})) {
    return Refuse("runs a script; the source must replicate its effects instead");
  }
  if (!IsAnyOf(name, {"xcfgset", "xidmprecord"})) return true;
  writer_.OnIgnored("the settings and recent ids of XADD IDMP");
  return false;
}

bool CommandReplay::Filter(std::string& name) {
  if (rules_.filter.IncludesAll()) return true;
  CommandFilter filter(rules_.filter, out_.database(), words_, report_);
  const bool is_kept = filter.Apply(
      name, name == "restore-asking" || (name != "cluster" && rules_.target.Has(name)));
  name = LowerCaseName(words_[0]);
  return filter.refusal().empty() ? is_kept : Refuse(filter.refusal());
}

bool CommandReplay::Translate(const std::string& name) {
  if (name == "restore" || name == "restore-asking") return TranslateRestore();
  if (name == "cluster" || !rules_.target.Has(name)) return Refuse("is not supported");
  if (words_.size() > 1 && words_[1].starts_with(kCheckpointKey) && out_.database() == 0) {
    return Refuse("has a key that is reserved for the import's checkpoint");
  }
  if ((name == "setex" || name == "psetex") && words_.size() == 4) {
    words_ = {"SET", words_[1], words_[3], name == "setex" ? "EX" : "PX", words_[2]};
    return TranslateSet();
  }
  if (name == "set") return TranslateSet();
  if (IsJsonCommand(name)) return TranslateJson(name);
  if (name == "getex") return TranslateOptions(2, false);
  if (name == "hsetex" || name == "hgetex") return TranslateOptions(2, true);
  if (name == "msetex") {
    const auto pairs = static_cast<std::size_t>(NumberAt(1).value_or(-1));
    return pairs < words_.size() ? TranslateOptions(2 + 2 * pairs, false) : Refuse(kMalformed);
  }
  if (IsAnyOf(name, {"expire", "pexpire", "expireat", "pexpireat"})) return TranslateExpire(name);
  if (IsAnyOf(name, {"hexpire", "hpexpire", "hexpireat", "hpexpireat"})) {
    return TranslateFieldExpire(name);
  }
  if (name == "xadd" || name == "xtrim") return TranslateTrimming(name == "xadd");
  if (rules_.filter.selection.skips_unsupported && IsAnyOf(name, {"copy", "rename", "renamenx"})) {
    return TranslateTransfer(name != "copy");
  }
  if (name == "xdelex" && (Is(2, "delref") || Is(words_.size() - 1, "delref")))
    NoteInexactStreams();
  if (name == "xgroup") out_.batch().has_groups = true;
  if (name == "swapdb") {
    // Or it would move to another database. The transaction ends by writing it again.
    out_.Add({"DEL", kCheckpointKey});
  }
  return CheckOptions(name);
}

void CommandReplay::Select() {
  if (const std::int64_t database = NumberAt(1).value_or(-1); database >= 0) {
    out_.Select(static_cast<std::uint64_t>(database));
  } else {
    Refuse(kMalformed);
  }
}

// The primaries' streams have no common order, so each must keep to its own slots.
bool CommandReplay::TranslateForCluster(const std::string& name) {
  if (role_ == StreamRole::kWhole) return true;
  if (name == "restore-asking") return Refuse("moves a key between the source's primaries");
  if (IsAnyOf(name, {"flushall", "flushdb", "swapdb"})) {
    return Refuse("concerns only one primary of the source");
  }
  return name != "function" || role_ == StreamRole::kFirstPrimary;
}

bool CommandReplay::TranslateSet() {
  if (words_.size() < 3) return Refuse(kMalformed);
  if (!TranslateOptions(3, false)) return false;
  const std::size_t part = std::min(rules_.target.value_bytes_max, std::size_t{1} << 20);
  if (words_[2].size() <= rules_.target.value_bytes_max) return true;
  const std::string value = std::exchange(words_[2], "");
  if (!CheckSizes()) return false;
  out_.Add(words_);
  for (std::size_t at = 0; at < value.size(); at += part) {
    out_.AllowCutWithin(words_[1]);
    out_.Add({"APPEND", words_[1], std::string_view(value).substr(at, part)});
  }
  return false;
}

// The source sends these only if their conditions held.
bool CommandReplay::TranslateExpire(std::string_view name) {
  if (words_.size() < 3) return Refuse(kMalformed);
  words_.resize(3);
  if (!Hold(words_[2], UnitOfExpire(name))) return false;
  words_[0] = "PEXPIREAT";
  return true;
}

// A condition may have held for only some of the fields, so it stays.
bool CommandReplay::TranslateFieldExpire(std::string_view name) {
  if (words_.size() < 3) return Refuse(kMalformed);
  if (!Hold(words_[2], UnitOfExpire(name.substr(1)))) return false;
  words_[0] = "HPEXPIREAT";
  if (Is(3, "fields") && NumberAt(4) == std::ssize(words_) - 6) {
    std::rotate(words_.begin() + 3, words_.end() - 1, words_.end());  // it came last
  }
  return true;
}

// The options of SET and its relatives. Redis 8 also takes them after FIELDS.
bool CommandReplay::TranslateOptions(std::size_t first, bool is_of_fields) {
  for (std::size_t i = first; i < words_.size();) {
    if (is_of_fields && Is(i, "fields")) {
      const auto count = static_cast<std::size_t>(NumberAt(i + 1).value_or(-1));
      const std::size_t end = i + 2 + count * (Is(0, "hsetex") ? 2 : 1);
      if (count > words_.size() || end > words_.size()) return Refuse(kMalformed);
      if (end == words_.size()) break;
      if (std::ranges::any_of(words_.begin() + static_cast<std::ptrdiff_t>(end), words_.end(),
                              [](const auto& word) { return IsAnyOf(word, {"fields"}); })) {
        return Refuse(kMalformed);
      }
      std::rotate(words_.begin() + static_cast<std::ptrdiff_t>(i),
                  words_.begin() + static_cast<std::ptrdiff_t>(end), words_.end());
    } else if (IsAnyOf(words_[i], {"ex", "px", "exat", "pxat"}) && i + 1 < words_.size()) {
      if (!Hold(words_[i + 1], words_[i])) return false;
      words_[i] = "PXAT";
      i += 2;
    } else if (IsAnyOf(words_[i], {"nx", "xx", "fnx", "fxx", "get"})) {
      Erase(i, 1);
    } else if (IsAnyOf(words_[i], {"ifeq", "ifne", "ifdeq", "ifdne"})) {
      Erase(i, 2);
    } else if (IsAnyOf(words_[i], {"keepttl", "persist"})) {
      ++i;
    } else {
      return Refuse("has the unsupported option " + QuotedText(words_[i]));
    }
  }
  return true;
}

// The source has made the threshold exact, but leaves LIMIT, which only a replica then accepts. It
// does not send an XADD that IDMP has found to be a duplicate.
bool CommandReplay::TranslateTrimming(bool is_xadd) {
  for (std::size_t i = 2; i < words_.size();) {
    if (Is(i, "maxlen") || Is(i, "minid")) {
      i += Is(i + 1, "=") || Is(i + 1, "~") ? 3 : 2;
    } else if (Is(i, "nomkstream")) {
      ++i;
    } else if ((Is(i, "acked") || Is(i, "delref"))) {
      out_.batch().may_have_inexact_streams = true;
      NoteInexactStreams();
      ++i;
    } else if (Is(i, "keepref")) {
      Erase(i, 1);
    } else if (Is(i, "limit") || Is(i, "idmpauto")) {
      Erase(i, 2);
    } else if (Is(i, "idmp")) {
      Erase(i, 3);
    } else if (!is_xadd || Is(i, "acked") || Is(i, "delref")) {
      return Refuse("has the unsupported option " + QuotedText(words_[i]));
    } else {
      break;  // the id
    }
  }
  return true;
}

void CommandReplay::NoteInexactStreams() {
  report_.NoticeOnce(
      "Redis does not record all effects of ACKED and DELREF, so streams may differ in their "
      "oldest or deleted entries; --cutover and --verify compare them with the server");
}

// The first key may have been skipped for its type. Then the value that it overwrites must still
// go, and RENAME would fail.
bool CommandReplay::TranslateTransfer(bool is_rename) {
  if (words_.size() < 3) return Refuse(kMalformed);
  const std::uint64_t database = out_.database();
  const std::uint64_t destination = DestinationOfCopy(words_, database);
  if (destination == database && words_[1] == words_[2]) return false;
  out_.Select(destination);
  out_.Add({"DEL", words_[2]});
  out_.Select(database);
  if (is_rename) {
    out_.Add({"COPY", words_[1], words_[2]});
    words_ = {"DEL", words_[1]};
  }
  return true;
}

// The payload may have field TTLs to hold, and may exceed the target's limit on an argument.
bool CommandReplay::TranslateRestore() {
  const std::int64_t ttl = NumberAt(2).value_or(-1);
  if (words_.size() < 4 || ttl < 0) return Refuse(kMalformed);
  const std::optional<RdbPayload> payload = OpenRdbPayload(words_[3], RdbFormats::kAll);
  if (!payload) return Refuse("has a payload with an unknown version or a wrong checksum");
  RdbKey key{.database = out_.database(), .name = words_[1]};
  const bool is_absolute = std::any_of(words_.begin() + 4, words_.end(),
                                       [](const auto& word) { return IsAnyOf(word, {"absttl"}); });
  const std::int64_t start = is_absolute ? 0 : WallClockNow().value;
  if (ttl != 0) key.expires_at = UnixMillis{start + std::min(ttl, INT64_MAX - start)};
  writer_.OnRestoredKey(key);
  const Status status = ReadRdbValue(*payload, writer_);
  if (!status) Refuse("has a bad payload: " + status.error().message());
  writer_.OnKeyEnd();
  return false;
}

// Options that the target would refuse only when it runs the command, or would apply differently.
bool CommandReplay::CheckOptions(const std::string& name) {
  if (const SortCall sort = name == "sort" ? ParseSortCall(words_) : SortCall();
      sort.has_weights && sort.is_alphabetic) {
    return Refuse("has BY and ALPHA, so the order of equal weights is undefined");
  }
  if (name == "bitop" && words_.size() > 1 && !IsAnyOf(words_[1], {"and", "or", "xor", "not"})) {
    return Refuse("is not supported");
  }
  if (name == "zunionstore" || name == "zinterstore") {
    const auto keys = static_cast<std::size_t>(NumberAt(2).value_or(0));
    for (std::size_t i = 3 + std::min(keys, words_.size()); i < words_.size(); ++i) {
      if (Is(i, "aggregate") && Is(i + 1, "count")) {
        return Refuse("has the unsupported option AGGREGATE COUNT");
      }
    }
  }
  return true;
}

// The source sends these as its client did, so the target evaluates their paths again.
bool CommandReplay::TranslateJson(const std::string& name) {
  for (std::size_t i = 4; name == "json.set" && i < words_.size(); ++i) {
    if (!Is(i, "fpha")) continue;
    if (!out_.is_following()) return Refuse("has the unsupported option FPHA");
    Erase(i, 2);  // the cutover copies the rounded numbers
  }
  if (name == "json.toggle" && words_.size() == 2) words_.emplace_back(".");  // Valkey's default
  out_.batch().has_json_commands = true;
  report_.NoticeOnce(
      "some JSON commands have other effects in Valkey and in some versions of Redis; --cutover "
      "and --verify compare the documents with the server");
  const auto is_too_long = [&](const std::string& word) {
    return word.size() > rules_.target.value_bytes_max;
  };
  if (out_.is_following() && std::ranges::any_of(words_, is_too_long)) {
    report_.Notice(fmt::format("skipped until the cutover: {} exceeds limits.value_bytes_max",
                               DescribeCommand(words_)));
    return false;
  }
  if (IsAnyOf(name, {"json.del", "json.forget"})) return true;
  // JSON.DEL of a document's last child removes the key, but Valkey keeps it and can update it.
  const bool can_create = IsAnyOf(name, {"json.set", "json.mset", "json.merge"});
  for (std::size_t i = 1; i < words_.size(); i += name == "json.mset" ? 3 : words_.size()) {
    if (can_create && (Is(i + 1, "$") || Is(i + 1, "."))) continue;
    out_.Add({"JSON.SET", words_[i], "$", name.starts_with("json.arr") ? "[]" : "{}", "NX"});
  }
  if (name != "json.mset") return true;
  if (!CheckSizes()) return false;
  // Redis skips a path without a parent, as JSON.SET does. Seshat's JSON.MSET would set nothing.
  for (std::size_t i = 1; i + 2 < words_.size(); i += 3) {
    out_.Add({"JSON.SET", words_[i], words_[i + 1], words_[i + 2]});
  }
  return false;
}

bool CommandReplay::CheckSizes() {
  const TargetFacts& target = rules_.target;
  if (out_.database() >= target.database_count) {
    return Refuse(fmt::format("has no place: the target has {} databases", target.database_count));
  }
  if (words_.size() > 1 && words_[1].size() > target.key_bytes_max) {
    return Refuse(
        fmt::format("has a key of more than {} bytes (--key-bytes-max)", target.key_bytes_max));
  }
  for (const std::string& word : words_) {
    if (word.size() <= target.value_bytes_max) continue;
    return Refuse(fmt::format("has an argument of {} bytes, more than {} (limits.value_bytes_max)",
                              word.size(), target.value_bytes_max));
  }
  return true;
}

// Before Redis 7.0, a stream has relative times.
bool CommandReplay::Hold(std::string& time, std::string_view unit) {
  const std::optional<std::int64_t> number = ParseInteger(time);
  std::int64_t ms = 0;
  if (!number || __builtin_mul_overflow(*number, IsAnyOf(unit, {"ex", "exat"}) ? 1000 : 1, &ms) ||
      (IsAnyOf(unit, {"ex", "px"}) && __builtin_add_overflow(ms, WallClockNow().value, &ms))) {
    return Refuse(kMalformed);
  }
  time = std::to_string(HeldTime(UnixMillis{ms}).value);
  return true;
}

bool CommandReplay::Is(std::size_t index, std::string_view word) const {
  return index < words_.size() && EqualsIgnoringCase(words_[index], word);
}

std::optional<std::int64_t> CommandReplay::NumberAt(std::size_t index) const {
  return index < words_.size() ? ParseInteger(words_[index]) : std::nullopt;
}

void CommandReplay::Erase(std::size_t index, std::size_t count) {
  const auto first = words_.begin() + static_cast<std::ptrdiff_t>(index);
  words_.erase(first, first + static_cast<std::ptrdiff_t>(std::min(count, words_.size() - index)));
}

bool CommandReplay::Refuse(std::string_view why) {
  const std::uint64_t database = out_.database();
  rules_.refuse(fmt::format("the command {}{} {}", DescribeCommand(words_),
                            database == 0 ? "" : fmt::format(" in database {}", database), why));
  return false;
}

}  // namespace seshat
