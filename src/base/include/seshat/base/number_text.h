// Doubles in arguments and replies, such as the scores of sorted sets, as Redis reads and writes
// them.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace seshat {

// A double as C writes it, infinities included, but no NaN.
std::optional<double> ParseDouble(std::string_view text);

// The fewest digits that ParseDouble reads as `value`, laid out as Redis 7.4 does: 0.1, 1e-7, inf.
std::string FormatDouble(double value);

}  // namespace seshat
