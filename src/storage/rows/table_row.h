// TableRow: one version of a row in memory, with its key and value in one allocation.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

namespace seshat {

class RowRef;

// A row's value. Nothing: there is no such row.
using RowValue = std::optional<std::string_view>;

// Threads: a row does not change while it has more than one reference.
class TableRow {
 public:
  static RowRef New(std::string_view key, RowValue value);

  std::string_view key() const { return {bytes(), key_size_}; }
  RowValue value() const {
    return exists_ ? RowValue(std::in_place, bytes() + key_size_, value_size_) : std::nullopt;
  }
  // With its share of an index.
  std::size_t memory() const;

  // False if `value` needs an allocation of another size, or if the row has a second reference.
  bool TryOverwrite(RowValue value);

  std::uint64_t version = 0;  // of the table; the row has not changed since
  bool is_new = false;        // it was absent before the changes that are not written out yet

 private:
  friend class RowRef;
  TableRow() = default;

  const char* bytes() const { return reinterpret_cast<const char*>(this + 1); }
  char* bytes() { return reinterpret_cast<char*>(this + 1); }
  void SetValue(RowValue value);

  bool exists_ = false;
  std::uint32_t key_size_ = 0;
  std::uint32_t value_size_ = 0;
  std::atomic<std::uint32_t> references_{1};
};

// A counted reference. Unlike a shared_ptr it takes one word, and the row needs no control block.
class RowRef {
 public:
  RowRef() = default;
  RowRef(const RowRef& other) noexcept : row_(other.row_) {
    if (row_ != nullptr) row_->references_.fetch_add(1, std::memory_order_relaxed);
  }
  RowRef(RowRef&& other) noexcept : row_(std::exchange(other.row_, nullptr)) {}
  RowRef& operator=(RowRef other) noexcept {
    std::swap(row_, other.row_);
    return *this;
  }
  ~RowRef() {
    if (row_ != nullptr) Release();
  }

  explicit operator bool() const { return row_ != nullptr; }
  TableRow* get() const { return row_; }
  TableRow& operator*() const { return *row_; }
  TableRow* operator->() const { return row_; }

 private:
  friend class TableRow;
  explicit RowRef(TableRow* row) : row_(row) {}
  void Release() noexcept;

  TableRow* row_ = nullptr;
};

}  // namespace seshat
