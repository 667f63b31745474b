// The JSON commands that write. Each saves its document last, so that an error changes nothing.
#include <algorithm>
#include <initializer_list>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "json_call.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/json_arithmetic.h"
#include "seshat/types/json_parser.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

// Appends a container with `count` children, whose encoding is `parts`.
void JoinJson(JsonTag tag, std::int64_t count, std::initializer_list<std::string_view> parts,
              std::string& out) {
  const std::size_t begin = BeginJsonContainer(tag, out);
  for (const std::string_view part : parts) out.append(part);
  EndJsonContainer(begin, count, out);
}

// --- JSON.SET, JSON.MSET and JSON.MERGE.

enum class JsonPut { kAlways, kIfAbsent, kIfPresent, kMerge };

// Only the last name of a path is created. False: its parent is not an object.
bool AddJsonMember(JsonDocument& document, const JsonPath& path, const EncodedJson& value,
                   JsonWork& work) {
  const JsonSelector& last = path.selectors.back();
  if (last.kind == JsonSelector::Kind::kIndex) ThrowError("ERR array index out of range");
  const std::vector<JsonValue> parents =
      SelectJson(document.Root(), std::span(path.selectors).first(path.selectors.size() - 1), work);
  if (parents.empty() || !parents[0].is_object()) return false;
  std::string name;
  EncodeJsonString(last.name, name);
  document.Edit(parents, value.depth + 1, [&](JsonValue old, std::size_t, std::string& out) {
    JoinJson(JsonTag::kObject, old.count() + 1, {old.body(), name, value.bytes}, out);
  });
  return true;
}

// Returns whether it changed the document.
bool PutJson(JsonDocument& document, const JsonPath& path, std::string_view text, JsonPut mode,
             JsonWork& work) {
  EncodedJson value = EncodeJsonText(text, work);
  if (!document.exists() || (path.is_root() && mode != JsonPut::kMerge)) {
    if (mode == (document.exists() ? JsonPut::kIfAbsent : JsonPut::kIfPresent)) return false;
    if (!path.is_root()) ThrowError("ERR new objects must be created at the root");
    document.Replace(std::move(value.bytes));
    return true;
  }
  std::vector<JsonValue> matches = document.Select(path);
  if (matches.empty() || mode == JsonPut::kIfAbsent) {
    if (mode == JsonPut::kIfPresent) return false;
    if (!std::ranges::all_of(path.selectors, &JsonSelector::IsSingular)) {
      ThrowError("ERR wrong static path");
    }
    return matches.empty() && AddJsonMember(document, path, value, work);
  }
  if (mode == JsonPut::kMerge && value.value().is_object()) {
    document.Edit(matches, value.depth, [&](JsonValue old, std::size_t, std::string& out) {
      MergeJson(old, value.value(), work, out);
    });
  } else {
    KeepOutermostJson(matches, work);
    document.Edit(matches, value.depth,
                  [&](JsonValue, std::size_t, std::string& out) { out.append(value.bytes); });
  }
  return true;
}

template <JsonPut Default>
Reply JsonSet(Transaction& txn, Arguments args) {
  JsonPut mode = Default;
  for (OptionCursor cursor(args, 4); !cursor.empty();) {
    if (cursor.Take("format", 1)) {
      if (!cursor.Take("json") && !cursor.Take("string")) ThrowError("ERR wrong format");
      continue;
    }
    if (mode != JsonPut::kAlways) ThrowSyntaxError();
    mode =
        ToChoice<JsonPut>(cursor.Next(), {{"nx", JsonPut::kIfAbsent}, {"xx", JsonPut::kIfPresent}});
  }
  JsonCall call(txn, args[1], args[2]);
  if (!PutJson(call.document, call.path, args[3], mode, call.work)) return Reply::Null();
  call.document.Save();
  return Reply::Ok();
}

bool CanCreateJson(const JsonPath& path) {
  return path.is_root() || (path.selectors.back().kind == JsonSelector::Kind::kName &&
                            std::ranges::all_of(path.selectors, &JsonSelector::IsSingular));
}

// Each path sees the changes before it.
Reply JsonMSet(Transaction& txn, Arguments args) {
  if (args.size() % 3 != 1) return WrongArity("json.mset");
  JsonWork work(txn.budget());
  txn.Hold(0, args.size() / 3);
  const bool sets_all = txn.rows().AtLevel(kFeatureLevelKeptReplies);
  std::map<std::string_view, JsonDocument> documents;
  for (std::size_t i = 1; i < args.size(); i += 3) {
    const auto [place, is_first] = documents.try_emplace(args[i], txn, args[i], work);
    const JsonPath path = ParseJsonPath(args[i + 1], work);
    JsonPut mode = JsonPut::kAlways;
    if (!sets_all && !is_first && !CanCreateJson(path)) {
      // Below level 5 it is no error if an earlier change has removed the matches.
      JsonDocument stored(txn, args[i], work);
      if (stored.exists() && !stored.Select(path).empty()) mode = JsonPut::kIfPresent;
    }
    if (!PutJson(place->second, path, args[i + 2], mode, work) && sets_all) {
      ThrowNoJsonPath(path.ToModernText(), "has no parent object");
    }
  }
  for (std::size_t i = 1; i < args.size(); i += 3) documents.at(args[i]).Save();
  return Reply::Ok();
}

// --- JSON.DEL and JSON.CLEAR.

Reply JsonDel(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  if (!call.document.exists()) return Reply::Integer(0);
  std::vector<JsonValue> matches;
  if (!call.path.is_root()) matches = call.Select();
  if (call.path.is_root() || (!matches.empty() && !call.document.Root().is_container())) {
    txn.Delete(args[1]);
    return Reply::Integer(1);
  }
  KeepOutermostJson(matches, call.work);
  call.document.Edit(matches, 0, [](JsonValue, std::size_t, std::string&) {});
  // As in Redis 8, the key goes with the last child of its root.
  if (!matches.empty() && call.document.Root().count() == 0) {
    txn.Delete(args[1]);
  } else {
    call.document.Save();
  }
  return Reply::Integer(std::ssize(matches));
}

Reply JsonClear(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args));
  std::vector<JsonValue> matches = call.Select();
  std::erase_if(matches, [](JsonValue value) {
    return value.is_container() ? value.count() == 0 : !value.is_number() || value.ToDouble() == 0;
  });
  KeepOutermostJson(matches, call.work);
  call.document.Edit(matches, 0, [](JsonValue old, std::size_t, std::string& out) {
    old.is_number() ? EncodeJsonInteger(0, out) : JoinJson(old.tag(), 0, {}, out);
  });
  call.document.Save();
  return Reply::Integer(std::ssize(matches));
}

// --- Commands on the matches of one type.

struct JsonUpdate {
  JsonTest fits = &JsonValue::is_array;
  std::string_view misfit = "not an array";  // ends the error of a legacy path
  bool quotes_own_text = false;              // in that error, instead of the form with `$`
  int depth = 0;                             // see EditJson
};

struct JsonResults {
  std::vector<Reply> items = {};  // for each match; null if its type does not fit
  std::size_t last = 0;           // the last that fits
};

// `change` appends the new value to its second argument, and returns the match's result.
JsonResults UpdateMatches(JsonCall& call, const JsonUpdate& update,
                          const std::function<Reply(JsonValue, std::string&)>& change) {
  const std::vector<JsonValue> matches = call.Select();
  call.CountItems(matches.size());
  JsonResults results{.items = std::vector<Reply>(matches.size())};
  std::vector<JsonValue> targets;
  std::vector<std::size_t> positions;
  for (std::size_t i = 0; i < matches.size(); ++i) {
    if (!(matches[i].*update.fits)()) continue;
    targets.push_back(matches[i]);
    positions.push_back(i);
    results.last = i;
  }
  if (targets.empty() && call.path.is_legacy) {
    if (update.quotes_own_text) ThrowNoJsonPath(call.path.text, update.misfit);
    ThrowNoJsonPath(call.path.ToModernText(), update.misfit);
  }
  call.document.Edit(targets, update.depth, [&](JsonValue old, std::size_t i, std::string& out) {
    results.items[positions[i]] = change(old, out);
  });
  return results;
}

Reply ReplyOfResults(const JsonCall& call, JsonResults results) {
  if (call.path.is_legacy) return std::move(results.items[results.last]);
  return Reply::Array(std::move(results.items));
}

Reply UpdateAndSave(JsonCall& call, const JsonUpdate& update,
                    const std::function<Reply(JsonValue, std::string&)>& change) {
  JsonResults results = UpdateMatches(call, update, change);
  call.document.Save();
  return ReplyOfResults(call, std::move(results));
}

// RESP2 gets JSON text, and RESP3 an array of numbers.
template <JsonOperation Operation>
Reply JsonCalculate(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], args[2]);
  const EncodedJson operand = EncodeJsonText(args[3], call.work);
  const auto calculate =
      txn.rows().AtLevel(kFeatureLevelKeptReplies) ? CalculateJson : CalculateJsonAtLevel4;
  JsonResults encoded =
      UpdateMatches(call, {&JsonValue::is_number, "does not contains a number"},
                    [&](JsonValue old, std::string& out) {
                      if (!operand.value().is_number()) ThrowError("ERR bad input number");
                      const bool are_integers = old.is_int64() && operand.value().is_int64();
                      const std::uint64_t power_units = are_integers ? 64 : 1024;
                      call.work.Spend(Operation == JsonOperation::kPower ? power_units : 4);
                      const std::size_t begin = out.size();
                      calculate(Operation, old, operand.value(), out);
                      return Reply::Bulk(out.substr(begin));
                    });
  std::vector<JsonValue> numbers;
  for (const Reply& item : encoded.items) {
    numbers.push_back(item.IsNull() ? JsonValue() : JsonValue(item.text));
  }
  JsonPrinter printer(txn, call.work);
  call.path.is_legacy ? printer.Print(numbers[encoded.last]) : printer.PrintArray(numbers);
  Reply text = Reply::Bulk(printer.Finish());
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    encoded.items[i] = call.ToReply(numbers[i], JsonFormat::kExpand);
  }
  call.document.Save();
  return Reply::ByProtocol(std::move(text), Reply::Array(std::move(encoded.items)));
}

Reply JsonToggle(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], args[2]);
  const JsonUpdate update{&JsonValue::is_boolean, "not a bool"};
  return UpdateAndSave(call, update, [&](JsonValue old, std::string& out) {
    EncodeJsonTag(old.is_true() ? JsonTag::kFalse : JsonTag::kTrue, out);
    if (call.path.is_legacy) return Reply::Bulk(old.is_true() ? "false" : "true");
    return Reply::Integer(old.is_true() ? 0 : 1);
  });
}

// JSON.STRAPPEND key [path] value
Reply JsonStrAppend(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], OptionalJsonPath(args.first(args.size() - 1)));
  std::optional<EncodedJson> suffix;  // as in Redis, it is not checked without a match
  const JsonUpdate update{&JsonValue::is_string, "not a string"};
  return UpdateAndSave(call, update, [&](JsonValue old, std::string& out) {
    if (!suffix) suffix = EncodeJsonText(args.back(), call.work);
    if (!suffix->value().is_string()) ThrowWrongJsonType("string", args.back());
    std::string text(old.text());
    call.work.SpendOnCopy(2 * text.size());
    EncodeJsonString(text.append(suffix->value().text()), out);
    return Reply::Integer(std::ssize(text));
  });
}

// Without an index it appends.
Reply InsertJsonElements(JsonCall& call, std::optional<std::int64_t> index, Arguments texts) {
  JsonUpdate update{.quotes_own_text = !index};
  std::string elements;
  for (const std::string_view text : texts) {
    const EncodedJson element = EncodeJsonText(text, call.work);
    CheckJsonSize(elements.size() + element.bytes.size(), call.work);
    elements += element.bytes;
    update.depth = std::max(update.depth, element.depth + 1);
  }
  return UpdateAndSave(call, update, [&](JsonValue old, std::string& out) {
    std::int64_t at = index.value_or(old.count());
    if (at < 0) at += old.count();
    if (at < 0 || at > old.count()) ThrowError("ERR index out of bounds");
    const std::size_t offset = old.OffsetOf(at, call.work);
    const std::int64_t count = old.count() + std::ssize(texts);
    JoinJson(JsonTag::kArray, count,
             {old.body().substr(0, offset), elements, old.body().substr(offset)}, out);
    return Reply::Integer(count);
  });
}

Reply JsonArrAppend(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], args[2]);
  return InsertJsonElements(call, std::nullopt, args.subspan(3));
}

Reply JsonArrInsert(Transaction& txn, Arguments args) {
  JsonCall call(txn, args[1], args[2]);
  return InsertJsonElements(call, ToInteger(args[3]), args.subspan(4));
}

// JSON.ARRPOP key [FORMAT format] [path [index]]
Reply JsonArrPop(Transaction& txn, Arguments args) {
  OptionCursor cursor(args, 2);
  const JsonFormat format =
      cursor.Take("format", 1) ? ToJsonFormat(cursor.Next(), "strings") : JsonFormat::kText;
  JsonCall call(txn, args[1], cursor.empty() ? "." : cursor.Next());
  const std::int64_t index = cursor.empty() ? -1 : cursor.NextInteger();
  if (!cursor.empty()) ThrowSyntaxError();
  bool has_popped = false;
  JsonResults results = UpdateMatches(call, {}, [&](JsonValue old, std::string& out) {
    if (old.count() == 0) {
      out.append(old.bytes());
      return Reply::Null();
    }
    has_popped = true;
    const std::string_view body = old.body();
    const std::size_t offset = old.OffsetOf(ClampJsonIndex(index, old.count()), call.work);
    const JsonValue popped(body.substr(offset));
    JoinJson(JsonTag::kArray, old.count() - 1,
             {body.substr(0, offset), body.substr(offset + popped.bytes().size())}, out);
    return call.ToReply(popped, format);
  });
  if (has_popped) call.document.Save();
  return ReplyOfResults(call, std::move(results));
}

Reply JsonArrTrim(Transaction& txn, Arguments args) {
  const std::int64_t start = ToInteger(args[3]);
  const std::int64_t stop = ToInteger(args[4]);
  JsonCall call(txn, args[1], args[2]);
  return UpdateAndSave(call, {}, [&](JsonValue old, std::string& out) {
    const std::int64_t end = std::min(ClampJsonIndex(stop, old.count()) + 1, old.count());
    const std::int64_t first =
        std::min(start < 0 ? ClampJsonIndex(start, old.count()) : start, end);
    const std::string_view front = old.body().substr(0, old.OffsetOf(end, call.work));
    JoinJson(JsonTag::kArray, end - first, {front.substr(old.OffsetOf(first, call.work))}, out);
    return Reply::Integer(end - first);
  });
}

// SESHAT.TOJSON key: for a document whose text does not fit into one request.
Reply StringToJson(Transaction& txn, Arguments args) {
  Row* const row = txn.Find(args[1], ValueType::kString);
  if (row == nullptr) ThrowError("ERR no such key");
  JsonWork work(txn.budget(), JsonWork::kUnitsOfDump);
  StringValue text(txn, args[1]);
  work.Hold(text.size());
  EncodedJson value = EncodeJsonText(text.Read(0, text.size()), work);
  work.Release(text.size());
  JsonDocument document(txn, args[1], row, work);
  document.Replace(std::move(value.bytes));
  document.Save();
  return Reply::Ok();
}

}  // namespace

std::span<const CommandSpec> JsonWriteCommands() {
  static constexpr CommandSpec kCommands[] = {
      JsonRow("json.arrappend", -4, kGrows, JsonArrAppend),
      JsonRow("json.arrinsert", -5, kGrows, JsonArrInsert),
      JsonRow("json.arrpop", -2, kWrites, JsonArrPop),
      JsonRow("json.arrtrim", 5, kWrites, JsonArrTrim),
      JsonRow("json.clear", -2, kWrites, JsonClear),
      JsonRow("json.del", -2, kWrites | kTerse, JsonDel),
      JsonRow("json.forget", -2, kWrites | kTerse, JsonDel, {1, 1, 1}, {.event = "json.del"}),
      JsonRow("json.merge", -4, kGrows | kTerse, JsonSet<JsonPut::kMerge>),
      JsonRow("json.mset", -4, kGrows, JsonMSet, {1, -1, 3}),
      JsonRow("json.numincrby", 4, kWrites, JsonCalculate<JsonOperation::kAdd>),
      JsonRow("json.nummultby", 4, kWrites, JsonCalculate<JsonOperation::kMultiply>),
      JsonRow("json.numpowby", 4, kWrites, JsonCalculate<JsonOperation::kPower>),
      JsonRow("json.set", -4, kGrows | kTerse, JsonSet<JsonPut::kAlways>),
      JsonRow("json.strappend", -3, kGrows, JsonStrAppend),
      JsonRow("json.toggle", 3, kGrows, JsonToggle),
      {.full_name = "seshat.tojson",
       .arity = 2,
       .flags = kGrows,
       .categories = AclCategory::kJson,
       .keys = {1, 1, 1},
       .run = StringToJson,
       .data = {.event = "json.set"},
       .level = kFeatureLevelKeptReplies},
  };
  return kCommands;
}

}  // namespace seshat
