// Reading the expiry index: which keys are due, and when the next one is.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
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

// What a value's row says of its key's expiry; 0: never. Empty: the row does not decode.
std::optional<UnixMillis> ExpiryOf(std::string_view value_row);

struct DueKeys {
  std::vector<DueKey> keys = {};        // by place, then in order of expiry
  std::optional<UnixMillis> next = {};  // the earliest expiry that is not in `keys`
};

// The keys that are due at `now`, at most `keys_max`, without those in foreign slots. Nothing is
// due before `from`: what was removed there need not be passed over once more. May block. Errors:
// those of the view; kCorruption for a malformed row or an index row without its key.
Result<DueKeys> CollectDueKeys(const StateView& view, UnixMillis from, UnixMillis now,
                               std::size_t keys_max);

}  // namespace seshat
