// The target's side of a comparison: it lists the rows of its foreign slots, with fingerprints in
// place of their bytes. The format is in docs/formats.md#comparing-slots.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/apply/slot_copy.h"
#include "seshat/resp/request.h"
#include "shard_writes.h"

namespace seshat {

struct ListedRoot {
  std::string row_key = {};  // with the number of the database, not its place
  std::uint64_t fingerprint = 0;
  std::uint64_t last_page = 0;
  std::deque<std::pair<std::uint64_t, std::uint64_t>> pages = {};  // numbers and fingerprints
};

struct ForeignListing {
  std::deque<ListedRoot> roots = {};  // ascending
  SweepPosition end = {};             // exclusive
};

// Equal in two shards whose roots differ only in the numbers of their trees.
std::uint64_t FingerprintOfRoot(std::string_view row);
std::uint64_t FingerprintOfPage(std::string_view row);

// The read kListForeign.
Reply ListForeignRows(Transaction& txn, Arguments args);
// Errors: kCorruption.
Result<ForeignListing> DecodeForeignListing(std::string_view reply);

}  // namespace seshat
