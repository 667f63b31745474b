// ChangedKeys: the keys of the rows that have changed between two write-outs.
//
// Adding a key only appends it to the bucket of its first three bytes. A bucket is sorted when a
// scan or the write-out reaches it, so a short scan does not pay for all keys.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory_resource>
#include <optional>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe. Add does not wait for a sort.
class ChangedKeys {
 public:
  // Returns the memory that the key takes. Pre: it was not added before.
  std::size_t Add(std::string_view key) SESHAT_EXCLUDES(mutex_);

  // The first `count_max` keys of [first, end), ascending. Lifetime: of this object.
  std::vector<std::string_view> List(std::string_view first, std::optional<std::string_view> end,
                                     std::size_t count_max) SESHAT_EXCLUDES(sort_mutex_, mutex_);

 private:
  struct Key {
    explicit Key(std::string_view its_bytes);
    auto operator<=>(const Key&) const = default;
    std::uint32_t bucket() const { return static_cast<std::uint32_t>(beginning >> 40); }

    std::uint64_t beginning = 0;  // it decides most comparisons, and saves a cache miss
    std::string_view bytes;
  };
  using Run = std::vector<Key>;

  // Sorts the first bucket in [first, last], and returns its number.
  std::optional<std::uint32_t> SortNext(std::uint32_t first, std::uint32_t last)
      SESHAT_REQUIRES(sort_mutex_) SESHAT_EXCLUDES(mutex_);

  Mutex sort_mutex_;
  // By bucket. Each run is less than half as long as the one before it.
  std::map<std::uint32_t, std::vector<Run>> sorted_ SESHAT_GUARDED_BY(sort_mutex_);

  Mutex mutex_;
  std::pmr::monotonic_buffer_resource bytes_ SESHAT_GUARDED_BY(mutex_);
  std::map<std::uint32_t, Run> unsorted_ SESHAT_GUARDED_BY(mutex_);  // has every bucket
};

}  // namespace seshat
