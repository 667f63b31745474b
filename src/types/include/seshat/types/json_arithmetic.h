// Arithmetic on JSON numbers, with the same result on every replica.
#pragma once

#include <string>

#include "seshat/types/json_value.h"

namespace seshat {

enum class JsonOperation { kAdd, kMultiply, kPower };

// Appends the result: an exact integer if both numbers are integers, otherwise the nearest double.
// Errors: throws an error reply if the result does not fit into 64 bits, with a sign unless one of
//         the numbers needs all 64.
void CalculateJson(JsonOperation operation, JsonValue left, JsonValue right, std::string& out);

// For entries of feature level 4. Integers above 2^63 - 1 count as doubles, and the last bit of a
// power may differ.
void CalculateJsonAtLevel4(JsonOperation operation, JsonValue left, JsonValue right,
                           std::string& out);

}  // namespace seshat
