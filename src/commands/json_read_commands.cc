// The JSON commands that read. They differ in what a missing key or path gives, as in RedisJSON.
#include <algorithm>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "json_call.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/types/json_parser.h"

namespace seshat {
namespace {

enum class IfNoMatch { kNull, kError, kErrorWithOwnText };

// The result of each match, or for a legacy path that of the first.
template <typename Describe>
Reply DescribeMatches(JsonCall& call, IfNoMatch if_none, const Describe& describe) {
  const std::vector<JsonValue> matches = call.Select();
  if (call.path.is_legacy) {
    if (!matches.empty()) return describe(matches[0]);
    if (if_none == IfNoMatch::kNull) return Reply::Null();
    if (if_none == IfNoMatch::kError) ThrowNoJsonPath(call.path.ToModernText());
    ThrowNoJsonPath(call.path.text);
  }
  call.CountItems(matches.size());
  std::vector<Reply> items;
  items.reserve(matches.size());
  for (const JsonValue match : matches) items.push_back(describe(match));
  return Reply::Array(std::move(items));
}

Reply NullOrWrongType(const JsonCall& call, std::string_view expected, JsonValue found) {
  if (call.path.is_legacy) ThrowWrongJsonType(expected, found.TypeName());
  return Reply::Null();
}

// False: a legacy path has no match.
bool PrintMatches(const std::vector<JsonValue>& matches, bool is_legacy, JsonPrinter& printer) {
  if (is_legacy && matches.empty()) return false;
  is_legacy ? printer.Print(matches[0]) : printer.PrintArray(matches);
  return true;
}

struct JsonGetOptions {
  JsonLayout layout = {};
  JsonFormat format = JsonFormat::kText;
  std::optional<std::string_view> first_path = {};
  std::vector<std::string_view> other_paths = {};
};

JsonGetOptions ToJsonGetOptions(Arguments args) {
  JsonGetOptions options;
  for (OptionCursor cursor(args, 2); !cursor.empty();) {
    if (cursor.Take("noescape")) continue;
    if (cursor.Take("indent")) {
      options.layout.indent = cursor.Next();
    } else if (cursor.Take("newline")) {
      options.layout.newline = cursor.Next();
    } else if (cursor.Take("space")) {
      options.layout.space = cursor.Next();
    } else if (cursor.Take("format", 1)) {
      options.format = ToJsonFormat(cursor.Next(), "string");
    } else if (options.first_path) {
      options.other_paths.push_back(cursor.Next());
    } else {
      options.first_path = cursor.Next();
    }
  }
  return options;
}

std::vector<JsonPath> AllJsonPaths(JsonCall& call, const JsonGetOptions& options) {
  call.CountItems(2 * options.other_paths.size());
  std::vector<JsonPath> paths = {call.path};
  for (std::string_view text : options.other_paths) paths.push_back(ParseJsonPath(text, call.work));
  return paths;
}

Reply ExpandJsonPaths(JsonCall& call, const JsonGetOptions& options) {
  std::vector<Reply> results;
  for (const JsonPath& path : AllJsonPaths(call, options)) {
    results.push_back(Reply::Array({}));
    for (const JsonValue match : call.document.Select(path)) {
      call.CountItems(1);
      results.back().items.push_back(call.ToReply(match, options.format, options.layout));
    }
  }
  return Reply::Array(std::move(results));
}

// An object with a member for each path.
void PrintJsonPaths(JsonCall& call, const std::vector<JsonPath>& paths, JsonPrinter& printer) {
  const bool is_legacy = std::ranges::all_of(paths, &JsonPath::is_legacy);
  std::set<std::string_view> printed;
  printer.Open('{');
  for (const JsonPath& path : paths) {
    if (!printed.insert(path.text).second) continue;
    printer.BeginMember(path.text);
    if (!PrintMatches(call.document.Select(path), is_legacy, printer)) ThrowNoJsonPath(path.text);
  }
  printer.Close('}');
}

Reply JsonGet(Transaction& txn, Arguments args) {
  const JsonGetOptions options = ToJsonGetOptions(args);
  JsonCall call(txn, args[1], options.first_path.value_or("."));
  if (!call.document.exists()) return Reply::Null();
  if (options.format != JsonFormat::kText) return ExpandJsonPaths(call, options);
  JsonPrinter printer(txn, call.work, options.layout);
  if (!options.other_paths.empty()) {
    PrintJsonPaths(call, AllJsonPaths(call, options), printer);
  } else if (!PrintMatches(call.Select(), call.path.is_legacy, printer)) {
    ThrowNoJsonPath(call.path.ToModernText());
  }
  return Reply::Bulk(printer.Finish());
}

Reply JsonMGet(Transaction& txn, Arguments args) {
  JsonWork work(txn.budget());
  const JsonPath path = ParseJsonPath(args.back(), work);
  const Arguments keys = args.subspan(1, args.size() - 2);
  txn.CountReply(0, keys.size());
  std::vector<Reply> texts(keys.size());
  for (std::size_t i = 0; i < keys.size(); ++i) {
    Row* const row = txn.Find(keys[i]);
    if (row == nullptr || ReadHead(row->bytes).type != ValueType::kJson) continue;
    JsonDocument document(txn, keys[i], row, work);
    JsonPrinter printer(txn, work);
    if (PrintMatches(document.Select(path), path.is_legacy, printer)) {
      texts[i] = Reply::Bulk(printer.Finish());
    }
  }
  return Reply::Array(std::move(texts));
}

Reply JsonType(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  Reply types;
  if (call.document.exists()) {
    types = DescribeMatches(call, IfNoMatch::kNull,
                            [&](JsonValue value) { return txn.CountedBulk(value.TypeName()); });
  }
  Reply wrapped = Reply::Array({});
  wrapped.items.push_back(types);
  return Reply::ByProtocol(std::move(types), std::move(wrapped));
}

Reply JsonStrLen(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  if (!call.document.exists() && call.path.is_legacy) return Reply::Null();
  return DescribeMatches(call, IfNoMatch::kError, [&](JsonValue value) {
    if (!value.is_string()) return NullOrWrongType(call, "string", value);
    return Reply::Integer(std::ssize(value.text()));
  });
}

Reply JsonArrLen(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  if (!call.document.exists() && call.path.is_legacy) return Reply::Null();
  return DescribeMatches(call, IfNoMatch::kErrorWithOwnText, [&](JsonValue value) {
    if (value.is_array()) return Reply::Integer(value.count());
    if (call.path.is_legacy) ThrowNoJsonPath(call.path.text, "not an array");
    return Reply::Null();
  });
}

Reply JsonObjLen(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  if (!call.document.exists() && call.path.is_legacy) return Reply::Null();
  if (!call.document.exists()) ThrowNoJsonPath(call.path.text, "not an object");
  return DescribeMatches(call, IfNoMatch::kNull, [&](JsonValue value) {
    if (!value.is_object()) return NullOrWrongType(call, "object", value);
    return Reply::Integer(value.count());
  });
}

Reply JsonObjKeys(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  if (!call.document.exists() && call.path.is_legacy) return Reply::Null();
  return DescribeMatches(call, IfNoMatch::kNull, [&](JsonValue value) {
    if (!value.is_object()) {
      if (call.path.is_legacy) ThrowNoJsonPath(call.path.ToModernText(), "not an object");
      return Reply::Null();
    }
    call.CountItems(value.count());
    std::vector<Reply> names;
    for (const auto& member : value.children()) names.push_back(call.CountedBulk(member.name));
    return Reply::Array(std::move(names));
  });
}

// JSON.ARRINDEX key path value [start [stop]]. `stop` is exclusive, and 0 means the end.
Reply JsonArrIndex(Transaction& txn, Arguments args) {
  if (args.size() > 6) return WrongArity("json.arrindex");
  const std::int64_t start = args.size() > 4 ? ToInteger(args[4]) : 0;
  const std::int64_t stop = args.size() > 5 ? ToInteger(args[5]) : 0;
  JsonCall call(txn, args[1], args[2]);
  const EncodedJson wanted = EncodeJsonText(args[3], call.work);
  if (!call.document.exists()) ThrowNoJsonPath(call.path.text);
  return DescribeMatches(call, IfNoMatch::kError, [&](JsonValue array) {
    if (!array.is_array()) return NullOrWrongType(call, "array", array);
    const std::int64_t end = std::min(stop > 0 ? stop : array.count() + stop, array.count());
    std::int64_t index = ClampJsonIndex(start, array.count());
    std::string_view rest = array.body().substr(array.OffsetOf(index, call.work));
    for (; index < end; ++index) {
      const JsonValue element(rest);
      if (EqualJson(element, wanted.value(), JsonNumbers::kByValueAndType, call.work)) {
        return Reply::Integer(index);
      }
      rest.remove_prefix(element.bytes().size());
    }
    return Reply::Integer(-1);
  });
}

Reply JsonResp(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  if (!call.document.exists()) return Reply::Null();
  return DescribeMatches(call, IfNoMatch::kError,
                         [&](JsonValue value) { return call.ToReply(value, JsonFormat::kResp); });
}

Reply JsonDebugMemory(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[2], OptionalJsonPath(args, 3));
  if (!call.document.exists()) return call.path.is_legacy ? Reply::Integer(0) : Reply::Array({});
  if (call.path.is_legacy && call.path.is_root()) {
    return Reply::Integer(static_cast<std::int64_t>(call.document.StoredBytes()));
  }
  return DescribeMatches(call, IfNoMatch::kError,
                         [](JsonValue value) { return Reply::Integer(std::ssize(value.bytes())); });
}

}  // namespace

std::span<const CommandSpec> JsonReadCommands() {
  static constexpr CommandSpec kDebugCommands[] = {
      JsonRow("json.debug|help", 2, CommandFlag::kLoading | CommandFlag::kStale, DataCommandHelp,
              {}),
      JsonRow("json.debug|memory", -3, kReads, JsonDebugMemory, {2, 2, 1}),
  };
  static constexpr CommandSpec kCommands[] = {
      JsonRow("json.arrindex", -4, kReads, JsonArrIndex),
      JsonRow("json.arrlen", -2, kReads, JsonArrLen),
      {.full_name = "json.debug",
       .arity = -2,
       .subcommands = kDebugCommands,
       .level = kFeatureLevelResilient},
      JsonRow("json.get", -2, kReads, JsonGet),
      JsonRow("json.mget", -3, kReads, JsonMGet, {1, -2, 1}),
      JsonRow("json.objkeys", -2, kReads, JsonObjKeys),
      JsonRow("json.objlen", -2, kReads, JsonObjLen),
      JsonRow("json.resp", -2, kReads, JsonResp),
      JsonRow("json.strlen", -2, kReads, JsonStrLen),
      JsonRow("json.type", -2, kReads, JsonType),
  };
  return kCommands;
}

}  // namespace seshat
