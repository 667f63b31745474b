// When a RowTable has a key filter, and how the filter gets its keys.
//
// A stored row is either there when the scan passes its key, or is written later. A later row
// enters the filter when it leaves the table (Evict), or when it is written past it (Forget).
#include <utility>

#include "rows/row_table.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// What takes about equally long.
constexpr std::uint64_t kScannedRowsPerLookup = 8;
constexpr std::uint64_t kScannedBytesPerRow = 512;

constexpr std::uint64_t kAbsentReadsMin = 256;
constexpr std::uint64_t kStaleKeysMin = 1 << 18;
constexpr std::size_t kFilteredKeysPerHold = 256;

}  // namespace

void RowTable::AddToFilter(std::uint32_t hash) {
  if (filter_ != nullptr && !filter_->Add(hash)) DropFilter();
}

void RowTable::DropFilter() {
  filter_.reset();
  filter_scan_at_.reset();
  absent_reads_ = 0;
}

std::optional<std::string> RowTable::PlanFilter() {
  if (const MutexLock lock(mutex_); filter_ == nullptr && absent_reads_ < kAbsentReadsMin) {
    return std::nullopt;
  }
  const StoredSize size = stored_.EstimateSize();
  const MutexLock lock(mutex_);
  if (filter_ != nullptr) {
    const bool is_stale = !filter_scan_at_ && filter_->count() > kStaleKeysMin + (4 * size.rows);
    if (is_stale || !memory_->HasRoomForFilter(0)) DropFilter();
    return filter_scan_at_;
  }
  const bool pays =
      absent_reads_ * kScannedRowsPerLookup >= size.rows + (size.bytes / kScannedBytesPerRow);
  // A long write may have called Forget for rows that are not stored yet.
  if (pays && before_long_write_ == nullptr &&
      memory_->HasRoomForFilter(size.rows * KeyFilter::kBytesPerKeyMax)) {
    filter_scan_at_.emplace();
    filter_ = std::make_unique<KeyFilter>(*memory_);
  }
  return filter_scan_at_;
}

Result<std::size_t> RowTable::MaintainFilter(std::size_t rows_max) {
  const std::optional<std::string> first = PlanFilter();
  if (!first || rows_max == 0) return 0;
  std::vector<std::uint32_t> hashes;
  const auto add_hashes = [&] {
    const MutexLock lock(mutex_);
    for (const std::uint32_t hash : hashes) AddToFilter(hash);
    hashes.clear();
    return filter_ != nullptr;
  };
  std::size_t rows = 0;
  std::optional<std::string> next;
  const auto visit = [&](std::string_view key, std::string_view value) {
    if (rows >= rows_max) {
      next = key;
      return false;
    }
    rows += 1 + (value.size() / kScannedBytesPerRow);
    hashes.push_back(HashOf(key));
    return hashes.size() < kFilteredKeysPerHold || add_hashes();
  };
  SESHAT_TRY(stored_.View()->ScanFrom(*first, std::nullopt, visit));
  add_hashes();
  const MutexLock lock(mutex_);
  if (filter_ != nullptr) filter_scan_at_ = std::move(next);
  return rows;
}

}  // namespace seshat
