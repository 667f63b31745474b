// The digest of a data group's keys: the sum of the hashes of the rows that hold their values,
// modulo 2^64.
//
// It tells of the rows alone, not of the order in which they came, so replicas can compare it and a
// scan can check it. Source: docs/design.md#replica-comparison.
#pragma once

#include <cstdint>
#include <string_view>

namespace seshat {

// What one row adds: XXH3 of its bytes, seeded with XXH3 of its key.
std::uint64_t HashRow(std::string_view row_key, std::string_view bytes);

// Whether a row of a data group is part of the digest: values and pages are; the expiry index, sums
// and the group's own rows are not.
bool CountsForDigest(std::string_view row_key);

}  // namespace seshat
