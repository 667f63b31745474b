// The size of a value, from its row and a bounded sample of its pages.
#pragma once

#include <cstdint>
#include <string_view>

#include "seshat/keyspace/keyspace.h"

namespace seshat {

struct ValueSize {
  std::uint64_t bytes = 0;  // with its key
  std::uint64_t elements = 1;
  std::uint64_t bytes_read = 0;  // in addition to the row
};

// A collection of more than about 16 pages is estimated. A sparse string counts with its length.
// It leaves no rows in `rows`, so the visitor of a read's Scan may call it. Throws StoreFailure.
ValueSize MeasureValue(Keyspace& rows, std::string_view row_key, std::string_view row);

}  // namespace seshat
