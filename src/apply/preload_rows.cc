#include "seshat/apply/preload_rows.h"

#include <algorithm>
#include <optional>

#include "seshat/base/slot.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

// What a row or a seek costs beside its bytes, so that a call is short also if it finds little.
constexpr std::size_t kStepBytes = 32;

}  // namespace

PreloadRows::PreloadRows(const StateView& view, const AppliedState& source, const SlotSet& slots,
                         const Target& target)
    : view_(view),
      slots_(slots),
      applied_{.index = target.index,
               .term = target.term,
               .revision = source.revision,
               .last_tree = source.last_tree,
               .places = source.places,
               .shard = {.foreign = SlotSet::All(), .importing = target.importing},
               .feature_level = source.feature_level,
               .command_bytes_max = source.command_bytes_max,
               .clock_offset_ms = source.clock_offset_ms} {
  // The source may be ahead of the wall clocks, where the new shard would otherwise start.
  if (source.feature_level >= kFeatureLevelResilient) applied_.clock = source.clock;
  if (!source.clock_shift) applied_.clock_correction = source.clock_correction;
  for (RowRange& range : RootRanges(slots, source.places)) ranges_.push_back(std::move(range));
}

Status PreloadRows::Read(std::size_t bytes_max, const Sink& sink) {
  for (std::size_t bytes = 0; bytes < bytes_max && !is_done();) {
    if (ranges_.empty()) {
      BeginNextStage(sink);
      continue;
    }
    const RowRange range = std::move(ranges_.front());
    ranges_.pop_front();
    Result<bool> belongs;
    SESHAT_TRY(
        view_.Scan(range.first, range.end, [&](std::string_view row_key, std::string_view row) {
          // A large row comes alone, so that whoever cuts it into pieces has only one to hold.
          if (bytes > 0 && bytes + row.size() >= bytes_max) {
            ranges_.push_front({std::string(row_key), range.end});
            bytes = bytes_max;
            return false;
          }
          bytes += kStepBytes + row_key.size() + row.size();
          belongs = Count(row_key, row);
          if (belongs && *belongs) sink(row_key, row);
          return belongs.has_value();
        }));
    if (!belongs) return std::unexpected(belongs.error());
    if (bytes > 0) bytes += kStepBytes;
  }
  return {};
}

void PreloadRows::BeginNextStage(const Sink& sink) {
  stage_ = static_cast<Stage>(std::to_underlying(stage_) + 1);
  if (stage_ == Stage::kPages) {
    for (const auto& [root, tree] : trees_) {
      const std::string pages = TreePrefix(DatabaseOf(root), tree);
      ranges_.push_back({pages, PrefixEnd(pages)});
    }
    std::ranges::sort(ranges_, {}, &RowRange::first);
  } else if (stage_ == Stage::kExpiries) {
    for (const int place : applied_.places.Sorted()) {
      const std::string index = RowPrefix(RowKind::kExpiry, place);
      ranges_.push_back({index, PrefixEnd(index)});
    }
  } else if (stage_ == Stage::kOwnRows) {
    static_assert(kAppliedRowKey < kMovedTreeRowPrefix);
    sink(kAppliedRowKey, EncodeAppliedState(applied_));
    std::map<std::string, char> moved;
    for (const auto& [root, tree] : trees_) {
      const int place = DatabaseOf(root);
      if (IsMovedTree(tree)) moved.emplace(TreePrefix(place, tree), static_cast<char>(place));
    }
    for (const auto& [pages, place] : moved) {
      sink(std::string(kMovedTreeRowPrefix).append(pages), {&place, 1});
    }
  }
}

Result<bool> PreloadRows::Count(std::string_view row_key, std::string_view row) {
  DatabaseState& database = applied_.At(DatabaseOf(row_key));
  if (stage_ == Stage::kExpiries) {
    SESHAT_TRY_ASSIGN(const RowKeyParts parts, ParseRowKey(row_key));
    return slots_.Contains(SlotOf(parts.user_key));
  }
  // Page 0 is the digest of its tree.
  if (stage_ == Stage::kRoots || PageOfRow(row_key) != 0) database.digest += HashRow(row_key, row);
  if (stage_ == Stage::kPages) return true;
  if (!HasSoundHead(row)) {
    return MakeError(ErrorCode::kCorruption, "the row " + PrintableKey(row_key) + " is malformed");
  }
  const ValueHead head = ReadHead(row);
  if (head.tree != 0) trees_.emplace(row_key, head.tree);
  if (KindOf(row_key) != RowKind::kValue) return true;
  database.foreign_count = ++database.key_count;
  if (head.expires_at.value != 0) ++database.volatile_count;
  if (head.HasFieldTtls()) ++database.volatile_hash_count;
  return true;
}

}  // namespace seshat
