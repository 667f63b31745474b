#include "rows/changed_keys.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <span>
#include <utility>

#include "seshat/base/big_endian.h"

namespace seshat {
namespace {

std::uint8_t FirstByteOf(std::string_view key) {
  return key.empty() ? 0 : static_cast<std::uint8_t>(key.front());
}

// Not std::inplace_merge, which does not compile with clang 19 and libstdc++ 12 under -Werror.
template <typename Run, typename Range>
Run Merged(const Run& one, const Range& other) {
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
  unsorted_[FirstByteOf(key)].emplace_back(std::string_view(copy, key.size()));
  return sizeof(Key) + key.size();
}

void ChangedKeys::Sort(std::uint8_t first_kind, std::uint8_t last_kind) {
  std::map<std::uint8_t, Run> taken;
  {
    const MutexLock lock(mutex_);
    for (auto kind = unsorted_.lower_bound(first_kind);
         kind != unsorted_.end() && kind->first <= last_kind;) {
      taken.insert(unsorted_.extract(kind++));
    }
  }
  for (auto& [kind, run] : taken) {
    std::sort(run.begin(), run.end());
    std::vector<Run>& runs = sorted_[kind];
    for (; !runs.empty() && runs.back().size() <= 2 * run.size(); runs.pop_back()) {
      run = Merged(run, runs.back());
    }
    runs.push_back(std::move(run));
  }
}

std::vector<std::string_view> ChangedKeys::List(std::string_view first,
                                                std::optional<std::string_view> end,
                                                std::size_t count_max) {
  const std::uint8_t last_kind = end ? FirstByteOf(*end) : UINT8_MAX;
  const MutexLock lock(sort_mutex_);
  Sort(FirstByteOf(first), last_kind);
  Run found;
  for (auto kind = sorted_.lower_bound(FirstByteOf(first));
       kind != sorted_.end() && kind->first <= last_kind && found.size() < count_max; ++kind) {
    for (const Run& run : kind->second) {
      const auto from = std::lower_bound(run.begin(), run.end(), Key(first));
      auto to = from + std::min(run.end() - from, static_cast<std::ptrdiff_t>(count_max));
      if (end) to = std::lower_bound(from, to, Key(*end));
      found = Merged(found, std::span(from, to));
    }
  }
  std::vector<std::string_view> keys(std::min(found.size(), count_max));
  for (std::size_t i = 0; i < keys.size(); ++i) keys[i] = found[i].bytes;
  return keys;
}

}  // namespace seshat
