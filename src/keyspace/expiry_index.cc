#include "seshat/keyspace/expiry_index.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "seshat/ports/read_ahead.h"

namespace seshat {
namespace {

constexpr std::size_t kDueKeyBytesMax = 1 << 20;

// Where the index rows of `at` begin.
std::string ExpiryBound(int place, std::uint64_t at) {
  std::string bound = RowPrefix(RowKind::kExpiry, place);
  AppendBigEndian64(bound, at);
  return bound;
}

// Calls `visit` with the row key and its parts until it returns false.
template <typename Visit>
Status ScanExpiries(const StateView& view, const RowRange& range, const Visit& visit) {
  Status parsed;
  SESHAT_TRY(view.Scan(range.first, range.end, [&](std::string_view row_key, std::string_view) {
    const Result<RowKeyParts> row = ParseRowKey(row_key);
    if (!row) parsed = std::unexpected(row.error());
    return row.has_value() && visit(row_key, *row);
  }));
  return parsed;
}

// Finds the revision that an index row's key has now.
Status Complete(const StateView& view, DueKey& due) {
  const std::string row_key = ValueRowKey(RowKind::kValue, due.place, due.key);
  const Result<Lookup> row = view.Get(row_key, ReadTier::kAnywhere);
  if (!row) return std::unexpected(row.error());
  if (row->outcome != Lookup::Outcome::kFound || !HasSoundHead(row->value) ||
      ReadHead(row->value).IndexedTime() != due.expires_at) {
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
  return ReadHead(value_row).IndexedTime();
}

Result<std::vector<RowRange>> ExpiryRanges(const StateView& view, UnixMillis from,
                                           UnixMillis until) {
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(view));
  std::vector<RowRange> ranges;
  if (applied.holds_expiry) return ranges;
  for (const int place : applied.places.Sorted()) {
    const DatabaseState& database = applied.At(place);
    if (database.volatile_count == 0 && database.volatile_hash_count == 0) continue;
    ranges.push_back({ExpiryBound(place, static_cast<std::uint64_t>(from.value)),
                      ExpiryBound(place, static_cast<std::uint64_t>(until.value) + 1)});
  }
  return ranges;
}

Result<std::optional<UnixMillis>> NextExpiry(const StateView& view, UnixMillis from,
                                             UnixMillis horizon) {
  SESHAT_TRY_ASSIGN(const std::vector<RowRange> ranges, ExpiryRanges(view, from, horizon));
  if (ranges.empty()) return std::optional<UnixMillis>();
  UnixMillis next = horizon;
  const auto take_first = [&](std::string_view /*row_key*/, const RowKeyParts& row) {
    next = std::min(next, row.expires_at);
    return false;
  };
  for (const RowRange& range : ranges) SESHAT_TRY(ScanExpiries(view, range, take_first));
  return std::optional(next);
}

Result<DueKeys> CollectDueKeys(const StateView& view, const RowRange& range, std::size_t rows_max) {
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(view));
  DueKeys due{.end = range.end};
  if (applied.holds_expiry || !applied.places.Contains(DatabaseOf(range.first))) return due;
  std::size_t rows = 0;
  std::size_t bytes = 0;
  const auto collect = [&](std::string_view row_key, const RowKeyParts& row) {
    if (rows++ == rows_max || bytes >= kDueKeyBytesMax) {
      due.end = row_key;
      return false;
    }
    if (applied.shard.foreign.Contains(SlotOf(row.user_key))) return true;
    bytes += row.user_key.size();
    due.keys.push_back(
        {.place = row.database, .key = std::string(row.user_key), .expires_at = row.expires_at});
    return true;
  };
  SESHAT_TRY(ScanExpiries(view, range, collect));
  RowReadAhead ahead(due.keys.size(), [&](const DiskWait& /*wait*/, std::size_t i) {
    return ValueRowKey(RowKind::kValue, due.keys[i].place, due.keys[i].key);
  });
  for (DueKey& key : due.keys) {
    SESHAT_TRY(Complete(view, key));
    ahead.Advance();
  }
  return due;
}

}  // namespace seshat
