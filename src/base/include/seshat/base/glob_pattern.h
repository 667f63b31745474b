// Redis's glob-style patterns: `*`, `?`, `[a-z]`, `[^a]`, `\` before a literal.
#pragma once

#include <cstdint>
#include <string_view>

namespace seshat {

enum class LetterCase { kExact, kIgnored };

// Takes time in proportion to the product of the lengths at worst.
// Source: Redis command page of KEYS.
bool MatchesGlob(std::string_view pattern, std::string_view text, LetterCase letter_case);

struct GlobMatch {
  bool matches = false;
  std::uint64_t comparisons = 0;
};
// The same, but it gives up, without a match, once it has made `comparisons_max` comparisons.
GlobMatch MatchGlob(std::string_view pattern, std::string_view text, LetterCase letter_case,
                    std::uint64_t comparisons_max);

}  // namespace seshat
