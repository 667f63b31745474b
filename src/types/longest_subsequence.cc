#include "seshat/types/longest_subsequence.h"

#include <algorithm>
#include <cstdint>

namespace seshat {

std::vector<CommonRun> LongestCommonSubsequence(std::string_view first, std::string_view second) {
  // For each pair of prefixes that end differently: whether to shorten the first one, because that
  // leaves more in common than shortening the second one. The way back needs no more than this.
  std::vector<bool> shortens_first(first.size() * second.size());
  std::vector<std::uint32_t> above(second.size() + 1);  // lengths in common with `first` up to i
  std::vector<std::uint32_t> row(second.size() + 1);
  for (std::size_t i = 0; i < first.size(); ++i) {
    for (std::size_t j = 0; j < second.size(); ++j) {
      if (first[i] == second[j]) {
        row[j + 1] = above[j] + 1;
      } else {
        row[j + 1] = std::max(above[j + 1], row[j]);
        if (above[j + 1] > row[j]) shortens_first[i * second.size() + j] = true;
      }
    }
    row.swap(above);
  }

  std::vector<CommonRun> runs;
  bool in_run = false;
  for (std::size_t i = first.size(), j = second.size(); i > 0 && j > 0;) {
    if (first[i - 1] == second[j - 1]) {
      --i;
      --j;
      const std::size_t size = in_run ? runs.back().size + 1 : 1;
      if (!in_run) runs.emplace_back();
      runs.back() = {.in_first = i, .in_second = j, .size = size};
      in_run = true;
    } else {
      --(shortens_first[(i - 1) * second.size() + j - 1] ? i : j);
      in_run = false;
    }
  }
  return runs;
}

}  // namespace seshat
