#include "db/family_view.h"

#include <fmt/core.h>
#include <rocksdb/perf_level.h>

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "db/rocks_options.h"
#include "files/metered_file_system.h"
#include "files/rocks_status.h"

namespace seshat {
namespace {

// The rest of a longer scan bypasses the block cache, from which it would evict what is read often.
constexpr std::size_t kCachedScanBytesMax = std::size_t{64} << 10;

}  // namespace

Result<Lookup> FamilyView::Get(std::string_view key, ReadTier tier) const {
  rocksdb::SetPerfLevel(rocksdb::PerfLevel::kDisable);  // else it counts each key compared
  rocksdb::ReadOptions options;
  if (!MayWaitForDisk(tier)) {
    options.read_tier = rocksdb::kBlockCacheTier;
    // RocksDB 7.8 ignores the tier for index partitions (facebook/rocksdb#12757). It checks the
    // deadline only before it reads a file, so one in the past stops just those reads.
    options.deadline = std::chrono::microseconds(1);
  }
  options.snapshot = snapshot_;
  Lookup found{.outcome = Lookup::Outcome::kFound, .value = {}};
  rocksdb::PinnableSlice value(&found.value.Own());  // a memtable's row is copied once, into this
  MeteredLookup reads(RowBytesMaxOf(tier));
  const rocksdb::Status status = rocks_.Get(options, family_, key, &value);
  if (reads.is_too_large || value.size() > reads.block_bytes_max) {
    return Lookup{.outcome = Lookup::Outcome::kWouldBlock, .value = {}};
  }
  found.has_waited = reads.has_waited;
  // RocksDB before 9.1 answers OK with an empty value if the table file is not open. A row that
  // really is empty looks the same, so both are left to a read that may block.
  if (!MayWaitForDisk(tier) &&
      (status.IsIncomplete() || status.IsTimedOut() || (status.ok() && value.empty()))) {
    return Lookup{.outcome = Lookup::Outcome::kWouldBlock, .value = {}};
  }
  if (status.ok()) {
    if (value.IsPinned()) found.value = value.ToString();
    return found;
  }
  if (status.IsNotFound()) return Lookup{.value = {}, .has_waited = reads.has_waited};
  return ReadFailed(status, "cannot read a key");
}

Status FamilyView::ScanFrom(std::string_view first, std::optional<std::string_view> end,
                            const RowVisitor& visit) const {
  const rocksdb::Slice upper_bound(end.value_or(""));
  rocksdb::ReadOptions options = IterationOptions();
  options.snapshot = snapshot_;
  if (end) options.iterate_upper_bound = &upper_bound;
  std::unique_ptr<rocksdb::Iterator> it(rocks_.NewIterator(options, family_));
  std::size_t bytes = 0;
  for (it->Seek(first); it->Valid(); it->Next()) {
    // Only a snapshot shows a second iterator the same rows.
    if (bytes > kCachedScanBytesMax && options.fill_cache && snapshot_ != nullptr) {
      const std::string key = it->key().ToString();
      options.fill_cache = false;
      it.reset(rocks_.NewIterator(options, family_));
      it->Seek(key);
      if (!it->Valid()) break;
    }
    bytes += it->key().size() + it->value().size();
    if (!visit(it->key().ToStringView(), it->value().ToStringView())) return {};
  }
  if (it->status().ok()) return {};
  return ReadFailed(it->status(), "cannot scan keys");
}

std::unexpected<Error> FamilyView::ReadFailed(const rocksdb::Status& status,
                                              std::string_view what) const {
  // Not every error of RocksDB names a file: the folder at least.
  Error error =
      ErrorFrom(status, fmt::format("{}, {}: {}", rocks_.GetName(), family_->GetName(), what));
  if (stop_ != nullptr) stop_->Stop(error);
  return std::unexpected(std::move(error));
}

StoredSize FamilyRows::EstimateSize() const {
  StoredSize size;
  rocks_.GetIntProperty(family_, rocksdb::DB::Properties::kEstimateNumKeys, &size.rows);
  rocks_.GetIntProperty(family_, rocksdb::DB::Properties::kLiveSstFilesSize, &size.bytes);
  return size;
}

}  // namespace seshat
