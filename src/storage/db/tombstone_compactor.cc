#include "db/tombstone_compactor.h"

#include <rocksdb/metadata.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "db/compaction_room.h"
#include "db/file_deletion_pause.h"
#include "db/sliced_compaction.h"
#include "db/small_files.h"
#include "db/write_out.h"

namespace seshat {
namespace {

constexpr std::uint64_t kRowsPerTombstoneInFamily = 4;
constexpr std::uint64_t kRowsPerTombstoneInFile = 8;
constexpr std::uint64_t kRowsPerTombstoneIfUrgent = 64;
// Fewer tombstones than this do not slow a scan, and fewer bytes are not worth a compaction.
constexpr std::uint64_t kTombstonesMin = 1000;
constexpr std::uint64_t kDeadBytesMin = std::uint64_t{4} << 20;
// For a file whose counts are not loaded yet.
constexpr std::uint64_t kAssumedRowBytes = 64;
// While deletions go on, a later compaction has less to copy. A log that is being written is
// compacted by RocksDB anyway.
constexpr Duration kStateWaitMax = std::chrono::seconds(30);
constexpr Duration kLogWaitMax = std::chrono::minutes(10);
// After a compaction, a family has none for this many times its duration.
constexpr int kPauseFactor = 4;
// After a compaction that had too little space.
constexpr Duration kPauseAfterCancel = std::chrono::seconds(10);
// Counting takes time for each family, so a database without writes is looked at less often.
constexpr Duration kIdleAfter = std::chrono::seconds(6);
constexpr Duration kIdleInterval = std::chrono::seconds(15);
constexpr auto kOldViewAge = std::chrono::seconds(5);

struct FamilyCounts {
  std::uint64_t rows = 0;  // also those that are overwritten or deleted
  std::uint64_t tombstones = 0;
  std::uint64_t bytes = 0;
  std::string last_key;                              // in table files
  std::vector<rocksdb::SstFileMetaData> last_level;  // in the order of their keys
  std::optional<KeyRange> small_files;
};

std::uint64_t RowsIn(const rocksdb::SstFileMetaData& file) {
  return file.num_entries == 0 ? file.size / kAssumedRowBytes
                               : file.num_entries - file.num_deletions;
}

FamilyCounts CountFamily(rocksdb::DB& rocks, const Family& family) {
  using Properties = rocksdb::DB::Properties;
  const auto read = [&](const std::string& property) {
    std::uint64_t value = 0;
    rocks.GetIntProperty(family.handle(), property, &value);
    return value;
  };
  FamilyCounts counts;
  counts.tombstones =
      read(Properties::kNumDeletesActiveMemTable) + read(Properties::kNumDeletesImmMemTables);
  const std::uint64_t entries =
      read(Properties::kNumEntriesActiveMemTable) + read(Properties::kNumEntriesImmMemTables);
  counts.rows = entries - std::min(entries, counts.tombstones);
  counts.bytes = read(Properties::kCurSizeAllMemTables);
  if (family.has_rows()) {
    const DirtyRows dirty = family.rows().dirty();
    counts.rows += dirty.rows;
    counts.tombstones += dirty.deletions;
    counts.bytes += dirty.bytes;
  }
  std::vector<TableCounts::Level> levels = family.table_counts().ListLevels(rocks, family.handle());
  for (const TableCounts::Level& level : levels) {
    for (const rocksdb::SstFileMetaData& file : level) {
      counts.bytes += file.size;
      counts.rows += RowsIn(file);
      counts.tombstones += file.num_deletions;
      counts.last_key = std::max(counts.last_key, file.largestkey);
    }
  }
  for (const TableCounts::Level& level : std::span(levels).subspan(1)) {
    if (const auto run = FindSmallFiles(level); !run.empty()) {
      counts.small_files = {.first = run.front().smallestkey, .last = run.back().largestkey};
    }
  }
  counts.last_level = std::move(levels.back());
  return counts;
}

bool IsWorthCompacting(std::uint64_t tombstones, std::uint64_t rows, std::uint64_t bytes,
                       std::uint64_t rows_per_tombstone) {
  if (tombstones == 0 || tombstones * rows_per_tombstone < rows) return false;
  return tombstones >= kTombstonesMin ||
         tombstones * (bytes / std::max(rows, tombstones)) >= kDeadBytesMin;
}

// The first run of adjacent files that have lost many rows.
std::optional<KeyRange> FindDeadRange(const FamilyCounts& counts, DeletedKeys::Sample deleted,
                                      std::uint64_t rows_per_tombstone) {
  std::ranges::sort(deleted.keys);
  std::optional<KeyRange> range;
  for (const rocksdb::SstFileMetaData& file : counts.last_level) {
    const auto sampled = std::ranges::upper_bound(deleted.keys, file.largestkey) -
                         std::ranges::lower_bound(deleted.keys, file.smallestkey);
    if (IsWorthCompacting(static_cast<std::uint64_t>(sampled) * deleted.weight, RowsIn(file),
                          file.size, rows_per_tombstone)) {
      if (!range) range = KeyRange{.first = file.smallestkey, .last = {}};
      range->last = file.largestkey;
    } else if (range) {
      break;
    }
  }
  return range;
}

// The files of upper levels that a compaction rewrites may span all keys.
std::uint64_t BytesToRewrite(const FamilyCounts& counts, const std::optional<KeyRange>& range) {
  std::uint64_t bytes = counts.bytes;
  for (const rocksdb::SstFileMetaData& file : counts.last_level) {
    if (range && (file.largestkey < range->first || file.smallestkey > range->last)) {
      bytes -= file.size;
    }
  }
  return bytes;
}

// The slices that are worth compacting on a nearly full disk.
std::deque<KeyRange> FindDeadSlices(Database& database, const Family& family) {
  FamilyCounts counts = CountFamily(database.rocks(), family);
  if (counts.tombstones == 0) return {};
  std::optional<KeyRange> dead;
  // Counts say little about a few large rows, and a family without a last level is small.
  if (!IsWorthCompacting(counts.tombstones, counts.rows, counts.bytes, kRowsPerTombstoneIfUrgent) &&
      !counts.last_level.empty()) {
    dead = FindDeadRange(counts, family.deleted_keys().sample(), kRowsPerTombstoneIfUrgent);
    if (!dead) return {};
  }
  if (!family.has_rows()) {
    database.Flush(family, /*waits=*/true);
  } else if (!WriteOut(database, family)) {
    return {};
  }
  counts = CountFamily(database.rocks(), family);
  const std::vector<std::string> starts = SliceStarts(counts.last_level);
  std::deque<KeyRange> slices(1);
  for (const rocksdb::SstFileMetaData& file : counts.last_level) {
    if (std::ranges::binary_search(starts, file.smallestkey))
      slices.emplace_back().first = file.smallestkey;
    slices.back().last = file.largestkey;
  }
  slices.back().last = counts.last_key;
  std::erase_if(slices, [&](const KeyRange& slice) {
    return dead && (slice.last < dead->first || slice.first > dead->last);
  });
  return slices;
}

// Sets `limit.is_exceeded` if there is too little space.
void CompactSlice(Database& database, const Family& family, const KeyRange& slice,
                  CompactionLimit& limit) {
  if (CompactFamily(database, family, slice, &limit.is_exceeded)) return;
  const FamilyCounts counts = CountFamily(database.rocks(), family);
  const std::uint64_t live_rows = counts.rows - std::min(counts.rows, counts.tombstones);
  const std::uint64_t live_bytes =
      counts.bytes / std::max<std::uint64_t>(counts.rows, 1) * live_rows;
  CompactionRoom& room = database.options().compaction_room();
  const bool output_fits = limit.bytes + live_bytes <= limit.bytes_max;
  room.Suspend(output_fits);
  if (!output_fits || !CompactFamily(database, family, slice, &limit.is_exceeded))
    limit.is_exceeded = true;
  room.Suspend(false);
}

}  // namespace

bool CompactFamily(Database& database, const Family& family, const std::optional<KeyRange>& range,
                   std::atomic<bool>* canceled) {
  if (family.has_rows() && !WriteOut(database, family)) return true;
  database.compaction_delay().End();  // a shutdown waits for this thread
  rocksdb::CompactRangeOptions options;
  options.exclusive_manual_compaction = false;
  options.canceled = canceled;
  // Otherwise a file may only be moved to the last level, with all its tombstones.
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  // A failing disk is a background error, as in any compaction.
  if (!range) {
    family.deleted_keys().Clear();
    return !database.rocks()
                .CompactRange(options, family.handle(), nullptr, nullptr)
                .IsCompactionTooLarge();
  }
  family.deleted_keys().Remove(range->first, range->last);
  const rocksdb::Slice first(range->first);
  const rocksdb::Slice last(range->last);
  return !database.rocks()
              .CompactRange(options, family.handle(), &first, &last)
              .IsCompactionTooLarge();
}

void TombstoneCompactor::Run(MonotonicTime now) {
  if (database_.stop().stopped()) return;
  const std::uint64_t sequence = database_.rocks().GetLatestSequenceNumber();
  if (std::exchange(sequence_, sequence) != sequence) written_at_ = now;
  const auto is_due = [](const auto& family) { return family.second.due_since != kNever; };
  if (now - written_at_ >= kIdleAfter && now - run_at_ < kIdleInterval &&
      std::ranges::none_of(watched_, is_due)) {
    return;
  }
  run_at_ = now;
  VisitAll(now, std::bind_front(&TombstoneCompactor::Visit, this));
}

bool TombstoneCompactor::RunUrgently(MonotonicTime now, std::uint64_t bytes_max) {
  if (database_.stop().stopped()) return false;
  bool has_compacted = false;
  std::uint64_t bytes_left = bytes_max;
  VisitAll(now, [&](const Family& family, FamilyKind /*kind*/, Watched& watched, MonotonicTime at) {
    if (at < watched.urgent_not_before || bytes_left <= bytes_max / 2) return;
    has_compacted |= CompactSlices(family, watched, at, bytes_left);
  });
  return has_compacted;
}

bool TombstoneCompactor::CompactSlices(const Family& family, Watched& watched, MonotonicTime now,
                                       std::uint64_t& bytes_left) {
  if (watched.slices.empty()) watched.slices = FindDeadSlices(database_, family);
  if (watched.slices.empty()) return false;
  const auto start = std::chrono::steady_clock::now();
  const auto limit = std::make_shared<CompactionLimit>();
  limit->slice_starts = SliceStarts(CountFamily(database_.rocks(), family).last_level);
  limit->bytes_max = bytes_left;
  const auto cutter = std::static_pointer_cast<FileCutter>(
      database_.rocks().GetOptions(family.handle()).sst_partitioner_factory);
  cutter->SetLimit(limit);
  const std::size_t before = watched.slices.size();
  // A slice that starts with less than half of the space would often be canceled.
  while (!watched.slices.empty() && !limit->is_exceeded && limit->bytes <= bytes_left / 2) {
    KeyRange slice = std::move(watched.slices.front());
    watched.slices.pop_front();
    CompactSlice(database_, family, slice, *limit);
    if (limit->is_exceeded) watched.slices.push_back(std::move(slice));  // the others make room
  }
  cutter->SetLimit(nullptr);
  if (limit->is_exceeded) {
    // Otherwise the output of a canceled compaction stays for hours.
    const FileDeletionPause deletes_at_its_end(database_.rocks());
  }
  bytes_left -= std::min<std::uint64_t>(bytes_left, limit->bytes);
  const bool has_compacted = watched.slices.size() < before;
  if (!has_compacted || watched.slices.empty()) {
    watched.urgent_not_before =
        now + (1 + kPauseFactor) * (std::chrono::steady_clock::now() - start);
  }
  if (!has_compacted) {
    watched.urgent_not_before = watched.urgent_not_before + kPauseAfterCancel;
    // Later deletions may be in other slices, and those may need less space.
    for (KeyRange& slice : FindDeadSlices(database_, family)) {
      if (std::ranges::count(watched.slices, slice.first, &KeyRange::first) == 0)
        watched.slices.push_front(std::move(slice));
    }
  }
  return has_compacted;
}

void TombstoneCompactor::VisitAll(MonotonicTime now, const Visitor& visit) {
  const bool may_compact = !HasOldView();
  const auto start = std::chrono::steady_clock::now();
  std::map<std::uint32_t, Watched> before = std::exchange(watched_, {});
  for (const GroupId id : database_.Groups()) {
    const std::shared_ptr<const GroupFamilies> group = database_.Find(id);
    if (group == nullptr) continue;  // dropped meanwhile
    for (const FamilyKind kind : {FamilyKind::kKv, FamilyKind::kLog}) {
      const Family& family = *group->family(kind);
      Watched& watched = watched_[family.handle()->GetID()];
      watched = before[family.handle()->GetID()];
      WakeCompactions(family);
      if (may_compact)
        visit(family, kind, watched, now + (std::chrono::steady_clock::now() - start));
    }
  }
}

void TombstoneCompactor::Visit(const Family& family, FamilyKind kind, Watched& watched,
                               MonotonicTime now) {
  const FamilyCounts counts = CountFamily(database_.rocks(), family);
  const bool is_log = kind == FamilyKind::kLog;
  if (is_log && counts.small_files && kMergedBytesMax <= spare_bytes_()) {
    CompactFamily(database_, family, counts.small_files);
  }
  DeletedKeys::Sample deleted = family.deleted_keys().sample();
  // The sample grows while a large erasure is prepared, before its tombstones are there.
  const std::uint64_t changes =
      counts.tombstones + deleted.keys.size() * deleted.weight + (is_log ? counts.rows : 0);
  const bool is_quiet = std::exchange(watched.changes, changes) == changes;
  const bool has_new_deletions = !deleted.keys.empty();
  std::optional<KeyRange> range;
  if (!IsWorthCompacting(counts.tombstones, counts.rows, counts.bytes, kRowsPerTombstoneInFamily)) {
    if (counts.tombstones > 0) {
      range = FindDeadRange(counts, std::move(deleted), kRowsPerTombstoneInFile);
    } else if (is_quiet) {
      family.deleted_keys().Clear();  // RocksDB has compacted them
    }
    if (!range) {
      watched.due_since = kNever;
      return;
    }
  }
  watched.due_since = std::min(watched.due_since, now);
  const bool has_waited = now - watched.due_since >= (is_log ? kLogWaitMax : kStateWaitMax);
  // A mass deletion can outlast a compaction, whose pause would hold its remainder for hours.
  const bool is_remainder = is_quiet && has_new_deletions && !range;
  const bool is_paused = now < watched.not_before && !is_remainder;
  if ((!is_quiet && !has_waited) || is_paused || BytesToRewrite(counts, range) > spare_bytes_()) {
    return;
  }
  const auto start = std::chrono::steady_clock::now();
  CompactFamily(database_, family, range);
  watched.due_since = kNever;
  watched.not_before = now + (1 + kPauseFactor) * (std::chrono::steady_clock::now() - start);
}

// A view, such as a backup's, keeps the rows that were deleted after it was opened.
bool TombstoneCompactor::HasOldView() const {
  std::uint64_t unix_seconds = 0;
  database_.rocks().GetIntProperty(rocksdb::DB::Properties::kOldestSnapshotTime, &unix_seconds);
  const std::chrono::system_clock::time_point opened_at{std::chrono::seconds(unix_seconds)};
  return unix_seconds != 0 && std::chrono::system_clock::now() - opened_at > kOldViewAge;
}

// RocksDB before 8.7 can miss that a compaction is needed, and notices only at the next flush. A
// group whose writes wait causes none.
void TombstoneCompactor::WakeCompactions(const Family& family) {
  rocksdb::DB& rocks = database_.rocks();
  std::uint64_t running = 0;
  rocks.GetIntProperty(rocksdb::DB::Properties::kNumRunningCompactions, &running);
  if (running > 0 || MeasureBacklog(rocks, family.handle()) != Backlog::kFull) return;
  // No file has this key, so nothing is marked, but the scores are computed again.
  const rocksdb::Slice no_key;
  rocks.SuggestCompactRange(family.handle(), &no_key, &no_key).PermitUncheckedError();
}

}  // namespace seshat
