// What a RowTable needs of the files behind it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "rows/table_row.h"
#include "seshat/base/error.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Keys that differ in so many first bytes are unrelated. Compactions keep them in separate files.
inline constexpr std::size_t kKeyRangePrefixBytes = 2;

using RowVisitor = std::function<bool(std::string_view key, std::string_view value)>;

// A StateView that can also scan without an upper bound.
// Threads: thread-safe.
class OpenEndedView : public StateView {
 public:
  virtual Status ScanFrom(std::string_view first, std::optional<std::string_view> end,
                          const RowVisitor& visit) const = 0;

  Status Scan(std::string_view first, std::string_view end, const RowVisitor& visit) const final {
    return ScanFrom(first, end, visit);
  }
};

struct StoredSize {
  std::uint64_t rows = 0;
  std::uint64_t bytes = 0;
};

// The rows that were written out.
// Threads: thread-safe.
class StoredRows {
 public:
  virtual ~StoredRows() = default;

  virtual Result<Lookup> Get(std::string_view key, ReadTier tier) const = 0;
  virtual std::unique_ptr<OpenEndedView> View() const = 0;
  virtual StoredSize EstimateSize() const = 0;
};

// Takes the rows of one write-out.
// Threads: owned by its user.
class RowSink {
 public:
  virtual ~RowSink() = default;

  // Keys are strictly ascending.
  virtual Status Add(std::string_view key, RowValue value) = 0;
  // The rows before and after this call are to be in different files.
  virtual Status EndFile() = 0;
  // Makes all of them appear in the StoredRows at once. Durability: synced at return.
  virtual Status Commit() = 0;
};

}  // namespace seshat
