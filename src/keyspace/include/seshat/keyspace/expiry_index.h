// Reading the expiry index: which keys are due, and when the next one is.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// ExpiringKey (data_command.h) that owns its key.
struct DueKey {
  int place = 0;
  std::string key = {};
  UnixMillis expires_at = {};
  Revision revision = {};

  bool operator==(const DueKey&) const = default;
};

// The time under which a value's row must be in the index; 0: none. Empty: it does not decode.
std::optional<UnixMillis> ExpiryOf(std::string_view value_row);

// The functions below may block. Their errors are those of the view, and kCorruption for a
// malformed row. An iterator steps over every deleted row in its range, so each takes tight bounds.
// While expiry is held, they find nothing.

// The index rows of the expiries from `from` to `until`, both included: a range for each database
// that has keys or fields with a TTL.
Result<std::vector<RowRange>> ExpiryRanges(const StateView& view, UnixMillis from,
                                           UnixMillis until);

// The earliest expiry from `from` on, or `horizon` if there is none before it. Empty: nothing has
// a TTL.
Result<std::optional<UnixMillis>> NextExpiry(const StateView& view, UnixMillis from,
                                             UnixMillis horizon = {INT64_MAX});

struct DueKeys {
  std::vector<DueKey> keys = {};  // in order of expiry
  std::string end = {};           // the rows before it were read; the range's end if all were
};

// The first keys of a range of the index, without those in foreign slots. It reads at most
// `rows_max` rows, and stops after 1 MiB of keys. Errors: also kCorruption for an index row
// without its key.
Result<DueKeys> CollectDueKeys(const StateView& view, const RowRange& range, std::size_t rows_max);

}  // namespace seshat
