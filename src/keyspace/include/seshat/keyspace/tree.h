// Tree: an ordered collection in rows, a B+tree that counts.
//
// The root page lies in the collection's own row, behind its head, so a small collection is that
// row and nothing else. When it gets too large, its elements move to pages of their own, each a
// row. An inner page has the number of elements below each child, so the n-th element and the rank
// of one are found as fast as a key. What a page holds follows from the operations alone: all
// replicas have the same bytes. It does not know what the elements mean (hash.h, sorted_set.h).
// Source: docs/design.md#rows.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/tree_page.h"
#include "seshat/keyspace/value.h"

namespace seshat {

enum class Direction { kAscending, kDescending };

// Where an element is, or would be: a page of each height and a place in it.
// Lifetime: until the tree is changed by anything but a call that was given this place.
class Place {
 public:
  bool found() const { return found_; }  // false: there is no such element
  // Pre: found()
  TreePage::Element element() const { return last_page().At(path_.back().index); }
  std::string_view key() const { return element().key; }
  std::string_view value() const { return element().value; }

 private:
  friend class Tree;
  struct Level {
    PinnedRow row;
    std::size_t index = 0;
  };

  explicit Place(Row& root) {
    path_.reserve(4);  // enough for millions of elements
    path_.push_back({.row = PinnedRow(root)});
  }
  TreePage page(std::size_t depth) const {
    std::string_view bytes = path_[depth].row->bytes;
    if (depth == 0) bytes.remove_prefix(HeadSize(bytes));
    return TreePage(bytes);
  }
  TreePage last_page() const { return page(path_.size() - 1); }
  void Ascend(std::size_t depth);
  std::vector<Level> path_;  // from the root down
  bool found_ = false;
  std::uint32_t leaves_walked_ = 0;
};

// Threads: as its Keyspace. Lifetime: that of `root`'s row.
// Reading throws what Keyspace::Find throws. It may evict pages of any tree, so a key or value that
// was read is valid while its Place stays on it, or else until the next look-up.
class Tree {
 public:
  // Pre: `root` exists, and has a page behind its head (AddRoot).
  Tree(Keyspace& rows, int database, Row& root) : rows_(rows), database_(database), root_(root) {}

  // Puts an empty root page behind the head that `row` has.
  static void AddRoot(Keyspace& rows, Row& row, Order order);

  Order order() const;
  bool is_one_page() const;
  std::uint64_t Count() const;

  Place Find(std::string_view key);  // exactly this one
  Place Seek(std::string_view key);  // the first that is not less. Pre: not kInsertion, kPosition
  // The first element whose key's hash is not less than `hash`. Pre: kHashed. For SCAN's cursors.
  Place SeekHash(std::uint32_t hash);
  // The low 32 bits of XXH3 (64 bits, without a seed), whose results are final. It is on disk.
  static std::uint32_t HashOf(std::string_view key) {
    return TreeKey::Of(Order::kHashed, key).hint;
  }
  Place At(std::uint64_t n);  // the n-th, from 0; not found: there are not as many
  std::uint64_t Rank(const Place& place) const;  // how many are before it
  // Pre: found()
  void Next(Place& place) {
    rows_.budget().Step();
    std::size_t& index = place.path_.back().index;
    if (index + 1 >= place.last_page().count()) return NextLeaf(place);
    ++index;
    place.found_ = true;
  }
  // The element before it; also of a place that was not found.
  void Previous(Place& place);
  // Whether the values of `count` elements from `place` have at least `bytes` together. It is
  // faster than calling Next, and takes one step for each leaf. Pre: count > 0.
  bool HaveValueBytes(Place place, std::uint64_t count, std::uint64_t bytes);

  // For those who may change rows. What is passed in must not lie in a row of this tree.
  // True: it is new. `found` is what Find(key) returned.
  bool Set(std::string_view key, std::string_view value) { return Set(Find(key), key, value); }
  bool Set(Place found, std::string_view key, std::string_view value);
  bool Erase(std::string_view key);                        // true: it was there
  void Erase(Place place) { Erase(std::move(place), 1); }  // Pre: found()
  // The elements that have from `begin` to `end` - 1 others before them. Pre: end <= Count().
  void EraseRange(std::uint64_t begin, std::uint64_t end);
  void Insert(std::uint64_t n, std::string_view value);  // into a list, before the n-th
  void Assign(Place place, std::string_view value);      // Pre: found()
  // Puts the elements of a tree of one page into another order; kInsertion keeps the present one.
  // Pre: is_one_page().
  void Reorder(Order order);

 private:
  // Where to divide a page that is too large.
  enum class Division { kHalves, kAfterFirst, kBeforeLast };

  TreePage root_page() const;
  void NextLeaf(Place& place);
  template <typename Choose>
  void Descend(Place& place, const Choose& choose);
  Row& ChildRow(const TreePage& page, std::size_t child);
  void EnterChild(Place& place);
  // EnterChild for Next and Previous, which reads ahead.
  void WalkIntoChild(Place& place, Direction direction);
  Place Near(const TreeKey& key);

  TreePageEditor EditorOf(const Place& place, std::size_t depth);
  void Add(Place& place, const TreeKey& key, std::string_view value);
  void AddToCounts(const Place& place, std::uint64_t change);
  void Erase(Place place, std::size_t count);
  bool RebuildWithout(std::uint64_t begin, std::uint64_t end);
  std::uint64_t NewPage(std::string bytes);
  void Split(Place& place, Division division);
  void RaiseRoot(Place& place);
  void Join(Place& place);
  bool JoinWithNeighbour(Place& place, std::size_t depth);
  void LowerRoot();

  Keyspace& rows_;
  const int database_;
  Row& root_;
};

// Calls `visit` for `count` elements from `cursor` on, and for those that share the last one's
// hash. Returns the cursor to go on with; 0: that was all. Pre: the tree's order is kHashed.
std::uint64_t ScanTree(Tree& tree, std::uint64_t cursor, std::uint64_t count,
                       const std::function<void(const Place&)>& visit);

}  // namespace seshat
