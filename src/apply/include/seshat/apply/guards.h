// Guards: the rows that a run without locks has read. Its writes may be parked only while the
// shards still have exactly these rows. Source: docs/design.md#guards.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/base/slot_set.h"

namespace seshat {

namespace v1 {
class Guard;
class ShardWrite;
}  // namespace v1

// Whether guards can stand in for the locks of this write.
bool ChangesOnlyKeys(const v1::ShardWrite& write);

// Revisions would not do: a page can change under an unchanged root, and a correction of the clocks
// changes rows but keeps their revisions.
// Threads: owned by its user.
class Guards {
 public:
  // Both take the row as its shard stores it. False: it has changed since it was first read, or the
  // guards have become too much to check.
  bool AddRoot(std::string_view row_key, std::string_view row);
  // Pre: its root has been added.
  bool AddPage(std::string_view root_key, std::uint64_t number, std::string_view page);

  // What checking them costs, counted in small rows.
  std::size_t weight() const { return weight_; }
  // Fills the message that `add` gives for the slot of each root.
  void Encode(const std::function<v1::Guard&(Slot)>& add) const;

 private:
  struct Root {
    std::uint64_t digest = 0;
    std::map<std::uint64_t, std::uint64_t> pages = {};  // digests by number
  };

  bool Weigh(std::string_view row);

  std::map<std::string, Root, std::less<>> roots_;
  std::size_t weight_ = 0;
};

}  // namespace seshat
