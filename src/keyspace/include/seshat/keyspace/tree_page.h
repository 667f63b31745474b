// TreePage: one page of a tree (tree.h), as bytes in a row.
//
//   height (1 byte; 0: a leaf) | order (1) | number of elements (2)
//   | elements, each: size of the key (1; 255: 4 more bytes have it), key, value
//   | for each element: where it ends in the page (4), hint of its key (4)
//
// Numbers are little-endian. The elements of an inner page are its children: the key is a lower
// bound of what is below, the value has the page's number (8) and the number of elements below (8).
// The pages of a list have neither keys nor hints. It knows one page, never its neighbours.
// Source: docs/formats.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace seshat {

// The numbers are on disk.
enum class Order : std::uint8_t {
  kPosition = 0,   // a list: elements have no keys
  kInsertion = 1,  // of small collections: one page, keys in the order in which they came
  kBytes = 2,      // of the key
  kHashed = 3,     // of a hash of the key, and then of the key; found fastest
};

// A key with a hint: a number that never contradicts the order. The hints of a page lie side by
// side, so a search reads hardly any other key than the one it finds.
// Lifetime: that of the bytes.
struct TreeKey {
  static TreeKey Of(Order order, std::string_view bytes);

  bool operator==(const TreeKey&) const = default;
  bool operator<(const TreeKey& other) const {
    return hint != other.hint ? hint < other.hint : bytes < other.bytes;
  }

  std::uint32_t hint = 0;
  std::string_view bytes = {};
};

// Reads a page. Damaged bytes throw StoreFailure; nothing outside of them is read.
// Threads: immutable. Lifetime: that of the bytes.
class TreePage {
 public:
  struct Element {
    std::string_view key;
    std::string_view value;
  };

  explicit TreePage(std::string_view bytes)
      : bytes_(bytes),
        count_(bytes.size() < kHeaderBytes ? 0 : ReadNumber<std::uint16_t>(bytes.data() + 2)) {
    if (bytes.size() < kHeaderBytes || order() > Order::kHashed) ThrowDamaged();
    if (bytes.size() < kHeaderBytes + slot_size() * count_) ThrowDamaged();
  }

  static std::string Empty(std::size_t height, Order order);

  std::string_view bytes() const { return bytes_; }
  std::size_t height() const { return static_cast<unsigned char>(bytes_[0]); }
  Order order() const { return static_cast<Order>(bytes_[1]); }
  std::size_t count() const { return count_; }

  // Of an element or a child. Pre: i < count(); i <= count() for Begin.
  std::size_t Begin(std::size_t i) const { return i == 0 ? kHeaderBytes : End(i - 1); }
  Element At(std::size_t i) const;
  TreeKey KeyOf(std::size_t i) const;
  std::string_view ValueOf(std::size_t i) const { return At(i).value; }
  // Of a child.
  std::uint64_t PageNumber(std::size_t i) const;
  std::uint64_t CountBelow(std::size_t i) const;
  // Where that count is in the page.
  std::size_t OffsetOfCount(std::size_t i) const { return End(i) - 8; }

  // How many elements of the tree there are in, or below, the first `i` of this page.
  std::uint64_t CountBefore(std::size_t i) const;
  // The index of the n-th element, or of the child that has it, and takes off `n` what is before.
  // If there are not as many: count() in a leaf, else the last child.
  std::size_t IndexOf(std::uint64_t& n) const;
  // In a leaf: the index of `key`, or where it belongs.
  std::size_t IndexOf(const TreeKey& key) const;
  // In an inner page: the index of the child that has `key`, or where it belongs.
  std::size_t ChildFor(const TreeKey& key) const;

  // The elements of [first, last) as a page.
  std::string Part(std::size_t first, std::size_t last) const;
  // The elements of this page and of the next one, whose lower bound is `next_bound`.
  std::string JoinedWith(const TreePage& next, const TreeKey& next_bound) const;

 private:
  friend class TreePageEditor;

  static constexpr std::size_t kHeaderBytes = 4;
  static constexpr std::size_t kLongKey = 255;

  template <typename T>
  static T ReadNumber(const char* from) {
    T number;
    std::memcpy(&number, from, sizeof number);
    return number;
  }
  [[noreturn]] static void ThrowDamaged();

  std::size_t slot_size() const { return order() == Order::kPosition ? 4 : 8; }
  std::size_t SlotAt(std::size_t i) const { return bytes_.size() - slot_size() * (count_ - i); }
  std::size_t End(std::size_t i) const;
  std::uint32_t Hint(std::size_t i) const;
  std::size_t LowerBound(const TreeKey& key, std::size_t first) const;

  std::string_view bytes_;
  std::size_t count_;
};

// A walk through a collection calls these two for each element.

inline std::size_t TreePage::End(std::size_t i) const {
  if (i >= count_) ThrowDamaged();
  const std::size_t end = ReadNumber<std::uint32_t>(bytes_.data() + SlotAt(i));
  if (end < kHeaderBytes || end > SlotAt(0)) ThrowDamaged();
  return end;
}

inline TreePage::Element TreePage::At(std::size_t i) const {
  const std::size_t begin = Begin(i);
  const std::size_t end = End(i);
  if (begin > end) ThrowDamaged();
  const char* const element = bytes_.data() + begin;
  const std::size_t size = end - begin;
  if (order() == Order::kPosition) return {.key = {}, .value = {element, size}};
  std::size_t key_size = size == 0 ? 0 : static_cast<unsigned char>(element[0]);
  std::size_t key_at = 1;
  if (key_size == kLongKey && size >= 5) {
    key_size = ReadNumber<std::uint32_t>(element + 1);
    key_at = 5;
  }
  const std::size_t value_at = key_at + key_size;
  if (size < value_at) ThrowDamaged();
  return {.key = {element + key_at, key_size}, .value = {element + value_at, size - value_at}};
}

// Changes the page that `row` ends with, in place.
// What is passed in must not lie in `row`.
// Threads: owned by its user. Lifetime: that of `row`.
class TreePageEditor {
 public:
  TreePageEditor(std::string& row, std::size_t page_begin) : row_(row), page_begin_(page_begin) {}

  void Insert(std::size_t i, const TreeKey& key, std::string_view value);
  void InsertChild(std::size_t i, const TreeKey& bound, std::uint64_t page, std::uint64_t below);
  void Assign(std::size_t i, std::string_view value);
  void Erase(std::size_t first, std::size_t count = 1);
  // Adds to the number of elements below a child. `change` may stand for a negative number.
  void AddBelow(std::size_t i, std::uint64_t change);

 private:
  TreePage page() const { return TreePage(std::string_view(row_).substr(page_begin_)); }
  static std::size_t KeyBytes(Order order, std::size_t size);
  static void WriteKey(char* to, std::string_view key);
  void SetCount(std::size_t count);
  void MoveEnds(std::size_t first_slot, std::size_t slot_size, std::uint32_t change);

  std::string& row_;
  const std::size_t page_begin_;
};

}  // namespace seshat
