#include "seshat/keyspace/row_digest.h"

#include <xxhash.h>
// The same hashes with the widest vector instructions that the CPU has.
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h>
#endif

#include "seshat/keyspace/key_layout.h"

namespace seshat {

std::uint64_t HashRow(std::string_view row_key, std::string_view bytes) {
  const std::uint64_t seed = XXH3_64bits(row_key.data(), row_key.size());
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

bool CountsForDigest(std::string_view row_key) {
  const Result<RowKeyParts> row = ParseRowKey(row_key);
  if (!row || row->kind == RowKind::kExpiry) return false;
  return row->kind != RowKind::kPage || row->page != 0;
}

}  // namespace seshat
