// RangeListings: the sorted names of the keys that paged Range calls have yet to return.
//
// Keys are stored in the order of their hashes, so finding the next ones by name reads the whole
// database. A walk therefore lists many names at once, and its pages read only the values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Where a walk continues. It works on any node, which lists the names again if it lacks them.
struct PageToken {
  std::uint64_t listing = 0;  // 0: none
  std::string after = {};

  std::string Encode() const;
  // Nothing: no node has made these bytes.
  static std::optional<PageToken> Decode(std::string_view bytes);
};

// Threads: immutable.
class RangeListing {
 public:
  static constexpr std::size_t kNamesMax = 250'000;

  // `names` is the reply of SESHAT.RANGE with NAMES kNamesMax.
  RangeListing(std::uint32_t database, std::string prefix, std::span<const Reply> names);

  bool IsOf(std::uint32_t database, std::string_view prefix) const {
    return database == database_ && prefix == prefix_;
  }
  // Up to `count` names that follow `after`.
  std::span<const std::string_view> Page(std::string_view after, std::size_t count) const;
  // Whether the range has no further name after this one.
  bool EndsWith(std::string_view name) const {
    return is_complete_ && (names_.empty() || names_.back() <= name);
  }
  std::size_t bytes() const { return text_.size() + (names_.size() * sizeof(std::string_view)); }

 private:
  const std::uint32_t database_;
  const std::string prefix_;
  std::vector<char> text_;
  std::vector<std::string_view> names_;  // in `text_`
  bool is_complete_ = false;
};

// Threads: thread-safe.
class RangeListings {
 public:
  // False: a walk has to do without a listing. Evicting one would make the walks take turns at it.
  bool HasRoom() const SESHAT_EXCLUDES(mutex_);
  // The id is random, so that no caller can guess the listing of another user.
  std::uint64_t Add(std::shared_ptr<const RangeListing> listing) SESHAT_EXCLUDES(mutex_);
  // Null: there is none.
  std::shared_ptr<const RangeListing> Find(std::uint64_t id) SESHAT_EXCLUDES(mutex_);
  void Remove(std::uint64_t id) SESHAT_EXCLUDES(mutex_);
  // Call it once a second. It removes the listings that have not been used for a minute.
  void Tick() SESHAT_EXCLUDES(mutex_);

 private:
  struct Entry {
    std::shared_ptr<const RangeListing> listing = {};
    int idle_ticks = 0;
  };

  mutable Mutex mutex_;
  std::map<std::uint64_t, Entry> entries_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
