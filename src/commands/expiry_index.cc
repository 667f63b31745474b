#include "seshat/commands/expiry_index.h"

#include <fmt/format.h>

#include <utility>

#include "seshat/base/try.h"
#include "seshat/commands/applied_state.h"
#include "seshat/commands/key_layout.h"
#include "value.h"

namespace seshat {
namespace {

// Finds the revision that an index row's key has now.
Status Complete(const StateView& view, DueKey& due) {
  const std::string row_key = ValueRowKey(RowKind::kValue, due.place, due.key);
  const Result<Lookup> row = view.Get(row_key, ReadTier::kAnywhere);
  if (!row) return std::unexpected(row.error());
  if (row->outcome != Lookup::Outcome::kFound || !HasSoundHead(row->value) ||
      ReadHead(row->value).expires_at != due.expires_at) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("the expiry index names \"{}\", which has no such expiry",
                                 PrintableKey(due.key)));
  }
  due.revision = ReadHead(row->value).revision;
  return {};
}

}  // namespace

std::optional<UnixMillis> ExpiryOf(std::string_view value_row) {
  if (!HasSoundHead(value_row)) return std::nullopt;
  return ReadHead(value_row).expires_at;
}

Result<DueKeys> CollectDueKeys(const StateView& view, UnixMillis from, UnixMillis now,
                               std::size_t keys_max) {
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(view));
  DueKeys due;
  for (int place = 0; place < kDatabaseCount; ++place) {
    std::string first = RowPrefix(RowKind::kExpiry, place);
    const std::string end = PrefixEnd(first);
    first = ExpiryRowKey(place, from, "").substr(0, first.size() + 8);
    Status parsed;
    const Status scanned =
        view.Scan(first, end, [&](std::string_view row_key, std::string_view /*value*/) {
          const Result<RowKeyParts> row = ParseRowKey(row_key);
          if (!row) {
            parsed = std::unexpected(row.error());
            return false;
          }
          if (row->expires_at > now || due.keys.size() == keys_max) {
            if (!due.next || row->expires_at < *due.next) due.next = row->expires_at;
            return false;
          }
          if (applied.shard.foreign.Contains(SlotOf(row->user_key))) return true;
          due.keys.push_back(
              {.place = place, .key = std::string(row->user_key), .expires_at = row->expires_at});
          return true;
        });
    if (!scanned) return std::unexpected(scanned.error());
    if (!parsed) return std::unexpected(std::move(parsed).error());
  }
  for (DueKey& key : due.keys) {
    if (Status complete = Complete(view, key); !complete) {
      return std::unexpected(std::move(complete).error());
    }
  }
  return due;
}

}  // namespace seshat
