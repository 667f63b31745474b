#include "rows/table_row.h"

#include <algorithm>
#include <bit>
#include <new>

namespace seshat {
namespace {

// A slot of an index that is half full.
constexpr std::size_t kIndexBytesPerRow = 32;

// The allocator has four sizes for each power of two, so a value can grow a little in place.
std::size_t AllocationFor(std::size_t key_size, RowValue value) {
  const std::size_t bytes = sizeof(TableRow) + key_size + (value ? value->size() : 0);
  const std::size_t step = std::max<std::size_t>(16, std::bit_floor(bytes) / 4);
  return (bytes + step - 1) & ~(step - 1);
}

}  // namespace

RowRef TableRow::New(std::string_view key, RowValue value) {
  RowRef row(new (::operator new(AllocationFor(key.size(), value))) TableRow());
  row->key_size_ = static_cast<std::uint32_t>(key.size());
  key.copy(row->bytes(), key.size());
  row->SetValue(value);
  return row;
}

std::size_t TableRow::memory() const {
  return AllocationFor(key_size_, value()) + kIndexBytesPerRow;
}

bool TableRow::TryOverwrite(RowValue value) {
  if (references_.load(std::memory_order_acquire) != 1) return false;
  if (AllocationFor(key_size_, value) != AllocationFor(key_size_, this->value())) return false;
  SetValue(value);
  return true;
}

void TableRow::SetValue(RowValue value) {
  exists_ = value.has_value();
  value_size_ = value ? static_cast<std::uint32_t>(value->size()) : 0;
  if (value) value->copy(bytes() + key_size_, value_size_);
}

void RowRef::Release() noexcept {
  if (row_->references_.fetch_sub(1, std::memory_order_acq_rel) == 1) ::operator delete(row_);
}

}  // namespace seshat
