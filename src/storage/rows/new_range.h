// Finds the rows of a write-out that no compaction has to merge with stored ones.
//
// The pages of new values have ascending keys behind all older pages. In files of their own they
// overlap nothing, so RocksDB puts them directly into its last level.
// Source: docs/design.md#large-values.
#pragma once

#include <optional>
#include <string>

#include "rows/row_table.h"
#include "rows/stored_rows.h"
#include "seshat/base/error.h"

namespace seshat {

struct NewRange {
  std::string first;
  std::string last;  // inclusive
};

// The largest run of the view's changes with no stored row in between, if it is worth a file.
// `dirty` describes those changes approximately. Errors: those of a scan.
Result<std::optional<NewRange>> FindNewRange(const TableView& view, const DirtyRows& dirty,
                                             const StoredRows& stored);

}  // namespace seshat
