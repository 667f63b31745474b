// The syntax tree of a path's filter. json_path.cc builds it, and json_selection.cc evaluates it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "json_regex.h"
#include "seshat/types/json_path.h"

namespace seshat {

struct JsonOperand {
  std::string literal = {};  // encoded; empty: it is a path
  bool is_absolute = false;  // `$`, not `@`
  std::vector<JsonSelector> selectors = {};
};

struct JsonFilter {
  enum class Kind {
    kOr,
    kAnd,
    kExists,
    kEqual,
    kNotEqual,
    kLess,
    kLessOrEqual,
    kGreater,
    kGreaterOrEqual,
    kMatches,
  };

  Kind kind = Kind::kExists;
  bool is_negated = false;
  std::vector<JsonFilter> parts = {};  // of kOr and kAnd
  JsonOperand left = {};
  JsonOperand right = {};
  std::optional<JsonRegex> regex = {};  // of kMatches, if `right` is a string literal
};

}  // namespace seshat
