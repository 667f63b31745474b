#include "json_call.h"

#include <algorithm>
#include <utility>

#include "seshat/commands/argument_reading.h"

namespace seshat {
namespace {

constexpr std::size_t kQuotedJsonBytesMax = 256;

}  // namespace

JsonFormat ToJsonFormat(std::string_view name, std::string_view text_name) {
  return ToChoice<JsonFormat>(name,
                              {{text_name, JsonFormat::kText},
                               {"expand1", JsonFormat::kExpandScalars},
                               {"expand", JsonFormat::kExpand}},
                              "ERR wrong reply format");
}

std::vector<JsonValue> JsonCall::Select() {
  if (!document.exists()) {
    ThrowError("ERR could not perform this operation on a key that doesn't exist");
  }
  return document.Select(path);
}

void JsonCall::CountItems(std::size_t count) {
  work.Spend(16 * count);
  txn.CountReply(0, count);
}

Reply JsonCall::CountedBulk(std::string_view text) {
  work.SpendOnText(text.size());
  return txn.CountedBulk(text);
}

Reply JsonCall::ToReply(JsonValue value, JsonFormat format, const JsonLayout& layout) {
  if (format == JsonFormat::kText ||
      (format == JsonFormat::kExpandScalars && (value.is_container() || value.is_string()))) {
    return Reply::Bulk(JsonPrinter(txn, work, layout).Print(value).Finish());
  }
  const bool is_resp = format == JsonFormat::kResp;
  if (value.is_null()) return Reply::Null();
  if (value.is_int64()) return Reply::Integer(value.int64());
  if (value.is_number()) return Reply::Double(value.ToDouble());
  if (value.is_string()) return CountedBulk(value.text());
  if (value.is_boolean()) {
    return is_resp ? Reply::Simple(value.is_true() ? "true" : "false")
                   : Reply::Boolean(value.is_true());
  }
  CountItems(1 + value.count());
  std::vector<Reply> items;
  items.reserve(1 + value.count() * (value.is_object() ? 2 : 1));
  if (is_resp) items.push_back(Reply::Simple(value.is_object() ? "{" : "["));
  for (const auto& child : value.children()) {
    if (value.is_object()) items.push_back(CountedBulk(child.name));
    items.push_back(ToReply(child.value, format));
  }
  return is_resp || value.is_array() ? Reply::Array(std::move(items))
                                     : Reply::Map(std::move(items));
}

std::string_view OptionalJsonPath(Arguments args, std::size_t at) {
  if (args.size() > at + 1) ThrowSyntaxError();
  return args.size() > at ? args[at] : ".";
}

std::int64_t ClampJsonIndex(std::int64_t index, std::int64_t count) {
  return std::max<std::int64_t>(index < 0 ? index + count : std::min(index, count - 1), 0);
}

void ThrowNoJsonPath(std::string_view path, std::string_view or_else) {
  ThrowQuoting(
      or_else.empty() ? "ERR Path '{}' does not exist" : "ERR Path '{}' does not exist or {}",
      path.substr(0, kQuotedJsonBytesMax), or_else);
}

void ThrowWrongJsonType(std::string_view expected, std::string_view found) {
  ThrowQuoting("WRONGTYPE wrong type of path value - expected {} but found {}", expected,
               found.substr(0, kQuotedJsonBytesMax));
}

}  // namespace seshat
