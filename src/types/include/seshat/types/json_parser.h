// From JSON text to the stored encoding. Source: RFC 8259.
#pragma once

#include <string>
#include <string_view>

#include "seshat/types/json_value.h"

namespace seshat {

struct EncodedJson {
  std::string bytes = {};
  int depth = 0;  // 0: a scalar

  JsonValue value() const { return JsonValue(bytes); }
};

// A repeated member keeps its first position and its last value.
// Errors: throws an error reply with the line and the column, in bytes.
EncodedJson EncodeJsonText(std::string_view text, JsonWork& work);

}  // namespace seshat
