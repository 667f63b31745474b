// StringValue: the bytes of a string, wherever they lie.
//
// A short string lies in its key's row, behind the head: one look-up gives all that a cache usually
// holds. Behind the head of a longer one there is only its size (8 bytes, little-endian); its bytes
// lie in pages, from number 1 on, each a row. So a change of a few bytes in a large value writes a
// page or two. A page ends with the last byte that was written; the rest, and pages that do not
// exist, are zeros.
// It knows nothing of what the bytes mean (string_commands.cc, bitmap_commands.cc).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "seshat/keyspace/transaction.h"

namespace seshat {

inline constexpr std::size_t kStringPageBytes = std::size_t{16} << 10;
// Redis's proto-max-bulk-len.
inline constexpr std::uint64_t kStringBytesMax = std::uint64_t{512} << 20;

// Stores `text` in the place of whatever the key had. An expiry that has passed removes the key.
void SetString(Transaction& txn, std::string_view key, std::string_view text,
               UnixMillis expires_at = {});

// The same for `size` bytes that `read` supplies a page at a time. `read` still sees the old value
// of `key`. Pre: 0 < size <= kStringBytesMax.
void SetString(Transaction& txn, std::string_view key, std::uint64_t size,
               const std::function<std::string(std::uint64_t offset, std::size_t count)>& read);

// What two indexes mean that count from 0, or from the end if they are negative: `begin` up to, but
// without, `end`. Clients give them for bytes and bits.
struct IndexRange {
  std::uint64_t begin = 0;
  std::uint64_t end = 0;

  bool empty() const { return begin >= end; }
};
IndexRange ToIndexRange(std::int64_t first, std::int64_t last, std::uint64_t size);

// Threads: as its Transaction. Lifetime: until somebody else changes the key.
class StringValue {
 public:
  // Throws WRONGTYPE when the key has another type.
  StringValue(Transaction& txn, std::string_view key)
      : StringValue(txn, key, txn.Find(key, ValueType::kString)) {}
  // The same for a row that was found already; null: there is none. Pre: it is a string's, or JSON.
  StringValue(Transaction& txn, std::string_view key, Row* row);

  bool exists() const { return row_ != nullptr; }
  bool has_pages() const { return tree_ != 0; }
  std::uint64_t size() const { return size_; }
  UnixMillis expires_at() const {  // 0: never
    return exists() ? ReadHead(row_->bytes).expires_at : UnixMillis();
  }

  // For replies: what is read counts there. Pre: offset + count <= size().
  std::string Read(std::uint64_t offset, std::uint64_t count);
  std::string ReadAll() { return Read(0, size_); }
  std::string ReadUncounted(std::uint64_t offset, std::uint64_t count);
  // For going through the bytes: those from `offset` on that lie together. Pre: offset < size().
  // Lifetime: until the value is changed, or a page of any value is read.
  std::string_view PieceAt(std::uint64_t offset);

  // Both make the key if there is none, fill gaps with zeros and keep the expiry.
  // Pre: the new size is not much above kStringBytesMax; `text` does not lie in a row.
  void Write(std::uint64_t offset, std::string_view text);
  void GrowTo(std::uint64_t size);  // no effect on a value that is as long already
  // Replaces all bytes, and writes only the pages that differ. Pre: as above; `text` is not empty.
  void Assign(std::string_view text);

 private:
  Row& PageOf(std::uint64_t offset);
  void Resize(std::uint64_t size);
  void MoveToPages();
  void WritePages(std::uint64_t offset, std::string_view text);

  Transaction& txn_;
  const std::string_view key_;
  Row* row_;
  std::uint64_t size_ = 0;
  std::uint64_t tree_ = 0;
};

// The whole string, or null when there is none.
Reply ToReply(StringValue text);

}  // namespace seshat
