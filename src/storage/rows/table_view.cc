#include "rows/table_view.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "seshat/base/try.h"

namespace seshat {
namespace {

// Rows that a cursor looks up in one hold of the table's mutex.
constexpr std::size_t kCursorStepMax = 256;

}  // namespace

const TableRow* TableView::ChangeCursor::Current() {
  while (at_ == rows_.size() && next_key_) Fill();
  return at_ < rows_.size() ? rows_[at_].get() : nullptr;
}

void TableView::ChangeCursor::Fill() {
  const std::string first = *std::exchange(next_key_, std::nullopt);
  std::vector<std::string_view> keys;
  for (const std::shared_ptr<ChangedKeys>& changes : view_.position_.changes) {
    if (changes == nullptr) continue;
    std::vector<std::string_view> listed = changes->List(first, end_, step_);
    if (keys.empty()) {
      keys = std::move(listed);
    } else {
      std::ranges::set_union(std::exchange(keys, {}), listed, std::back_inserter(keys));
    }
  }
  if (keys.size() >= step_) {
    keys.resize(step_);
    next_key_ = std::string(keys.back()) + '\0';
  }
  rows_ = view_.table_.FindAllFor(view_, keys);
  at_ = 0;
  step_ = std::min(2 * step_, kCursorStepMax);
}

Status TableView::ScanFrom(std::string_view first, std::optional<std::string_view> end,
                           const RowVisitor& visit) const {
  ChangeCursor changes(*this, first, end);
  bool goes_on = true;
  const auto visit_change = [&](const TableRow& row) {
    if (const RowValue value = row.value()) goes_on = visit(row.key(), *value);
    changes.Next();
  };
  SESHAT_TRY(Stored().ScanFrom(first, end, [&](std::string_view key, std::string_view value) {
    while (const TableRow* const row = changes.Current()) {
      const int order = row->key().compare(key);
      if (order > 0) break;
      visit_change(*row);
      if (order == 0 || !goes_on) return goes_on;
    }
    goes_on = visit(key, value);
    return goes_on;
  }));
  while (const TableRow* const row = goes_on ? changes.Current() : nullptr) visit_change(*row);
  return {};
}

const OpenEndedView& TableView::Stored() const {
  const MutexLock lock(stored_mutex_);
  if (stored_ == nullptr) stored_ = table_.stored_.View();
  return *stored_;
}

}  // namespace seshat
