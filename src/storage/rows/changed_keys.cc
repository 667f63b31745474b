#include "rows/changed_keys.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <span>
#include <utility>

#include "seshat/base/big_endian.h"

namespace seshat {
namespace {

template <typename Run>
Run Merged(std::span<const typename Run::value_type> one,
           std::span<const typename Run::value_type> other) {
  Run both;
  both.reserve(one.size() + other.size());
  std::merge(one.begin(), one.end(), other.begin(), other.end(), std::back_inserter(both));
  return both;
}

}  // namespace

ChangedKeys::Key::Key(std::string_view its_bytes) : bytes(its_bytes) {
  std::array<char, sizeof beginning> padded{};
  bytes.copy(padded.data(), padded.size());
  beginning = ReadBigEndian64({padded.data(), padded.size()});
}

std::size_t ChangedKeys::Add(std::string_view key) {
  const MutexLock lock(mutex_);
  auto* const copy = static_cast<char*>(bytes_.allocate(std::max<std::size_t>(key.size(), 1), 1));
  key.copy(copy, key.size());
  const Key kept(std::string_view(copy, key.size()));
  unsorted_[kept.bucket()].push_back(kept);
  return sizeof(Key) + key.size();
}

std::optional<std::uint32_t> ChangedKeys::SortNext(std::uint32_t first, std::uint32_t last) {
  std::uint32_t bucket = 0;
  Run run;
  {
    const MutexLock lock(mutex_);
    const auto next = unsorted_.lower_bound(first);
    if (next == unsorted_.end() || next->first > last) return std::nullopt;
    bucket = next->first;
    run.swap(next->second);
  }
  if (run.empty()) return bucket;
  std::sort(run.begin(), run.end());
  std::vector<Run>& runs = sorted_[bucket];
  for (; !runs.empty() && runs.back().size() <= 2 * run.size(); runs.pop_back()) {
    run = Merged<Run>(run, runs.back());
  }
  runs.push_back(std::move(run));
  return bucket;
}

std::vector<std::string_view> ChangedKeys::List(std::string_view first,
                                                std::optional<std::string_view> end,
                                                std::size_t count_max) {
  const std::uint32_t last = end ? Key(*end).bucket() : UINT32_MAX;
  std::vector<std::string_view> keys;
  keys.reserve(count_max);
  const MutexLock lock(sort_mutex_);
  for (std::uint32_t next = Key(first).bucket(); keys.size() < count_max;) {
    const std::optional<std::uint32_t> bucket = SortNext(next, last);
    if (!bucket) break;
    next = *bucket + 1;
    const std::size_t wanted = count_max - keys.size();
    Run merged;
    std::span<const Key> found;
    for (const Run& run : sorted_[*bucket]) {
      const auto from = std::lower_bound(run.begin(), run.end(), Key(first));
      auto to = from + std::min(run.end() - from, static_cast<std::ptrdiff_t>(wanted));
      if (end) to = std::lower_bound(from, to, Key(*end));
      if (from == to) continue;
      if (found.empty()) {
        found = std::span(from, to);
      } else {
        found = merged = Merged<Run>(found, std::span(from, to));
      }
    }
    for (std::size_t i = 0; i < std::min(found.size(), wanted); ++i) keys.push_back(found[i].bytes);
  }
  return keys;
}

}  // namespace seshat
