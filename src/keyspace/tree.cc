#include "seshat/keyspace/tree.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <string>
#include <utility>

#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "seshat/ports/read_ahead.h"

namespace seshat {
namespace {

constexpr std::size_t kLeafBytesMax = 2048;

// Inner pages are few and often in the processor's cache, so it pays to have fewer levels.
std::size_t BytesMax(const TreePage& page) {
  return page.height() > 0 ? 4 * kLeafBytesMax : kLeafBytesMax;
}

// Few elements may take any room: long keys must not make a tall tree.
bool IsTooLarge(const TreePage& page, bool is_root) {
  if (page.order() == Order::kInsertion || page.count() < (page.height() > 0 ? 4U : 2U)) {
    return false;
  }
  const bool is_only_leaf = is_root && page.height() == 0;
  return page.bytes().size() > (is_only_leaf ? 2 : 1) * BytesMax(page);
}

std::size_t MiddleOf(const TreePage& page) {
  std::size_t middle = 1;
  while (middle + 1 < page.count() && page.Begin(middle) < page.bytes().size() / 2) ++middle;
  return middle;
}

// The shortest bound between an element and the one before it, so that inner pages are small.
TreeKey BoundOf(const TreePage& page, std::size_t i) {
  const TreeKey low = page.KeyOf(i - 1);
  const TreeKey high = page.KeyOf(i);
  if (page.height() > 0 || page.order() == Order::kPosition) return high;
  if (page.order() == Order::kHashed) {
    return {.hint = high.hint, .bytes = low.hint < high.hint ? std::string_view() : high.bytes};
  }
  const auto differs = std::ranges::mismatch(low.bytes, high.bytes).in2;
  const auto same = static_cast<std::size_t>(differs - high.bytes.begin());
  return TreeKey::Of(page.order(), high.bytes.substr(0, same + 1));
}

}  // namespace

void Place::Ascend(std::size_t depth) {
  while (path_.size() > depth + 1) path_.pop_back();
}

void Tree::AddRoot(Keyspace& rows, Row& row, Order order) {
  rows.Edit(row) += TreePage::Empty(0, order);
}

TreePage Tree::root_page() const {
  std::string_view bytes = root_.bytes;
  bytes.remove_prefix(HeadSize(bytes));
  return TreePage(bytes);
}

Order Tree::order() const {
  return root_page().order();
}

bool Tree::is_one_page() const {
  return root_page().height() == 0;
}

std::uint64_t Tree::Count() const {
  const TreePage root = root_page();
  return root.CountBefore(root.count());
}

// --- Finding.

Row& Tree::ChildRow(const TreePage& page, std::size_t child) {
  return rows_.Find(
      RowKeyBuffer().OfPage(database_, ReadHead(root_.bytes).tree, page.PageNumber(child)));
}

void Tree::EnterChild(Place& place) {
  const std::size_t depth = place.path_.size();
  const TreePage parent = place.page(depth - 1);
  rows_.EvictPages();
  place.path_.push_back({.row = PinnedRow(ChildRow(parent, place.path_.back().index))});
  const TreePage page = place.page(depth);
  if (page.height() + 1 != parent.height() || page.order() != parent.order()) {
    ThrowCorruption("a page of a collection is not of its parent's kind");
  }
}

// The end of a walk is not known, so it reads ahead in proportion to its length so far.
void Tree::WalkIntoChild(Place& place, Direction direction) {
  constexpr std::size_t kLeavesAheadPerLeaf = 8;
  const TreePage parent = place.last_page();
  if (parent.height() > 1) return EnterChild(place);
  const std::size_t child = place.path_.back().index;
  const bool ascends = direction == Direction::kAscending;
  const auto key_at = [&](const DiskWait& wait, std::size_t i) {
    return SiblingPageKey(wait.row_key, parent.PageNumber(ascends ? child + i : child - i));
  };
  RowReadAhead ahead(std::min(ascends ? parent.count() - child : child + 1,
                              kLeavesAheadPerLeaf * place.leaves_walked_++),
                     std::cref(key_at));
  EnterChild(place);
}

// Down to a leaf from the last page of the path, where `choose(page)` says.
template <typename Choose>
void Tree::Descend(Place& place, const Choose& choose) {
  while (true) {
    const TreePage page = place.last_page();
    place.path_.back().index = choose(page);
    place.found_ = place.path_.back().index < page.count();
    if (page.height() == 0) return rows_.budget().StepOver(page.bytes().size());
    EnterChild(place);
  }
}

Place Tree::Near(const TreeKey& key) {
  Place place(root_);
  Descend(place, [&](const TreePage& page) {
    return page.height() > 0 ? page.ChildFor(key) : page.IndexOf(key);
  });
  return place;
}

Place Tree::Find(std::string_view key) {
  Place place = Near(TreeKey::Of(order(), key));
  place.found_ = place.found_ && place.key() == key;
  return place;
}

Place Tree::Seek(std::string_view key) {
  Place place = Near(TreeKey::Of(order(), key));
  if (!place.found_) Next(place);
  return place;
}

Place Tree::SeekHash(std::uint32_t hash) {
  Place place = Near({.hint = hash, .bytes = {}});
  if (!place.found_) Next(place);
  return place;
}

Place Tree::At(std::uint64_t n) {
  Place place(root_);
  Descend(place, [&](const TreePage& page) { return page.IndexOf(n); });
  return place;
}

std::uint64_t Tree::Rank(const Place& place) const {
  std::uint64_t rank = 0;
  for (std::size_t depth = 0; depth < place.path_.size(); ++depth) {
    rank += place.page(depth).CountBefore(place.path_[depth].index);
  }
  return rank;
}

// Pre: `place` is at the last element of its leaf, or behind it.
void Tree::NextLeaf(Place& place) {
  std::size_t depth = place.path_.size() - 1;
  const auto is_at_end = [&] { return place.path_[depth].index + 1 >= place.page(depth).count(); };
  while (depth > 0 && is_at_end()) --depth;
  if (is_at_end()) {
    place.path_.back().index = place.last_page().count();
    place.found_ = false;
    return;
  }
  place.Ascend(depth);
  ++place.path_.back().index;
  WalkIntoChild(place, Direction::kAscending);
  Descend(place, [](const TreePage&) { return std::size_t{0}; });
}

bool Tree::HaveValueBytes(Place place, std::uint64_t count, std::uint64_t bytes) {
  for (std::uint64_t sum = 0; place.found(); Next(place)) {
    const TreePage leaf = place.last_page();
    const std::size_t first = place.path_.back().index;
    if (first + count <= leaf.count()) {
      // The values lie in order, so their extent in the leaf bounds their sum.
      const auto extent = leaf.ValueOf(first + count - 1).end() - leaf.ValueOf(first).begin();
      if (sum + static_cast<std::uint64_t>(extent) < bytes) return false;
    }
    for (std::size_t i = first; i < leaf.count(); ++i) {
      sum += leaf.ValueOf(i).size();
      if (sum >= bytes || --count == 0) return sum >= bytes;
    }
    place.path_.back().index = leaf.count() - 1;
  }
  return false;
}

void Tree::Previous(Place& place) {
  rows_.budget().Step();
  std::size_t depth = place.path_.size() - 1;
  while (depth > 0 && place.path_[depth].index == 0) --depth;
  place.found_ = place.path_[depth].index > 0;
  if (!place.found_) return;
  place.Ascend(depth);
  --place.path_.back().index;
  if (place.page(depth).height() == 0) return;
  WalkIntoChild(place, Direction::kDescending);
  Descend(place, [](const TreePage& page) { return page.count() - 1; });
}

// --- Changing.

TreePageEditor Tree::EditorOf(const Place& place, std::size_t depth) {
  std::string& bytes = rows_.Edit(*place.path_[depth].row);
  return {bytes, depth == 0 ? HeadSize(bytes) : 0};
}

void Tree::AddToCounts(const Place& place, std::uint64_t change) {
  for (std::size_t depth = 0; depth + 1 < place.path_.size(); ++depth) {
    const auto& [row, child] = place.path_[depth];
    const TreePage page = place.page(depth);
    const std::uint64_t count = page.CountBelow(child) + change;
    const std::size_t page_begin = row->bytes.size() - page.bytes().size();
    rows_.Overwrite(*row, page_begin + page.OffsetOfCount(child),
                    {reinterpret_cast<const char*>(&count), sizeof count});
  }
}

bool Tree::Set(Place found, std::string_view key, std::string_view value) {
  const bool is_new = !found.found();
  if (is_new) {
    Add(found, TreeKey::Of(order(), key), value);
  } else {
    Assign(std::move(found), value);
  }
  return is_new;
}

void Tree::Insert(std::uint64_t n, std::string_view value) {
  Place place = At(n);
  Add(place, {}, value);
}

void Tree::Assign(Place place, std::string_view value) {
  EditorOf(place, place.path_.size() - 1).Assign(place.path_.back().index, value);
  Split(place, Division::kHalves);
}

void Tree::Add(Place& place, const TreeKey& key, std::string_view value) {
  const std::size_t leaf = place.path_.size() - 1;
  EditorOf(place, leaf).Insert(place.path_.back().index, key, value);
  AddToCounts(place, 1);
  if (!IsTooLarge(place.page(leaf), leaf == 0)) return;
  bool is_first = true;
  bool is_last = true;
  for (std::size_t depth = 0; depth <= leaf; ++depth) {
    is_first = is_first && place.path_[depth].index == 0;
    is_last = is_last && place.path_[depth].index + 1 == place.page(depth).count();
  }
  Split(place, is_first  ? Division::kAfterFirst
               : is_last ? Division::kBeforeLast
                         : Division::kHalves);
}

bool Tree::Erase(std::string_view key) {
  Place place = Find(key);
  if (!place.found()) return false;
  Erase(std::move(place));
  return true;
}

void Tree::EraseRange(std::uint64_t begin, std::uint64_t end) {
  if (rows_.AtLevel(kFeatureLevelBounded) && RebuildWithout(begin, end)) return;
  while (begin < end) {
    Place place = At(begin);
    if (!place.found()) ThrowCorruption("a collection has fewer elements than it counts");
    const std::size_t rest = place.last_page().count() - place.path_.back().index;
    const std::uint64_t count = std::min<std::uint64_t>(end - begin, rest);
    Erase(std::move(place), count);
    end -= count;
  }
}

// If little is left of many elements, puts that into a new tree and drops the old one without
// reading it. These bounds decide the layout of pages, so they are part of the format.
bool Tree::RebuildWithout(std::uint64_t begin, std::uint64_t end) {
  constexpr std::uint64_t kErasedMin = 4096;
  constexpr std::size_t kKeptBytesMax = 4 << 20;
  const std::uint64_t erased = end - begin;
  if (erased < kErasedMin || Count() - erased > erased / 4 || is_one_page()) return false;
  std::vector<std::pair<std::string, std::string>> kept;
  std::size_t kept_bytes = 0;
  for (auto [n, last] : {std::pair(std::uint64_t{0}, begin), std::pair(end, Count())}) {
    for (Place place = At(n); n < last; ++n, Next(place)) {
      kept_bytes += kElementOverheadBytes + place.key().size() + place.value().size();
      if (kept_bytes > kKeptBytesMax) return false;
      kept.emplace_back(place.key(), place.value());
    }
  }

  const Order kept_order = order();
  ValueHead head = ReadHead(root_.bytes);
  rows_.EraseTree(database_, std::exchange(head.tree, 0), std::exchange(head.last_page, 0));
  std::string& bytes = rows_.Edit(root_);
  WriteHead(bytes, head);
  bytes.resize(HeadSize(bytes));
  AddRoot(rows_, root_, kept_order);
  for (const auto& [key, value] : kept) {
    Place place = At(Count());
    Add(place, TreeKey::Of(kept_order, key), value);
  }
  return true;
}

// An element and those behind it in its page, `count` in all.
void Tree::Erase(Place place, std::size_t count) {
  EditorOf(place, place.path_.size() - 1).Erase(place.path_.back().index, count);
  AddToCounts(place, std::uint64_t{0} - count);
  Join(place);
}

void Tree::Reorder(Order order) {
  const std::string old(root_page().bytes());
  std::string& bytes = rows_.Edit(root_);
  bytes.resize(HeadSize(bytes));
  AddRoot(rows_, root_, order);
  const TreePage page(old);
  for (std::size_t i = 0; i < page.count(); ++i) Set(page.KeyOf(i).bytes, page.ValueOf(i));
}

// --- Pages that are too large or too small.

// Returns the number of a new page with these bytes.
std::uint64_t Tree::NewPage(std::string bytes) {
  ValueHead head = ReadHead(root_.bytes);
  if (head.tree == 0) head.tree = rows_.NewTree();
  ++head.last_page;
  WriteHead(rows_.Edit(root_), head);
  rows_.Edit(rows_.Find(PageRowKey(database_, head.tree, head.last_page))) = std::move(bytes);
  return head.last_page;
}

// Divides the leaf of `place` if it is too large, and then what becomes too large above it. At
// either end of the collection only the new element goes to a page of its own, so that what is
// filled in order gets full pages.
void Tree::Split(Place& place, Division division) {
  for (std::size_t depth = place.path_.size() - 1; IsTooLarge(place.page(depth), depth == 0);
       --depth) {
    if (depth == 0) {
      RaiseRoot(place);
      depth = 1;
    }
    const TreePage page = place.page(depth);
    const std::size_t middle = division == Division::kAfterFirst   ? 1
                               : division == Division::kBeforeLast ? page.count() - 1
                                                                   : MiddleOf(page);
    const TreeKey bound = BoundOf(page, middle);
    const std::string bound_bytes(bound.bytes);
    std::string left = page.Part(0, middle);
    std::string right = page.Part(middle, page.count());
    const std::uint64_t moved = page.CountBefore(page.count()) - page.CountBefore(middle);

    rows_.Edit(*place.path_[depth].row) = std::move(left);
    const std::uint64_t number = NewPage(std::move(right));
    const std::size_t child = place.path_[depth - 1].index;
    TreePageEditor parent = EditorOf(place, depth - 1);
    parent.AddBelow(child, std::uint64_t{0} - moved);
    parent.InsertChild(child + 1, {.hint = bound.hint, .bytes = bound_bytes}, number, moved);
  }
}

// Gives the root's elements a page of their own, and makes the root its parent.
void Tree::RaiseRoot(Place& place) {
  const TreePage old = place.page(0);
  const std::string parent = TreePage::Empty(old.height() + 1, old.order());
  const std::uint64_t count = old.CountBefore(old.count());
  const std::uint64_t number = NewPage(std::string(old.bytes()));

  std::string& bytes = rows_.Edit(root_);
  bytes.resize(HeadSize(bytes));
  bytes += parent;
  EditorOf(place, 0).InsertChild(0, {}, number, count);
  const std::size_t index = std::exchange(place.path_[0].index, 0);
  place.path_.insert(place.path_.begin() + 1,
                     {.row = PinnedRow(ChildRow(place.page(0), 0)), .index = index});
}

// Removes the leaf of `place` if it is empty, joins it with a neighbour if it is small, and goes on
// with what becomes empty or small above it.
void Tree::Join(Place& place) {
  for (std::size_t depth = place.path_.size() - 1; depth > 0; --depth) {
    if (place.page(depth).count() > 0 && !JoinWithNeighbour(place, depth)) return;
    const std::size_t child = place.path_[depth - 1].index;
    rows_.Edit(ChildRow(place.page(depth - 1), child)).clear();
    EditorOf(place, depth - 1).Erase(child);
  }
  LowerRoot();
}

// If a page is less than a quarter full and it and a neighbour fit into one, moves the elements of
// the right one to the left one, and lets `place` lead to the right one.
bool Tree::JoinWithNeighbour(Place& place, std::size_t depth) {
  const TreePage parent = place.page(depth - 1);
  const TreePage page = place.page(depth);
  std::size_t& child = place.path_[depth - 1].index;
  if (page.bytes().size() >= BytesMax(page) / 4 || parent.count() == 1) return false;
  const std::size_t right = child + 1 < parent.count() ? child + 1 : child;
  Row& left_row = ChildRow(parent, right - 1);
  const TreePage left_page(left_row.bytes);
  const TreePage right_page(ChildRow(parent, right).bytes);
  if (left_page.bytes().size() + right_page.bytes().size() > BytesMax(page)) return false;

  std::string joined = left_page.JoinedWith(right_page, parent.KeyOf(right));
  const std::uint64_t moved = parent.CountBelow(right);
  rows_.Edit(left_row) = std::move(joined);
  EditorOf(place, depth - 1).AddBelow(right - 1, moved);
  child = right;
  return true;
}

// A root with one child becomes that child.
void Tree::LowerRoot() {
  while (root_page().height() > 0 && root_page().count() == 1) {
    const std::string page = std::exchange(rows_.Edit(ChildRow(root_page(), 0)), {});
    std::string& bytes = rows_.Edit(root_);
    bytes.resize(HeadSize(bytes));
    bytes += page;
  }
  ValueHead head = ReadHead(root_.bytes);
  if (root_page().height() > 0 || head.tree == 0) return;
  // It has no pages of its own any more.
  rows_.ForgetTree(database_, head.tree);
  head.tree = 0;
  head.last_page = 0;
  WriteHead(rows_.Edit(root_), head);
}

std::uint64_t ScanTree(Tree& tree, std::uint64_t cursor, std::uint64_t count,
                       const std::function<void(const Place&)>& visit) {
  if (cursor > std::numeric_limits<std::uint32_t>::max()) return 0;
  std::uint32_t last_hash = 0;
  Place place = tree.SeekHash(static_cast<std::uint32_t>(cursor));
  for (std::uint64_t visited = 0; place.found(); ++visited, tree.Next(place)) {
    const std::uint32_t hash = Tree::HashOf(place.key());
    if (visited >= count && hash != last_hash) return hash;
    last_hash = hash;
    visit(place);
  }
  return 0;
}

}  // namespace seshat
