// Commands on the entries of streams, but for those that may wait for some (stream_reading.cc).
// Source: Redis 7.0, t_stream.c.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/stream.h"

namespace seshat {
namespace {

// Who trims a stream to about a length or an id lets go only whole blocks of it, so that most calls
// have nothing to do. Redis's stream-node-max-entries, and its limit for one call.
constexpr std::uint64_t kBlockEntries = 100;
constexpr std::int64_t kTrimmedMax = 100 * kBlockEntries;

struct TrimOptions {
  std::optional<std::int64_t> length = {};  // MAXLEN
  std::optional<StreamId> lowest_id = {};   // MINID
  bool is_exact = true;                     // without ~
  std::optional<std::int64_t> limit = {};   // LIMIT; 0: none

  bool AreGiven() const { return length || lowest_id; }
};

// Reads the option at `args[at]`, if it is one about trimming, and moves `at` to its last argument.
bool TakeTrimOption(Arguments args, std::size_t& at, TrimOptions& options) {
  if (at + 1 == args.size()) return false;
  if (EqualsIgnoringCase(args[at], "limit")) {
    options.limit = ToInteger(args[++at]);
    if (*options.limit >= 0) return true;
    throw CommandError{Reply::Error("ERR The LIMIT argument must be >= 0.")};
  }
  const bool by_length = EqualsIgnoringCase(args[at], "maxlen");
  if (!by_length && !EqualsIgnoringCase(args[at], "minid")) return false;
  if (options.AreGiven()) {
    throw CommandError{Reply::Error(
        "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")};
  }
  ++at;
  const bool has_operator = at + 1 < args.size() && (args[at] == "~" || args[at] == "=");
  options.is_exact = !has_operator || args[at] == "=";
  if (has_operator) ++at;
  if (by_length) {
    options.length = ToInteger(args[at]);
    if (*options.length < 0) {
      throw CommandError{Reply::Error("ERR The MAXLEN argument must be >= 0.")};
    }
  } else {
    options.lowest_id = ToStreamId(args[at]);
  }
  return true;
}

void CheckLimit(const TrimOptions& options) {
  if (options.limit.value_or(0) != 0 && !options.AreGiven()) {
    throw CommandError{Reply::Error(
        "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")};
  }
  if (options.limit && options.is_exact) {
    throw CommandError{
        Reply::Error("ERR syntax error, LIMIT cannot be used without the special ~ option")};
  }
}

std::uint64_t Trim(Stream& stream, const TrimOptions& options) {
  StreamElements entries = stream.Elements(StreamPart::kEntries);
  const std::uint64_t length = entries.Count();
  std::uint64_t count = 0;
  if (options.length) {
    count = length - std::min(length, static_cast<std::uint64_t>(*options.length));
  } else if (options.lowest_id) {
    count = entries.CountBelow(BytesOf(*options.lowest_id));
  }
  if (!options.is_exact) {
    const auto limit = static_cast<std::uint64_t>(options.limit.value_or(kTrimmedMax));
    if (limit > 0) count = std::min(count, limit);
    const std::uint64_t before = stream.state().added_count - length;
    if (count < length) count -= std::min(count, (before + count) % kBlockEntries);
  }
  entries.EraseFirst(count);
  return count;
}

// --- Writing.

struct NewEntryOptions {
  TrimOptions trim = {};
  bool may_create = true;           // without NOMKSTREAM
  std::optional<StreamId> id = {};  // none: it follows from the time
  bool has_sequence = true;         // without "-*"
  std::size_t fields_at = 0;
};

NewEntryOptions ToAddOptions(Arguments args) {
  NewEntryOptions options;
  std::size_t at = 2;
  for (; at < args.size() && args[at] != "*"; ++at) {
    if (TakeTrimOption(args, at, options.trim)) continue;
    if (EqualsIgnoringCase(args[at], "nomkstream")) {
      options.may_create = false;
      continue;
    }
    const std::size_t dash = std::min(args[at].find('-'), args[at].size());
    options.has_sequence = args[at].substr(dash) != "-*";
    options.id = ToStreamId(options.has_sequence ? args[at] : args[at].substr(0, dash));
    break;
  }
  CheckLimit(options.trim);
  options.fields_at = at + 1;
  if (args.size() < at + 3 || (args.size() - at) % 2 == 0) throw CommandError{WrongArity("xadd")};
  if (options.id == StreamId() && options.has_sequence) {
    throw CommandError{Reply::Error("ERR The ID specified in XADD must be greater than 0-0")};
  }
  return options;
}

StreamId IdOfNewEntry(const NewEntryOptions& options, StreamId last_id, UnixMillis now) {
  if (last_id == kHighestStreamId) {
    throw CommandError{Reply::Error(
        "ERR The stream has exhausted the last possible ID, unable to add more items")};
  }
  const StreamId next = NextAfter(last_id);
  if (!options.id) return std::max(next, {.ms = static_cast<std::uint64_t>(now.value)});
  StreamId id = *options.id;
  if (!options.has_sequence && next.ms == id.ms) id = std::max(id, next);
  if (id > last_id) return id;
  throw CommandError{Reply::Error(
      "ERR The ID specified in XADD is equal or smaller than the target stream top item")};
}

Reply XAdd(Transaction& txn, Arguments args) {
  const NewEntryOptions options = ToAddOptions(args);
  Stream stream(txn, args[1]);
  if (!stream.exists() && !options.may_create) return Reply::Null();
  const StreamId id = IdOfNewEntry(options, stream.state().last_id, txn.now());
  if (!stream.exists()) stream.Create();
  stream.Add(id, args.subspan(options.fields_at));
  if (options.trim.AreGiven()) Trim(stream, options.trim);
  return Reply::Bulk(TextOf(id));
}

Reply XTrim(Transaction& txn, Arguments args) {
  TrimOptions options;
  for (std::size_t at = 2; at < args.size(); ++at) {
    if (!TakeTrimOption(args, at, options)) throw CommandError{SyntaxError()};
  }
  if (!options.AreGiven() && options.limit.value_or(0) == 0) {
    throw CommandError{
        Reply::Error("ERR syntax error, XTRIM must be called with a trimming strategy")};
  }
  CheckLimit(options);
  Stream stream(txn, args[1]);
  return Reply::Integer(static_cast<std::int64_t>(Trim(stream, options)));
}

Reply XDel(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  if (!stream.exists()) return Reply::Integer(0);
  std::vector<StreamId> ids;
  for (std::string_view id : args.subspan(2)) ids.push_back(ToStreamId(id));
  std::int64_t erased = 0;
  for (StreamId id : ids) erased += stream.Erase(id) ? 1 : 0;
  return Reply::Integer(erased);
}

Reply XSetId(Transaction& txn, Arguments args) {
  const StreamId id = ToStreamId(args[2]);
  std::optional<std::uint64_t> added_count;
  StreamId highest_deleted;
  for (std::size_t i = 3; i < args.size(); i += 2) {
    if (i + 1 < args.size() && EqualsIgnoringCase(args[i], "entriesadded")) {
      const std::int64_t number = ToInteger(args[i + 1]);
      if (number < 0) throw CommandError{Reply::Error("ERR entries_added must be positive")};
      added_count = static_cast<std::uint64_t>(number);
    } else if (i + 1 < args.size() && EqualsIgnoringCase(args[i], "maxdeletedid")) {
      highest_deleted = ToStreamId(args[i + 1]);
      if (id < highest_deleted) {
        throw CommandError{
            Reply::Error("ERR The ID specified in XSETID is smaller than the provided "
                         "max_deleted_entry_id")};
      }
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  Stream stream(txn, args[1]);
  if (!stream.exists()) throw CommandError{Reply::Error("ERR no such key")};
  if (id < stream.FindEnd(Direction::kDescending).value_or(StreamId())) {
    throw CommandError{
        Reply::Error("ERR The ID specified in XSETID is smaller than the target stream top item")};
  }
  if (added_count && *added_count < stream.Count()) {
    throw CommandError{Reply::Error(
        "ERR The entries_added specified in XSETID is smaller than the target stream length")};
  }
  StreamState state = stream.state();
  state.last_id = id;
  state.added_count = added_count.value_or(state.added_count);
  if (highest_deleted != StreamId()) state.highest_deleted = highest_deleted;
  stream.SetState(state);
  return Reply::Ok();
}

// --- Reading.

Reply XLen(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(Stream(txn, args[1]).Count()));
}

Reply Range(Transaction& txn, Arguments args, const StreamIdRange& range, Direction direction) {
  std::optional<std::int64_t> count;
  for (std::size_t i = 4; i < args.size(); i += 2) {
    if (i + 1 == args.size() || !EqualsIgnoringCase(args[i], "count")) {
      throw CommandError{SyntaxError()};
    }
    count = std::max<std::int64_t>(ToInteger(args[i + 1]), 0);
  }
  const Stream stream(txn, args[1]);
  if (stream.exists() && count == 0) return Reply::NullArray();
  return Reply::Array(
      stream.FindEntries(range, direction, static_cast<std::uint64_t>(count.value_or(0))));
}

Reply XRange(Transaction& txn, Arguments args) {
  return Range(txn, args, ToStreamIdRange(args[2], args[3]), Direction::kAscending);
}

Reply XRevRange(Transaction& txn, Arguments args) {
  return Range(txn, args, ToStreamIdRange(args[3], args[2]), Direction::kDescending);
}

}  // namespace

std::span<const CommandSpec> StreamCommands() {
  constexpr auto kRead = CommandFlag::kReadOnly;
  constexpr auto kFastRead = CommandFlag::kReadOnly | CommandFlag::kFast;
  constexpr auto kAdd = CommandFlag::kWrite | CommandFlag::kDenyOom | CommandFlag::kFast;
  constexpr auto kRemove = CommandFlag::kWrite | CommandFlag::kFast;
  constexpr auto kStream = AclCategory::kStream;

  static constexpr CommandSpec kCommands[] = {
      {"xadd", -5, kAdd, kStream, {1, 1, 1}, XAdd},
      {"xdel", -3, kRemove, kStream, {1, 1, 1}, XDel},
      {"xlen", 2, kFastRead, kStream, {1, 1, 1}, XLen},
      {"xrange", -4, kRead, kStream, {1, 1, 1}, XRange},
      {"xrevrange", -4, kRead, kStream, {1, 1, 1}, XRevRange},
      {"xsetid", -3, kAdd, kStream, {1, 1, 1}, XSetId},
      {"xtrim", -4, CommandFlag::kWrite, kStream, {1, 1, 1}, XTrim},
  };
  return kCommands;
}

}  // namespace seshat
