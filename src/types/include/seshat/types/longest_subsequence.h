// The longest common subsequence of two strings, for LCS.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

namespace seshat {

// Bytes that lie together in both strings.
struct CommonRun {
  std::size_t in_first = 0;  // where it begins
  std::size_t in_second = 0;
  std::size_t size = 0;
};

// The parts of the longest common subsequence, the last one first. Of several that are equally long
// it is the one that Redis finds. Takes time, and an eighth of a byte, for each pair of bytes.
std::vector<CommonRun> LongestCommonSubsequence(std::string_view first, std::string_view second);

}  // namespace seshat
