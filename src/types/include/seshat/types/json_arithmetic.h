// Arithmetic on JSON numbers, with the same result on every replica.
#pragma once

#include <string>

#include "seshat/types/json_value.h"

namespace seshat {

enum class JsonOperation { kAdd, kMultiply, kPower };

// Appends the result: an integer if both numbers are signed 64-bit integers, otherwise a double.
// Errors: throws an error reply if the result does not fit that type.
void CalculateJson(JsonOperation operation, JsonValue left, JsonValue right, std::string& out);

}  // namespace seshat
