// Sizes, durations and switches as people type them in files, variables and flags. Letter case and
// surrounding white space do not matter. Not for the arguments of commands, which follow Redis.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>

namespace seshat {

std::string_view TrimBlanks(std::string_view text);

// "4096", "1gb", "512 MB", "1.5GiB", "2Gi". As in redis.conf, k, m, g and t are powers of 1000, and
// kb, mb, gb and tb are powers of 1024. A fraction needs a unit, and is rounded down to bytes.
std::optional<std::uint64_t> ParseByteSize(std::string_view text);

// "100ms", "1.5s", "2m", "1h30m", "7d", or a number of `unit`, as a count of `unit`.
// Empty also if the duration is not a whole number of `unit`. Pre: `unit` is positive.
std::optional<std::uint64_t> ParseDurationIn(std::chrono::microseconds unit, std::string_view text);

// yes, no, on, off, true, false, 1, 0.
std::optional<bool> ParseYesNo(std::string_view text);

// Whether it begins with "SCHEME://". The system would take that for a relative path.
bool HasUrlScheme(std::string_view text);

}  // namespace seshat
