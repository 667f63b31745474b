#include "rows/new_range.h"

#include <cstddef>
#include <string_view>
#include <utility>

#include "rows/table_view.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::size_t kNewRangeBytesMin = std::size_t{2} << 20;
// Among smaller rows the search would cost more than it saves.
constexpr std::size_t kMeanRowBytesMin = 512;

struct NewRun {
  NewRange range;
  std::size_t bytes = 0;
};

NewRun LargestNewRun(const TableView& view) {
  NewRun largest;
  NewRun run;
  for (TableView::ChangeCursor rows(view, "", std::nullopt);; rows.Next()) {
    const TableRow* const row = rows.Current();
    const bool continues = row != nullptr && row->is_new &&
                           run.range.first.starts_with(row->key().substr(0, kKeyRangePrefixBytes));
    if (!continues) {
      if (run.bytes > largest.bytes) std::swap(largest, run);
      run.bytes = 0;
    }
    if (row == nullptr) return largest;
    if (!row->is_new || !row->value()) continue;
    if (run.bytes == 0) run.range.first = row->key();
    run.range.last = row->key();
    run.bytes += row->key().size() + row->value()->size();
  }
}

}  // namespace

Result<std::optional<NewRange>> FindNewRange(const TableView& view, const DirtyRows& dirty,
                                             const StoredRows& stored) {
  if (dirty.bytes < kNewRangeBytesMin || dirty.bytes < dirty.rows * kMeanRowBytesMin) {
    return std::nullopt;
  }
  NewRun run = LargestNewRun(view);
  if (run.bytes < kNewRangeBytesMin) return std::nullopt;
  bool overlaps = false;
  const auto visit = [&](std::string_view, std::string_view) {
    overlaps = true;
    return false;
  };
  SESHAT_TRY(stored.View()->Scan(run.range.first, run.range.last, visit));
  return overlaps ? std::nullopt : std::optional(std::move(run.range));
}

}  // namespace seshat
