// ChunkBuilder: fills one import step of a slot move with roots and pages, up to a size.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

// What a row costs beside its bytes. It also bounds the number of rows in a chunk.
inline constexpr std::size_t kCopiedRowBytes = 96;

// 0: the root is absent, or has no pages.
inline std::uint64_t TreeOfRoot(std::string_view row) {
  return HasSoundHead(row) ? ReadHead(row).tree : 0;
}

// For a stored row without bytes, which the target would take for a deletion.
inline std::unexpected<Error> EmptyRowError(std::string_view row_key) {
  return MakeError(ErrorCode::kCorruption, "the row " + PrintableKey(row_key) + " is empty");
}

// Threads: owned by its user. Lifetime: must not outlive its chunk.
class ChunkBuilder {
 public:
  ChunkBuilder(v1::ShardWrite& chunk, std::size_t bytes_max)
      : chunk_(chunk), bytes_max_(std::max<std::size_t>(bytes_max, 1)) {}

  std::size_t bytes_max() const { return bytes_max_; }
  bool HasRoom() const { return bytes_ < bytes_max_; }
  // Whether the last root is to get another page. Each root gets one at least.
  bool HasRoomForPage() const { return bytes_ < pages_end_; }
  // Whether the last root replaces a tree, and has used up its room for pages.
  bool IsFullOfNewTree() const { return replaces_tree_ && !HasRoomForPage(); }

  // `row_key` has the number of the database, not its place. An empty `row` deletes the root.
  void AddRoot(std::string_view row_key, std::string row, bool keeps_pages) {
    bytes_ += kCopiedRowBytes + row_key.size() + row.size();
    replaces_tree_ = !keeps_pages && TreeOfRoot(row) != 0;
    // A new tree gets more room, because the rest of it would have to wait for this chunk.
    pages_end_ = replaces_tree_ ? bytes_ + bytes_max_ : std::max(bytes_max_, bytes_ + 1);
    // Each chunk repeats the root, so a large one gets as many bytes of pages.
    if (row.size() > kUsualRootBytesMax) pages_end_ = std::max(pages_end_, bytes_ + row.size());
    v1::Root& root = *chunk_.add_roots();
    root.set_row_key(std::string(row_key));
    root.set_row(std::move(row));
    root.set_keeps_pages(keeps_pages);
  }
  // Adds a page to the last root. An empty `row` deletes the page.
  void AddPage(std::uint64_t number, std::string_view row) {
    bytes_ += kCopiedRowBytes + row.size();
    v1::TreePage& page = *chunk_.mutable_roots()->rbegin()->add_pages();
    page.set_number(number);
    page.set_row(std::string(row));
  }

 private:
  // Only a root with very long keys is larger.
  static constexpr std::size_t kUsualRootBytesMax = std::size_t{64} << 10;

  v1::ShardWrite& chunk_;
  const std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  std::size_t pages_end_ = 0;
  bool replaces_tree_ = false;
};

}  // namespace seshat
