#include "stores/rocks_log_store.h"

#include <fmt/core.h>
#include <rocksdb/convenience.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "db/family_layout.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::uint64_t kRemovedInABatch = 1000;

std::unexpected<Error> NotInLog(GroupId group, LogIndex index) {
  return MakeError(ErrorCode::kNotFound, fmt::format("record {} is not in the log of group {}",
                                                     index.value(), group.value()));
}

std::string TombstoneKey(GroupId group) {
  return fmt::format("{}{}", kTombstoneRowPrefix, group.value());
}

rocksdb::ReadOptions LogReadOptions() {
  rocksdb::ReadOptions options = IterationOptions();
  options.fill_cache = false;  // a follower that catches up must not push out clients' data
  return options;
}

// In table files.
std::uint64_t RecordBytes(rocksdb::DB& rocks, const Family& log, LogIndex first, LogIndex end) {
  const LogKey first_key(first);
  const LogKey end_key(end);
  const rocksdb::Range range(first_key.view(), end_key.view());
  std::uint64_t bytes = 0;
  rocks.GetApproximateSizes(log.handle(), &range, 1, &bytes).PermitUncheckedError();
  return bytes;
}

}  // namespace

std::unexpected<Error> RocksLogStore::Corrupt(const GroupFamilies& families,
                                              std::string_view what) const {
  return MakeError(
      ErrorCode::kCorruption,
      fmt::format("{}, family {}: {}", database_.path().string(),
                  FamilyName({.group = families.group, .kind = FamilyKind::kLog}), what));
}

Status RocksLogStore::AddGroupsToWriter() {
  for (const GroupId group : database_.Groups()) {
    const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
    SESHAT_TRY_ASSIGN(LogIndex first, ReadFirstIndex(*families));
    SESHAT_TRY_ASSIGN(LogIndex last, ReadLastIndex(*families, first));
    writer_.AddGroup(*families, first, last.Next());
  }
  return {};
}

Status RocksLogStore::CreateGroup(GroupId group, std::string snapshot_row) {
  const MutexLock lock(create_mutex_);
  SESHAT_TRY_ASSIGN(std::shared_ptr<const GroupFamilies> families, database_.MakeGroup(group));
  rocksdb::WriteBatch batch;
  rocksdb::ColumnFamilyHandle* const state = families->handle(FamilyKind::kState);
  SESHAT_CHECK(batch.Put(state, kSnapshotRow, snapshot_row).ok());
  SESHAT_CHECK(batch.Put(state, kLogStartRow, EncodeLogStart(LogIndex(1))).ok());
  SESHAT_TRY_ASSIGN(const std::optional<std::string> tombstone,
                    database_.ReadRow(database_.default_family(), TombstoneKey(group)));
  if (tombstone) {
    SESHAT_CHECK(batch.Put(state, kStateRow, *tombstone).ok());
    SESHAT_CHECK(batch.Delete(database_.default_family(), TombstoneKey(group)).ok());
  }
  for (const FamilyKind kind : kFamilyKinds) database_.AddMapRow(*families, kind, batch);
  const MutexLock changes(database_.family_changes());
  if (!database_.Write(batch, "cannot create a group") || !database_.Sync()) {
    return MakeError(ErrorCode::kIo, fmt::format("cannot create group {}", group.value()));
  }
  writer_.RecordSync();
  writer_.AddGroup(*families, LogIndex(1), LogIndex(1));
  database_.Publish(std::move(families));
  return {};
}

Status RocksLogStore::DropGroup(GroupId group, std::string tombstone) {
  const MutexLock lock(create_mutex_);
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families == nullptr) return UnknownGroup(group);
  rocksdb::WriteBatch batch;
  SESHAT_CHECK(batch.Put(database_.default_family(), TombstoneKey(group), tombstone).ok());
  if (!database_.DropGroup(*families, batch)) {
    return MakeError(ErrorCode::kIo, fmt::format("cannot drop group {}", group.value()));
  }
  writer_.RecordSync();
  const MutexLock clearing(cleared_mutex_);  // RemoveCompacted may still ask the writer
  cleared_.erase(group);
  writer_.RemoveGroup(group);
  return {};
}

Result<LogContents> RocksLogStore::Load(GroupId group) {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families == nullptr) return UnknownGroup(group);
  rocksdb::ColumnFamilyHandle* const state = families->handle(FamilyKind::kState);
  LogContents contents;
  SESHAT_TRY_ASSIGN(contents.state_row, database_.ReadRow(state, kStateRow));
  SESHAT_TRY_ASSIGN(contents.snapshot_row, database_.ReadRow(state, kSnapshotRow));
  SESHAT_TRY_ASSIGN(contents.first_index, ReadFirstIndex(*families));
  SESHAT_TRY_ASSIGN(contents.last_index, ReadLastIndex(*families, contents.first_index));
  if (contents.last_index < contents.first_index) return contents;
  // Read reports any later gap, but takes a missing first record for one that was compacted.
  SESHAT_TRY_ASSIGN(
      const std::optional<std::string> first,
      database_.ReadRow(families->handle(FamilyKind::kLog), LogKey(contents.first_index).view()));
  if (first) return contents;
  return Corrupt(*families, fmt::format("record {} is missing", contents.first_index.value()));
}

Result<LogIndex> RocksLogStore::ReadFirstIndex(const GroupFamilies& families) {
  SESHAT_TRY_ASSIGN(std::optional<std::string> row,
                    database_.ReadRow(families.handle(FamilyKind::kState), kLogStartRow));
  if (!row) return Corrupt(families, "the row log_start is missing");
  Result<LogIndex> first = DecodeLogStart(*row);
  if (!first) return Corrupt(families, first.error().message());
  return first;
}

Result<LogIndex> RocksLogStore::ReadLastIndex(const GroupFamilies& families, LogIndex first) {
  const std::unique_ptr<rocksdb::Iterator> it(
      database_.rocks().NewIterator(LogReadOptions(), families.handle(FamilyKind::kLog)));
  it->SeekToLast();
  if (!it->status().ok()) return database_.ReadFailed(it->status(), "cannot read a log's end");
  if (!it->Valid()) return first.Previous();
  const std::optional<LogIndex> last = LogKey::Parse(it->key().ToStringView());
  if (!last) return Corrupt(families, "a key that is no log index");
  return std::max(*last, first.Previous());
}

Result<std::vector<LogRecord>> RocksLogStore::Read(GroupId group, LogIndex first, LogIndex end,
                                                   std::size_t bytes_max) {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families == nullptr) return UnknownGroup(group);
  const LogKey end_key(end);
  const rocksdb::Slice upper_bound(end_key.view());
  rocksdb::ReadOptions options = LogReadOptions();
  options.iterate_upper_bound = &upper_bound;
  const std::unique_ptr<rocksdb::Iterator> it(
      database_.rocks().NewIterator(options, families->handle(FamilyKind::kLog)));
  // Some records before the start may still be there, with gaps. The start is read after the
  // iterator is made, so that it covers all removals that the iterator sees.
  if (first < writer_.DurableStartOf(group).first_index) return NotInLog(group, first);

  std::vector<LogRecord> records;
  std::size_t bytes = 0;
  LogIndex expected = first;
  for (it->Seek(LogKey(first).view()); it->Valid(); it->Next(), expected = expected.Next()) {
    if (LogKey::Parse(it->key().ToStringView()) != expected) {
      if (records.empty()) break;
      return Corrupt(*families, fmt::format("record {} is missing", expected.value()));
    }
    bytes += it->value().size();
    if (!records.empty() && bytes > bytes_max) break;
    records.push_back(LogRecord{.index = expected, .value = it->value().ToString()});
  }
  if (!it->status().ok()) return database_.ReadFailed(it->status(), "cannot read a log");
  if (records.empty()) return NotInLog(group, first);
  return records;
}

void RocksLogStore::RemoveCompacted(GroupId group) {
  const MutexLock lock(cleared_mutex_);
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families == nullptr) return;  // dropped meanwhile
  const Family& log = *families->family(FamilyKind::kLog);
  const LogWriter::DurableStart start = writer_.DurableStartOf(group);
  // An installation is replacing the log: the new one has nothing to remove.
  if (start.generation != log.generation()) return;

  if (!RemoveFiles(log, start.first_index)) return;
  // Tombstones share a file with the newest records, so compacting them rewrites the whole log.
  // Unless that frees more than it copies, the remaining records go later, with their file.
  rocksdb::DB& rocks = database_.rocks();
  if (RecordBytes(rocks, log, LogIndex(0), start.first_index) <
      RecordBytes(rocks, log, start.first_index, LogIndex(UINT64_MAX))) {
    return;
  }

  Cleared& cleared = cleared_[group];
  if (cleared.generation != log.generation()) cleared = {.generation = log.generation(), .end = {}};
  const std::unique_ptr<rocksdb::Iterator> it(rocks.NewIterator(LogReadOptions(), log.handle()));
  it->Seek(LogKey(cleared.end).view());
  if (!it->status().ok()) {
    static_cast<void>(database_.ReadFailed(it->status(), "cannot read a log's beginning"));
    return;
  }
  const std::optional<LogIndex> oldest =
      it->Valid() ? LogKey::Parse(it->key().ToStringView()) : start.first_index;
  if (!oldest) {
    return database_.stop().Stop(Corrupt(*families, "a key that is no log index").error());
  }
  if (RemoveRecords(log, *oldest, start.first_index)) cleared.end = start.first_index;
}

bool RocksLogStore::RemoveFiles(const Family& log, LogIndex end) {
  if (database_.stop().stopped()) return false;
  const LogKey end_key(end);
  const rocksdb::Slice upper_bound(end_key.view());
  const rocksdb::Status removed = rocksdb::DeleteFilesInRange(
      &database_.rocks(), log.handle(), nullptr, &upper_bound, /*include_end=*/false);
  if (removed.ok() || removed.IsColumnFamilyDropped()) return true;
  database_.stop().Stop(ErrorFrom(removed, "cannot remove a log's files"));
  return false;
}

bool RocksLogStore::RemoveRecords(const Family& log, LogIndex first, LogIndex end) {
  // Meanwhile an installation may drop the family, and that is no reason to stop.
  rocksdb::WriteOptions options;
  options.ignore_missing_column_families = true;
  while (first < end) {
    const LogIndex batch_end(std::min(end.value(), first.value() + kRemovedInABatch));
    rocksdb::WriteBatch batch;
    for (; first < batch_end; first = first.Next()) {
      SESHAT_CHECK(batch.Delete(log.handle(), LogKey(first).view()).ok());
      log.deleted_keys().Add(LogKey(first).view());
    }
    if (!database_.Write(batch, "cannot remove log records", options)) return false;
  }
  return true;
}

}  // namespace seshat
