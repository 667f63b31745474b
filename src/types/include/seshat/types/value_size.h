// The size of a value, from its row and a bounded sample of its pages.
// MEMORY USAGE replies with it, so the choice of pages is part of feature level 4.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "seshat/keyspace/keyspace.h"

namespace seshat {

struct ValueSize {
  std::uint64_t bytes = 0;  // with its key
  std::uint64_t elements = 1;
  std::uint64_t bytes_read = 0;  // in addition to the row
};

struct ValueSampling {
  std::size_t leaves = 0;  // of each tree; raised to 16
  // Leaves no rows in the keyspace, so that the visitor of a read's Scan may measure.
  bool is_in_scan = false;
};

// A collection with more leaves than are sampled is estimated. A sparse string counts with its
// length. Throws as Keyspace::Find does.
ValueSize MeasureValue(Keyspace& rows, std::string_view row_key, std::string_view row,
                       const ValueSampling& sampling);

}  // namespace seshat
