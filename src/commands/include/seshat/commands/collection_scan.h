// What HSCAN, SSCAN and ZSCAN have in common: cursors, options and the reply.
//
// Elements lie in the order of their hashes, and a cursor is the hash to go on with. So whatever is
// added and removed between two calls, an element that stays is not missed.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

struct ScanOptions {
  std::uint64_t count = 10;
  std::string_view pattern = "*";
  std::optional<std::string_view> type = {};  // SCAN: of the keys that are wanted
};

// Throws "invalid cursor".
std::uint64_t ToScanCursor(std::string_view text);
// Of the arguments behind the cursor: MATCH, COUNT, and TYPE where that may be.
ScanOptions ToScanOptions(Arguments options, bool may_have_type = false);
Reply ScanReply(std::uint64_t cursor, std::vector<Reply> items);

}  // namespace seshat
