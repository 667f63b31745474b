// JsonPath: a path into a document, in JSONPath or in the legacy syntax of RedisJSON.
//
// Source: RFC 9535, without its functions. Where RedisJSON 8.2 selects something else, this follows
// RedisJSON.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/types/json_value.h"

namespace seshat {

struct JsonFilter;

struct JsonSelector {
  enum class Kind { kName, kIndex, kWildcard, kSlice, kFilter };

  Kind kind = Kind::kName;
  bool is_recursive = false;  // it follows `..`
  bool joins_next = false;    // a comma follows it
  std::string name = {};
  std::optional<std::int64_t> index = {};  // also the start of a slice
  std::optional<std::int64_t> end = {};
  std::int64_t step = 1;
  std::shared_ptr<const JsonFilter> filter = {};

  // It selects at most one value.
  bool IsSingular() const { return kind <= Kind::kIndex && !is_recursive && !joins_next; }
};

// Threads: a value type. Lifetime: of its text.
struct JsonPath {
  std::string_view text = {};
  bool is_legacy = false;
  std::vector<JsonSelector> selectors = {};

  bool is_root() const { return selectors.empty(); }
  // The text, beginning with `$`.
  std::string ToModernText() const;
};

// Errors: throws an error reply with the offset in `text`.
JsonPath ParseJsonPath(std::string_view text, JsonWork& work);

// The matches in the order of the path. They may repeat, and contain each other.
std::vector<JsonValue> SelectJson(JsonValue root, std::span<const JsonSelector> selectors,
                                  JsonWork& work);

}  // namespace seshat
