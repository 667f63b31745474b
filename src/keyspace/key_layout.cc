#include "seshat/keyspace/key_layout.h"

#include <fmt/format.h>
#include <xxhash.h>

#include "seshat/base/big_endian.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/check.h"

namespace seshat {
namespace {

constexpr std::size_t kPrefixBytes = 2;  // kind and database
constexpr std::size_t kRootPrefixBytes = kPrefixBytes + 6;
constexpr std::uint64_t kTreeNumberMask = (std::uint64_t{1} << kTreeNumberBits) - 1;

int PlaceOfPages(int place_of_root, std::uint64_t tree) {
  return IsMovedTree(tree) ? static_cast<int>(tree >> kTreeNumberBits) - 1 : place_of_root;
}

std::uint32_t HashOf(std::string_view user_key) {
  return static_cast<std::uint32_t>(XXH3_64bits(user_key.data(), user_key.size()));
}

void WriteRootKey(char* to, RowKind kind, int database, std::string_view user_key) {
  const std::uint64_t prefix = std::uint64_t{static_cast<std::uint8_t>(kind)} << 56 |
                               std::uint64_t{static_cast<std::uint8_t>(database)} << 48 |
                               std::uint64_t{SlotOf(user_key).value()} << 32 | HashOf(user_key);
  WriteBigEndian64(prefix, to);
  user_key.copy(to + kRootPrefixBytes, user_key.size());
}

std::unexpected<Error> BadRow(std::string_view row_key, std::string_view what) {
  return MakeError(ErrorCode::kCorruption, fmt::format("row {} {}", PrintableKey(row_key), what));
}

}  // namespace

std::string RowPrefix(RowKind kind, int database) {
  return {static_cast<char>(kind), static_cast<char>(database)};
}

std::string InDatabase(std::string_view row_key, int database) {
  std::string other(row_key);
  other[1] = static_cast<char>(database);
  return other;
}

bool IsRootKey(std::string_view row_key) {
  return !row_key.empty() && KindOf(row_key) <= RowKind::kMembers && ParseRowKey(row_key) &&
         DatabaseOf(row_key) < kDatabaseCount;
}

std::optional<Slot> SlotOfPrefix(std::string_view prefix) {
  const std::size_t open = prefix.find('{');
  const std::size_t close = open == std::string_view::npos ? open : prefix.find('}', open);
  if (close == std::string_view::npos || close == open + 1) return std::nullopt;
  return SlotOf(prefix);
}

RowRange RowsOfSlots(RowKind kind, int database, SlotRange slots) {
  RowRange rows{RowPrefix(kind, database), RowPrefix(kind, database)};
  AppendBigEndian16(rows.first, slots.first.value());
  AppendBigEndian16(rows.end, static_cast<std::uint16_t>(slots.last.value() + 1));
  return rows;
}

std::string PrefixEnd(std::string_view prefix) {
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  SESHAT_CHECK(!end.empty());
  ++end.back();
  return end;
}

std::string ValueRowKey(RowKind kind, int database, std::string_view user_key) {
  std::string row_key;
  AssignValueRowKey(row_key, kind, database, user_key);
  return row_key;
}

void AssignValueRowKey(std::string& row_key, RowKind kind, int database,
                       std::string_view user_key) {
  row_key.resize(kRootPrefixBytes + user_key.size());
  WriteRootKey(row_key.data(), kind, database, user_key);
}

std::string_view RowKeyBuffer::OfRoot(RowKind kind, int database, std::string_view user_key) {
  const std::size_t size = kRootPrefixBytes + user_key.size();
  if (size > short_key_.size()) return long_key_ = ValueRowKey(kind, database, user_key);
  WriteRootKey(short_key_.data(), kind, database, user_key);
  return {short_key_.data(), size};
}

std::string_view RowKeyBuffer::OfPage(int database, std::uint64_t tree, std::uint64_t page) {
  short_key_[0] = static_cast<char>(RowKind::kPage);
  short_key_[1] = static_cast<char>(PlaceOfPages(database, tree));
  WriteBigEndian64(tree & kTreeNumberMask, &short_key_[kPrefixBytes]);
  WriteBigEndian64(page, &short_key_[kPrefixBytes + 8]);
  return {short_key_.data(), kPrefixBytes + 16};
}

std::uint64_t TreeAfterMove(int from, std::uint64_t tree, int to) {
  const int place = PlaceOfPages(from, tree);
  const auto mark = static_cast<std::uint64_t>(place == to ? 0 : place + 1);
  return mark << kTreeNumberBits | (tree & kTreeNumberMask);
}

std::string SiblingPageKey(std::string_view page_key, std::uint64_t page) {
  std::string row_key(page_key.substr(0, page_key.size() - sizeof page));
  AppendBigEndian64(row_key, page);
  return row_key;
}

std::string TreePrefix(int database, std::uint64_t tree) {
  std::string prefix = RowPrefix(RowKind::kPage, PlaceOfPages(database, tree));
  AppendBigEndian64(prefix, tree & kTreeNumberMask);
  return prefix;
}

std::string PageRowKey(int database, std::uint64_t tree, std::uint64_t page) {
  return std::string(RowKeyBuffer().OfPage(database, tree, page));
}

std::string ExpiryRowKey(int database, UnixMillis expires_at, std::string_view user_key) {
  SESHAT_CHECK(expires_at.value >= 0);
  std::string row_key = RowPrefix(RowKind::kExpiry, database);
  AppendBigEndian64(row_key, static_cast<std::uint64_t>(expires_at.value));
  AppendBigEndian16(row_key, SlotOf(user_key).value());
  row_key.append(user_key);
  return row_key;
}

Result<RowKeyParts> ParseRowKey(std::string_view row_key) {
  if (row_key.size() < kPrefixBytes || row_key[0] < 1 || row_key[0] > 4 ||
      DatabaseOf(row_key) >= kPlaceCount) {
    return BadRow(row_key, "is of no kind that this version knows");
  }
  RowKeyParts parts{.kind = static_cast<RowKind>(row_key[0]), .database = DatabaseOf(row_key)};
  std::string_view rest = row_key.substr(kPrefixBytes);
  if (parts.kind == RowKind::kPage) {
    if (rest.size() != 16) return BadRow(row_key, "is not as long as the key of a page");
    parts.tree = ReadBigEndian64(rest);
    parts.page = ReadBigEndian64(rest.substr(8));
    if (IsMovedTree(parts.tree)) return BadRow(row_key, "has a tree number that is too high");
    return parts;
  }
  const bool is_expiry = parts.kind == RowKind::kExpiry;
  if (rest.size() < (is_expiry ? 10U : 6U)) return BadRow(row_key, "is too short");
  if (is_expiry) {
    parts.expires_at.value = static_cast<std::int64_t>(ReadBigEndian64(rest));
    if (parts.expires_at.value < 0) return BadRow(row_key, "has an expiry past the end of time");
    rest.remove_prefix(8);
  }
  parts.user_key = rest.substr(is_expiry ? 2 : 6);
  if (ReadBigEndian16(rest) != SlotOf(parts.user_key).value()) {
    return BadRow(row_key, "is under another slot than its key's");
  }
  if (!is_expiry && ReadBigEndian32(rest.substr(2)) != HashOf(parts.user_key)) {
    return BadRow(row_key, "is under another hash than its key's");
  }
  return parts;
}

std::string PrintableKey(std::string_view key) {
  return AsciiExcerpt(key, 64);
}

}  // namespace seshat
