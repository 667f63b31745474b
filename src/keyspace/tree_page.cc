#include "seshat/keyspace/tree_page.h"

#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstring>

#include "seshat/keyspace/command_stops.h"

namespace seshat {
namespace {

static_assert(std::endian::native == std::endian::little);

constexpr std::size_t kChildBytes = 16;  // the value of a child

template <typename T>
void WriteNumber(char* to, T number) {
  std::memcpy(to, &number, sizeof number);
}

template <typename T>
void AppendNumber(std::string& to, T number) {
  to.append(reinterpret_cast<const char*>(&number), sizeof number);
}

}  // namespace

TreeKey TreeKey::Of(Order order, std::string_view bytes) {
  TreeKey key{.bytes = bytes};
  if (order == Order::kBytes) {
    std::memcpy(&key.hint, bytes.data(), std::min(bytes.size(), sizeof key.hint));
    key.hint = __builtin_bswap32(key.hint);
  } else if (order != Order::kPosition) {
    key.hint = static_cast<std::uint32_t>(XXH3_64bits(bytes.data(), bytes.size()));
  }
  return key;
}

void TreePage::ThrowDamaged() {
  ThrowCorruption("a page of a collection does not decode");
}

std::string TreePage::Empty(std::size_t height, Order order) {
  return {static_cast<char>(height), static_cast<char>(order), 0, 0};
}

std::uint32_t TreePage::Hint(std::size_t i) const {
  return slot_size() == 4 ? 0 : ReadNumber<std::uint32_t>(bytes_.data() + SlotAt(i) + 4);
}

TreeKey TreePage::KeyOf(std::size_t i) const {
  const std::string_view bytes = At(i).key;  // first, for it checks `i`
  return {.hint = Hint(i), .bytes = bytes};
}

std::uint64_t TreePage::PageNumber(std::size_t i) const {
  const std::string_view value = ValueOf(i);
  if (value.size() != kChildBytes) ThrowDamaged();
  return ReadNumber<std::uint64_t>(value.data());
}

// Sums of it are what a rank costs, so it does not look at the key.
std::uint64_t TreePage::CountBelow(std::size_t i) const {
  const std::size_t end = End(i);
  if (end < kHeaderBytes + kChildBytes) ThrowDamaged();
  return ReadNumber<std::uint64_t>(bytes_.data() + end - 8);
}

std::uint64_t TreePage::CountBefore(std::size_t i) const {
  if (height() == 0) return i;
  std::uint64_t before = 0;
  for (std::size_t child = 0; child < i; ++child) before += CountBelow(child);
  return before;
}

std::size_t TreePage::IndexOf(std::uint64_t& n) const {
  if (height() == 0) return std::min<std::uint64_t>(n, count_);
  for (std::size_t i = 0; i + 1 < count_; ++i) {
    const std::uint64_t below = CountBelow(i);
    if (n < below) return i;
    n -= below;
  }
  return count_ - 1;
}

std::size_t TreePage::IndexOf(const TreeKey& key) const {
  if (order() != Order::kInsertion) return LowerBound(key, 0);
  std::size_t i = 0;
  while (i < count_ && (Hint(i) != key.hint || At(i).key != key.bytes)) ++i;
  return i;
}

// The first that is not less, from `first` on.
std::size_t TreePage::LowerBound(const TreeKey& key, std::size_t first) const {
  std::size_t end = count_;
  while (first < end) {
    const std::size_t middle = (first + end) / 2;
    const std::uint32_t hint = Hint(middle);
    if (hint < key.hint || (hint == key.hint && At(middle).key < key.bytes)) {
      first = middle + 1;
    } else {
      end = middle;
    }
  }
  return first;
}

// The last whose bound is not greater. The first child's bound counts as less than all keys,
// whatever it says: it may be that of a child that is gone, with lesser keys added since.
std::size_t TreePage::ChildFor(const TreeKey& key) const {
  const std::size_t next = LowerBound(key, 1);
  return next < count_ && KeyOf(next) == key ? next : next - 1;
}

std::string TreePage::Part(std::size_t first, std::size_t last) const {
  const std::size_t begin = Begin(first);
  const std::size_t end = Begin(last);
  std::string part(bytes_.substr(0, 2));
  AppendNumber(part, static_cast<std::uint16_t>(last - first));
  part.append(bytes_.substr(begin, end - begin));
  for (std::size_t i = first; i < last; ++i) {
    AppendNumber(part, static_cast<std::uint32_t>(End(i) - begin + kHeaderBytes));
    part.append(bytes_.substr(SlotAt(i) + 4, slot_size() - 4));
  }
  return part;
}

std::string TreePage::JoinedWith(const TreePage& next, const TreeKey& next_bound) const {
  std::string joined(bytes_);
  TreePageEditor editor(joined, 0);
  for (std::size_t i = 0; i < next.count(); ++i) {
    // What the first child has may not be its true bound.
    const bool is_bound = i == 0 && height() > 0;
    editor.Insert(count_ + i, is_bound ? next_bound : next.KeyOf(i), next.ValueOf(i));
  }
  return joined;
}

std::size_t TreePageEditor::KeyBytes(Order order, std::size_t size) {
  if (order == Order::kPosition) return 0;
  return size < TreePage::kLongKey ? 1 + size : 5 + size;
}

void TreePageEditor::WriteKey(char* to, std::string_view key) {
  *to++ = static_cast<char>(std::min(key.size(), TreePage::kLongKey));
  if (key.size() >= TreePage::kLongKey) {
    WriteNumber(to, static_cast<std::uint32_t>(key.size()));
    to += sizeof(std::uint32_t);
  }
  key.copy(to, key.size());
}

void TreePageEditor::Insert(std::size_t i, const TreeKey& key, std::string_view value) {
  const TreePage old = page();
  const std::size_t count = old.count();
  const std::size_t begin = old.Begin(i);
  const std::size_t slot_at = old.SlotAt(i);
  const std::size_t slot_size = old.slot_size();
  const std::size_t key_bytes = KeyBytes(old.order(), key.bytes.size());
  const std::size_t size = key_bytes + value.size();

  const std::size_t later_slot_bytes = old.bytes().size() - slot_at;
  row_.resize(row_.size() + size + slot_size);
  char* const later_slots = row_.data() + page_begin_ + slot_at;
  std::memmove(later_slots + size + slot_size, later_slots, later_slot_bytes);
  char* const element = row_.data() + page_begin_ + begin;
  std::memmove(element + size, element, slot_at - begin);
  if (key_bytes != 0) WriteKey(element, key.bytes);
  value.copy(element + key_bytes, value.size());
  char* const slot = row_.data() + page_begin_ + slot_at + size;
  WriteNumber(slot, static_cast<std::uint32_t>(begin));
  if (slot_size > 4) WriteNumber(slot + 4, key.hint);
  MoveEnds(page_begin_ + slot_at + size, slot_size, static_cast<std::uint32_t>(size));
  SetCount(count + 1);
}

void TreePageEditor::InsertChild(std::size_t i, const TreeKey& bound, std::uint64_t page,
                                 std::uint64_t below) {
  std::string value;
  AppendNumber(value, page);
  AppendNumber(value, below);
  Insert(i, bound, value);
}

void TreePageEditor::Assign(std::size_t i, std::string_view value) {
  const TreePage old = page();
  const std::size_t slot_at = old.SlotAt(i);
  const std::size_t slot_size = old.slot_size();
  const std::size_t old_size = old.ValueOf(i).size();
  row_.replace(page_begin_ + old.Begin(i + 1) - old_size, old_size, value);
  const std::size_t grows = value.size() - old_size;  // modulo 2^64 where it shrinks
  if (grows == 0) return;
  MoveEnds(page_begin_ + slot_at + grows, slot_size, static_cast<std::uint32_t>(grows));
}

void TreePageEditor::Erase(std::size_t first, std::size_t count) {
  const TreePage old = page();
  const std::size_t begin = old.Begin(first);
  const std::size_t end = old.Begin(first + count);
  if (begin > end) TreePage::ThrowDamaged();
  const std::size_t size = end - begin;
  const std::size_t left = old.count() - count;
  const std::size_t slot_at = old.SlotAt(first);
  const std::size_t slot_size = old.slot_size();
  row_.erase(page_begin_ + slot_at, count * slot_size);
  row_.erase(page_begin_ + begin, size);
  MoveEnds(page_begin_ + slot_at - size, slot_size, -static_cast<std::uint32_t>(size));
  SetCount(left);
}

void TreePageEditor::AddBelow(std::size_t i, std::uint64_t change) {
  const TreePage old = page();
  const std::uint64_t below = old.CountBelow(i) + change;
  WriteNumber(row_.data() + page_begin_ + old.OffsetOfCount(i), below);
}

void TreePageEditor::SetCount(std::size_t count) {
  WriteNumber(row_.data() + page_begin_ + 2, static_cast<std::uint16_t>(count));
}

void TreePageEditor::MoveEnds(std::size_t first_slot, std::size_t slot_size, std::uint32_t change) {
  char* const end = row_.data() + row_.size();
  for (char* slot = row_.data() + first_slot; slot < end; slot += slot_size) {
    WriteNumber(slot, TreePage::ReadNumber<std::uint32_t>(slot) + change);
  }
}

}  // namespace seshat
