// Floating-point numbers in arguments and values, exactly as Redis's INCRBYFLOAT and HINCRBYFLOAT
// take and write them.
//
// They count with x87's 80-bit numbers, and read and write them with the C library, which rounds
// correctly: the results are the same on all x86-64 machines. Scores of sorted sets are doubles.
#pragma once

#include <limits>
#include <optional>
#include <string>
#include <string_view>

namespace seshat {

static_assert(std::numeric_limits<long double>::digits == 64, "replicas would differ");

// Decimal or hexadecimal, with an exponent if need be, or an infinity; no NaN, no blanks.
// Source: Redis 7.0, string2ld.
std::optional<long double> ParseLongDouble(std::string_view text);

// A double as C writes it, infinities included, but no NaN.
std::optional<double> ParseDouble(std::string_view text);

// The fewest digits that ParseDouble reads as `value`, laid out as Redis 7.4 does: 0.1, 1e-7, inf.
std::string FormatDouble(double value);

// Without an exponent, at most 17 digits behind the point, without trailing zeros.
// Pre: it is finite. Source: Redis 7.0, ld2string for people.
std::string FormatLongDouble(long double value);

}  // namespace seshat
