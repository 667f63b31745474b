// TableView: the rows of a RowTable and of its files, as of one version of the table.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "rows/changed_keys.h"
#include "rows/row_table.h"
#include "rows/stored_rows.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe. Lifetime: made by RowTable::View, and must not outlive the table.
class TableView final : public OpenEndedView, public std::enable_shared_from_this<TableView> {
 public:
  struct Position {
    std::uint64_t version = 0;
    std::uint64_t written_version = 0;
    // They list all rows that have changed between the two versions, and later ones. May be null.
    std::array<std::shared_ptr<ChangedKeys>, 2> changes;
  };

  // Goes through the listed rows of a range in key order, deletions included.
  // Threads: owned by its user. Lifetime: must not outlive the view, or `end`.
  class ChangeCursor {
   public:
    ChangeCursor(const TableView& view, std::string_view first, std::optional<std::string_view> end)
        : view_(view), next_key_(std::in_place, first), end_(end) {}

    // Null at the end. Valid until Next.
    const TableRow* Current();
    void Next() { ++at_; }

   private:
    void Fill();

    const TableView& view_;
    std::optional<std::string> next_key_;  // of the rows after `rows_`; nothing: there are none
    const std::optional<std::string_view> end_;
    std::vector<RowRef> rows_;
    std::size_t at_ = 0;
    std::size_t step_ = 8;  // most scans are short
  };

  TableView(RowTable& table, Position position) : table_(table), position_(std::move(position)) {}
  ~TableView() override { table_.CloseView(*this); }
  TableView(const TableView&) = delete;
  TableView& operator=(const TableView&) = delete;

  Result<Lookup> Get(std::string_view key, ReadTier tier) const override {
    return table_.GetFor(*this, key, tier);
  }
  Status ScanFrom(std::string_view first, std::optional<std::string_view> end,
                  const RowVisitor& visit) const override;

 private:
  friend class RowTable;
  struct RetiredRow {
    std::uint32_t hash = 0;
    const TableRow* row = nullptr;
  };

  // Whether the view can find this row only in memory. Pre: it was current at the view's version,
  // or is later.
  bool Needs(const TableRow& row) const {
    return position_.written_version < row.version && row.version <= position_.version;
  }
  // A snapshot of the stored rows, at a version from written_version to version. Most views never
  // need one, so it is taken by the first call.
  const OpenEndedView& Stored() const SESHAT_EXCLUDES(stored_mutex_);

  RowTable& table_;
  const Position position_;
  // The retired rows of which this is the newest view to need them. Guarded by the table's mutex.
  std::vector<RetiredRow> retired_;
  mutable Mutex stored_mutex_;
  mutable std::unique_ptr<OpenEndedView> stored_ SESHAT_GUARDED_BY(stored_mutex_);
};

}  // namespace seshat
