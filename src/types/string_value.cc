#include "seshat/types/string_value.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/ports/read_ahead.h"

namespace seshat {
namespace {

constexpr std::array<char, kStringPageBytes> kZeroPage{};
constexpr std::string_view kZeros(kZeroPage.data(), kZeroPage.size());

// A row takes one lookup to read. But a change of a few bytes writes all of it, and compactions
// copy it, which they rarely do with pages. Part of the format.
bool FitsInRow(Transaction& txn, std::uint64_t size) {
  return size <= (txn.rows().AtLevel(kFeatureLevelBounded) ? 32U << 10 : 64U << 10);
}

bool IsZero(std::string_view bytes) {
  return bytes == kZeros.substr(0, bytes.size());
}

std::uint64_t PageNumber(std::uint64_t offset) {
  return offset / kStringPageBytes + 1;
}

}  // namespace

void SetString(Transaction& txn, std::string_view key, std::string_view text,
               UnixMillis expires_at) {
  if (expires_at.value != 0 && expires_at <= txn.expiry_time()) {
    txn.CheckKeySize(key);
    txn.Delete(key);
    return;
  }
  Row& row = txn.Create(key, ValueType::kString, expires_at);
  if (FitsInRow(txn, text.size())) {
    txn.rows().Edit(row).append(text);
  } else {
    StringValue(txn, key, &row).Write(0, text);
  }
}

void SetString(Transaction& txn, std::string_view key, std::uint64_t size,
               const std::function<std::string(std::uint64_t offset, std::size_t count)>& read) {
  if (FitsInRow(txn, size)) return SetString(txn, key, read(0, size));
  Keyspace& rows = txn.rows();
  const std::uint64_t tree = rows.NewTree();
  for (std::uint64_t offset = 0; offset < size; offset += kStringPageBytes) {
    std::string page = read(offset, std::min<std::uint64_t>(size - offset, kStringPageBytes));
    if (IsZero(page)) continue;
    rows.Edit(rows.Find(PageRowKey(txn.place(), tree, PageNumber(offset)))) = std::move(page);
  }
  std::string& bytes = rows.Edit(txn.Create(key, ValueType::kString));
  ValueHead head = ReadHead(bytes);
  head.tree = tree;
  head.last_page = PageNumber(size - 1);
  WriteHead(bytes, head);
  bytes.append(reinterpret_cast<const char*>(&size), sizeof size);
}

IndexRange ToIndexRange(std::int64_t first, std::int64_t last, std::uint64_t size) {
  const auto from_start = [&](std::int64_t index) {
    return std::max<std::int64_t>(index < 0 ? index + static_cast<std::int64_t>(size) : index, 0);
  };
  const auto end = std::min(static_cast<std::uint64_t>(from_start(last)), size - 1) + 1;
  return {.begin = static_cast<std::uint64_t>(from_start(first)), .end = size == 0 ? 0 : end};
}

StringValue::StringValue(Transaction& txn, std::string_view key, Row* row)
    : txn_(txn), key_(key), row_(row) {
  if (row_ == nullptr) return;
  const std::size_t head_size = HeadSize(row_->bytes);
  size_ = row_->bytes.size() - head_size;
  tree_ = ReadHead(row_->bytes).tree;
  if (!has_pages()) return;
  if (size_ != sizeof size_) ThrowMalformedRow(row_->key);
  std::memcpy(&size_, row_->bytes.data() + head_size, sizeof size_);
}

Row& StringValue::PageOf(std::uint64_t offset) {
  txn_.rows().EvictPages();
  return txn_.rows().Find(PageRowKey(DatabaseOf(row_->key), tree_, PageNumber(offset)));
}

std::string_view StringValue::PieceAt(std::uint64_t offset) {
  if (!has_pages()) {
    return std::string_view(row_->bytes).substr(HeadSize(row_->bytes) + offset);
  }
  // A page ends with the last byte that was written.
  const std::string_view page = PageOf(offset).bytes;
  const std::uint64_t at = offset % kStringPageBytes;
  const std::string_view piece = at < page.size() ? page.substr(at) : kZeros.substr(at);
  return piece.substr(0, size_ - offset);
}

std::string StringValue::Read(std::uint64_t offset, std::uint64_t count) {
  txn_.CountReply(count);
  return ReadUncounted(offset, count);
}

std::string StringValue::ReadUncounted(std::uint64_t offset, std::uint64_t count) {
  if (!has_pages() && count > 0) return std::string(PieceAt(offset).substr(0, count));
  std::string text;
  text.reserve(count);
  const std::uint64_t first_page = PageNumber(offset);
  RowReadAhead ahead(count == 0 ? 0 : PageNumber(offset + count - 1) + 1 - first_page,
                     [&](const DiskWait& wait, std::size_t i) {
                       return SiblingPageKey(wait.row_key, first_page + i);
                     });
  while (text.size() < count) {
    text.append(PieceAt(offset + text.size()).substr(0, count - text.size()));
    if ((offset + text.size()) % kStringPageBytes == 0) ahead.Advance();
  }
  return text;
}

void StringValue::Write(std::uint64_t offset, std::string_view text) {
  GrowTo(offset + text.size());
  if (has_pages()) {
    WritePages(offset, text);
  } else {
    std::string& bytes = txn_.rows().Edit(*row_);
    bytes.replace(HeadSize(bytes) + offset, text.size(), text);
  }
  txn_.Touch(*row_);
}

void StringValue::GrowTo(std::uint64_t size) {
  if (row_ == nullptr) row_ = &txn_.Create(key_, ValueType::kString);
  if (size > size_) Resize(size);
}

void StringValue::Assign(std::string_view text) {
  GrowTo(0);
  const std::uint64_t end = std::max<std::uint64_t>(size_, text.size());
  Resize(text.size());
  if (!has_pages()) {
    std::string& bytes = txn_.rows().Edit(*row_);
    text.copy(bytes.data() + HeadSize(bytes), text.size());
    return;
  }
  for (std::uint64_t offset = 0; offset < end; offset += kStringPageBytes) {
    const std::string_view part = text.substr(std::min(offset, size_), kStringPageBytes);
    if (Row& page = PageOf(offset); page.bytes != part) txn_.rows().Edit(page) = part;
  }
}

void StringValue::Resize(std::uint64_t size) {
  if (!has_pages() && !FitsInRow(txn_, size)) MoveToPages();
  std::string& bytes = txn_.rows().Edit(*row_);
  if (has_pages()) {
    ValueHead head = ReadHead(bytes);
    // It never falls: EraseTree must also find the pages whose removal is not yet written.
    head.last_page = std::max(head.last_page, PageNumber(size - 1));
    WriteHead(bytes, head);
    std::memcpy(bytes.data() + HeadSize(bytes), &size, sizeof size);
  } else {
    bytes.resize(HeadSize(bytes) + size);
  }
  size_ = size;
  txn_.Touch(*row_);
}

void StringValue::MoveToPages() {
  std::string& bytes = txn_.rows().Edit(*row_);
  const std::string text = bytes.substr(HeadSize(bytes));
  ValueHead head = ReadHead(bytes);
  head.tree = tree_ = txn_.rows().NewTree();
  bytes.clear();
  WriteHead(bytes, head);
  bytes.append(sizeof size_, '\0');  // Resize puts the size here
  WritePages(0, text);
}

void StringValue::WritePages(std::uint64_t offset, std::string_view text) {
  while (!text.empty()) {
    const std::uint64_t at = offset % kStringPageBytes;
    const std::string_view part = text.substr(0, kStringPageBytes - at);
    Row& page = PageOf(offset);
    if (page.exists() || !IsZero(part)) {
      std::string& bytes = txn_.rows().Edit(page);
      bytes.resize(std::max(bytes.size(), at));
      bytes.replace(at, part.size(), part);
    }
    offset += part.size();
    text.remove_prefix(part.size());
  }
}

Reply ToReply(StringValue text) {
  return text.exists() ? Reply::Bulk(text.ReadAll()) : Reply::Null();
}

}  // namespace seshat
