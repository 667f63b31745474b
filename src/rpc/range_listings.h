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

// Where a walk continues. It works on any node: each lists the names once, under the walk's id.
struct PageToken {
  // The id is random, so that no caller can guess the listing of another user.
  static std::uint64_t NewWalk();

  std::string Encode(std::uint32_t database, std::string_view prefix) const;
  // Nothing: no node has made these bytes for this range.
  static std::optional<PageToken> Decode(std::string_view bytes, std::uint32_t database,
                                         std::string_view prefix);

  std::uint64_t walk = 0;
  std::string after = {};
};

// Threads: immutable.
class RangeListing {
 public:
  static constexpr std::size_t kNamesMax = 250'000;

  // `names` is the reply of SESHAT.RANGE with AFTER `after` and NAMES kNamesMax.
  RangeListing(std::string after, std::span<const Reply> names);

  // Whether it knows what follows this name.
  bool Covers(std::string_view name) const {
    return after_ <= name && (is_complete_ || name < names_.back());
  }
  // Up to `count` names that follow `after`.
  std::span<const std::string_view> Page(std::string_view after, std::size_t count) const;
  // Whether the range has no further name after this one.
  bool EndsWith(std::string_view name) const {
    return is_complete_ && (names_.empty() || names_.back() <= name);
  }
  std::size_t bytes() const { return text_.size() + (names_.size() * sizeof(std::string_view)); }

 private:
  const std::string after_;
  std::vector<char> text_;
  std::vector<std::string_view> names_;  // in `text_`
  bool is_complete_ = false;
};

// Threads: thread-safe.
class RangeListings {
 public:
  // One listing is made at a time. False: this page has to do without one. Evicting another would
  // make the walks take turns at it.
  bool BeginListing() SESHAT_EXCLUDES(mutex_);
  // Null: it has failed.
  void EndListing(std::uint64_t walk, std::shared_ptr<const RangeListing> listing)
      SESHAT_EXCLUDES(mutex_);
  // Null: there is none.
  std::shared_ptr<const RangeListing> Find(std::uint64_t walk) SESHAT_EXCLUDES(mutex_);
  void Remove(std::uint64_t walk) SESHAT_EXCLUDES(mutex_);
  // Call it once a second. It removes the listings that have not been used for a minute.
  void Tick() SESHAT_EXCLUDES(mutex_);

 private:
  struct Entry {
    std::shared_ptr<const RangeListing> listing = {};
    int idle_ticks = 0;
  };

  mutable Mutex mutex_;
  std::map<std::uint64_t, Entry> entries_ SESHAT_GUARDED_BY(mutex_);
  bool is_listing_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
