// Doubles in arguments and replies, such as the scores of sorted sets, as Redis reads and writes
// them.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace seshat {

struct ScannedDouble {
  double value = 0;
  std::size_t size = 0;          // of the text that was read
  bool is_out_of_range = false;  // ERANGE; unspecified for NaN
};

// Reads the start of `text` as strtod does in glibc 2.36 for x86-64, which the releases use. Code
// that replicas apply must not call strtod, whose underflows depend on the version and the CPU.
ScannedDouble ScanDouble(const std::string& text);

// A double as C writes it, infinities included, but no NaN.
std::optional<double> ParseDouble(std::string_view text);

// The fewest digits that ParseDouble reads as `value`, laid out as Redis 7.4 does: 0.1, 1e-7, inf.
std::string FormatDouble(double value);

}  // namespace seshat
