// What the JSON commands that read and those that write have in common.
//
// A JSONPath gets an array with a result for each match, null where the type does not fit. A legacy
// path gets one result, or an error. Source: RedisJSON 8.2.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "seshat/commands/command_spec.h"
#include "seshat/types/json_document.h"
#include "seshat/types/json_printer.h"

namespace seshat {

constexpr CommandSpec JsonRow(std::string_view name, int arity, CommandFlag flags, DataFunction run,
                              KeyPositions keys = {1, 1, 1}, const DataPolicy& policy = {}) {
  return {.full_name = name,
          .arity = arity,
          .flags = flags,
          .categories = AclCategory::kJson,
          .keys = keys,
          .run = run,
          .data = policy,
          .level = kFeatureLevelResilient};
}

using JsonTest = bool (JsonValue::*)() const;

// How a value becomes a reply.
enum class JsonFormat {
  kText,
  kExpandScalars,  // FORMAT EXPAND1
  kExpand,         // FORMAT EXPAND
  kResp,           // JSON.RESP
};
// The argument of FORMAT. `text_name` is what the command calls kText.
JsonFormat ToJsonFormat(std::string_view name, std::string_view text_name);

// A command on one key and path.
// Threads: as its Transaction.
struct JsonCall {
  JsonCall(Transaction& transaction, std::string_view key, std::string_view path_text)
      : txn(transaction),
        work(transaction.budget()),
        document(transaction, key, work),
        path(ParseJsonPath(path_text, work)) {}

  // Throws an error reply if the key does not exist.
  std::vector<JsonValue> Select();
  // Counts items of the reply, before they are made.
  void CountItems(std::size_t count);
  Reply CountedBulk(std::string_view text);
  Reply ToReply(JsonValue value, JsonFormat format, const JsonLayout& layout = {});

  Transaction& txn;
  JsonWork work;
  JsonDocument document;
  const JsonPath path;
};

// The optional last argument, or the legacy root. Throws if more arguments follow.
std::string_view OptionalJsonPath(Arguments args, std::size_t at = 2);
// The nearest element; a negative index counts from the end. 0 if there is none.
std::int64_t ClampJsonIndex(std::int64_t index, std::int64_t count);

[[noreturn]] void ThrowNoJsonPath(std::string_view path, std::string_view or_else = {});
[[noreturn]] void ThrowWrongJsonType(std::string_view expected, std::string_view found);

}  // namespace seshat
