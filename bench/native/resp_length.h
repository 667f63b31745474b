// Finds the end of a RESP2 value. It does not validate: both ends belong to the benchmark.
#pragma once

#include <charconv>
#include <cstddef>
#include <string_view>

namespace seshat::bench {

// The length in bytes of the request or reply at the start of `input`, or 0 if it is incomplete.
inline size_t RespLength(std::string_view input) {
  size_t position = 0;
  for (long values_left = 1; values_left > 0; --values_left) {
    const size_t line_end = input.find("\r\n", position);
    if (line_end == std::string_view::npos) return 0;
    const char type = input[position];
    long count = -1;
    if (type == '*' || type == '$') {
      std::from_chars(input.data() + position + 1, input.data() + line_end, count);
    }
    position = line_end + 2;
    if (count < 0) continue;
    if (type == '*') {
      values_left += count;
    } else {
      position += static_cast<size_t>(count) + 2;
    }
  }
  return position <= input.size() ? position : 0;
}

}  // namespace seshat::bench
