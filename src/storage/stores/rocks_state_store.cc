#include "stores/rocks_state_store.h"

#include <fmt/core.h>
#include <rocksdb/snapshot.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "db/rocks_options.h"
#include "db/table_files.h"
#include "files/posix_file.h"
#include "seshat/base/check.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "stores/family_view.h"

namespace seshat {
namespace {

constexpr std::size_t kOpOverheadBytes = 24;
constexpr std::size_t kCachedBatchBytesMax = std::size_t{128} << 20;

// Of this thread, on a processor.
std::chrono::nanoseconds ThreadTime() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

void AddOps(const StateBatch& batch, rocksdb::ColumnFamilyHandle* family,
            rocksdb::WriteBatch& out) {
  for (const StateOp& op : batch.ops) {
    const rocksdb::Status added =
        op.value ? out.Put(family, op.key, *op.value) : out.Delete(family, op.key);
    SESHAT_CHECK(added.ok());
  }
}

// Calls `visit` with the key of each row that `batch` erases by a prefix, once and in ascending
// order, until it returns false. Range deletions cannot be used (docs/design.md#rocksdb).
// Errors: kCorruption, kIo (the node is stopping).
template <typename Visitor>
Status VisitErased(Database& database, const Family& family, const StateBatch& batch,
                   const Visitor& visit) {
  std::vector<std::string_view> prefixes(batch.erased_prefixes.begin(),
                                         batch.erased_prefixes.end());
  std::ranges::sort(prefixes);
  std::optional<std::string_view> previous;
  for (const std::string_view prefix : prefixes) {
    if (previous && prefix.starts_with(*previous)) continue;
    previous = prefix;
    // Without a bound the iterator would step over all tombstones behind the prefix.
    std::string end(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
    if (!end.empty()) end.back() = static_cast<char>(end.back() + 1);
    const rocksdb::Slice upper_bound(end);
    rocksdb::ReadOptions options = IterationOptions();
    options.fill_cache = false;
    if (!end.empty()) options.iterate_upper_bound = &upper_bound;
    const std::unique_ptr<rocksdb::Iterator> row(
        database.rocks().NewIterator(options, family.handle()));
    for (row->Seek(prefix); row->Valid(); row->Next()) {
      const std::string_view key = row->key().ToStringView();
      if (!HasPrefixOf(batch.kept_prefixes, key) && !visit(key)) return {};
    }
    if (!row->status().ok()) {
      return database.ReadFailed(row->status(), "cannot read the rows to erase");
    }
  }
  return {};
}

// Merges the erasures of `batch` with its operations, which take precedence.
Status AddInKeyOrder(Database& database, const Family& family, const StateBatch& batch,
                     TableFiles& files) {
  std::map<std::string_view, std::optional<std::string_view>> ops;
  for (const StateOp& op : batch.ops) {
    ops[op.key] = op.value ? std::optional<std::string_view>(*op.value) : std::nullopt;
  }
  auto op = ops.begin();
  Status added;
  SESHAT_TRY(VisitErased(database, family, batch, [&](std::string_view key) {
    for (; added && op != ops.end() && op->first < key; ++op)
      added = files.Add(op->first, op->second);
    if (added && (op == ops.end() || op->first != key)) added = files.Add(key, std::nullopt);
    family.deleted_keys().Add(key);
    return added.has_value();
  }));
  for (; added && op != ops.end(); ++op) added = files.Add(op->first, op->second);
  return added;
}

}  // namespace

Result<Lookup> RocksStateStore::Get(GroupId group, std::string_view key, ReadTier tier) const {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families == nullptr) return UnknownGroup(group);
  RowCache& cache = families->family(FamilyKind::kKv)->rows();
  std::uint64_t ticket = 0;
  if (std::optional<Lookup> row = cache.Find(key, ticket)) return *std::move(row);
  const FamilyView latest(&database_.stop(), database_.rocks(), families->handle(FamilyKind::kKv));
  Result<Lookup> row = latest.Get(key, tier);
  if (row && row->outcome != Lookup::Outcome::kWouldBlock) cache.Add(key, *row, ticket);
  return row;
}

Result<std::unique_ptr<StateView>> RocksStateStore::View(GroupId group) const {
  std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families == nullptr) return UnknownGroup(group);
  rocksdb::ColumnFamilyHandle* const family = families->handle(FamilyKind::kKv);
  return std::make_unique<FamilyView>(&database_.stop(), database_.rocks(), family,
                                      std::move(families), database_.rocks().GetSnapshot());
}

void RocksStateStore::Write(GroupId group, StateBatch batch) {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  SESHAT_CHECK_MSG(families != nullptr, "a write to the state of an unknown group");
  if (batch.clear_all_but_prefix) {
    WriteToNextGeneration(*families, batch);
    if (database_.stop().stopped()) database_.stop().AwaitStop();
    return;
  }
  const Family& family = *families->family(FamilyKind::kKv);
  // What is not written must not be published as applied, or a read would miss it.
  if (!WriteAtomically(group, family, batch)) return database_.stop().AwaitStop();
  for (const StateOp& op : batch.ops) {
    if (!op.value) family.deleted_keys().Add(op.key);
  }
  if (batch.is_durable) {
    database_.Flush(family, true);
    if (database_.stop().stopped()) return database_.stop().AwaitStop();
  } else {
    BoundRedo(family);
  }
}

bool RocksStateStore::WriteAtomically(GroupId group, const Family& family, StateBatch& batch) {
  std::size_t bytes = kOpOverheadBytes;
  for (const StateOp& op : batch.ops) {
    bytes += kOpOverheadBytes + op.key.size() + (op.value ? op.value->size() : 0);
  }
  rocksdb::WriteBatch out(bytes);
  std::size_t erasure_bytes = 0;
  std::vector<std::string> erased;
  const Status listed = VisitErased(database_, family, batch, [&](std::string_view key) {
    erased.emplace_back(key);
    erasure_bytes += kOpOverheadBytes + key.size();
    return erasure_bytes <= erasure_bytes_max_;
  });
  if (!listed) return false;
  if (erasure_bytes > erasure_bytes_max_) {
    const Status written = WriteAsTableFiles(group, family, batch);
    if (!written) database_.stop().Stop(written.error());
    return written.has_value();
  }
  for (const std::string& key : erased) {
    SESHAT_CHECK(out.Delete(family.handle(), key).ok());
    family.deleted_keys().Add(key);
  }
  AddOps(batch, family.handle(), out);
  if (bytes > kCachedBatchBytesMax) {
    // The memtable is about to hold a third copy. The cache is emptied instead of being updated.
    for (StateOp& op : batch.ops) {
      if (op.value) std::string().swap(*op.value);
    }
    family.rows().BeginChange({.clear_all_but_prefix = {}, .erased_prefixes = {""}, .ops = {}});
  } else {
    family.rows().BeginChange(batch);
  }
  // A start reads who the members are before their log is applied: that is in both logs.
  const bool is_written = group == kSystemGroup ? database_.Write(out, "cannot write applied state")
                                                : database_.WriteApplied(out);
  if (is_written) family.rows().EndChange();
  return is_written;
}

Status RocksStateStore::WriteAsTableFiles(GroupId group, const Family& family,
                                          const StateBatch& batch) {
  const std::filesystem::path folder = incoming_dir_ / fmt::format("{}-erasure", group.value());
  SESHAT_TRY(MakeFolder(folder));
  TableFiles files(database_, folder);
  SESHAT_TRY(AddInKeyOrder(database_, family, batch, files));
  SESHAT_TRY(files.Finish());
  // The files are durable at once, so all earlier batches must be.
  database_.Flush(family, true);
  if (database_.stop().stopped()) return MakeError(ErrorCode::kIo, "the node is stopping");
  family.rows().BeginChange(batch);
  SESHAT_TRY(files.IngestInto(family, /*is_in_use=*/true));
  family.rows().EndChange();
  writer_.RecordSync();
  return RemoveFolder(folder);
}

void RocksStateStore::BoundRedo(const Family& family) {
  // What the thread has done since its last batch was to apply this one.
  thread_local std::chrono::nanoseconds before = ThreadTime();
  const std::chrono::nanoseconds now = ThreadTime();
  family.redo_time() += now - std::exchange(before, now);
  if (family.redo_time() <= redo_time_max_) return;
  family.redo_time() = {};
  database_.Flush(family, false);
}

void RocksStateStore::WriteToNextGeneration(const GroupFamilies& current, const StateBatch& batch) {
  if (database_.stop().stopped()) return;
  Result<std::shared_ptr<const Family>> made =
      database_.MakeNextGeneration({.group = current.group, .kind = FamilyKind::kKv});
  if (!made) return;  // the node is stopping
  rocksdb::ColumnFamilyHandle* const family = (*made)->handle();
  std::shared_ptr<const GroupFamilies> next =
      Database::WithFamily(current, FamilyKind::kKv, *std::move(made));

  rocksdb::WriteBatch out;
  const std::string& prefix = *batch.clear_all_but_prefix;
  const std::unique_ptr<rocksdb::Iterator> kept(
      database_.rocks().NewIterator(IterationOptions(), current.handle(FamilyKind::kKv)));
  for (kept->Seek(prefix); kept->Valid() && kept->key().starts_with(prefix); kept->Next()) {
    const auto erases = [&](const std::string& erased) { return kept->key().starts_with(erased); };
    if (std::ranges::any_of(batch.erased_prefixes, erases) &&
        !HasPrefixOf(batch.kept_prefixes, kept->key().ToStringView())) {
      continue;
    }
    SESHAT_CHECK(out.Put(family, kept->key(), kept->value()).ok());
  }
  if (!kept->status().ok()) {
    static_cast<void>(database_.ReadFailed(kept->status(), "cannot read the rows to keep"));
    return;
  }
  AddOps(batch, family, out);
  database_.AddMapRow(*next, FamilyKind::kKv, out);
  const MutexLock changes(database_.family_changes());
  // Synced before the old family goes: until then a restart must still find it.
  if (!database_.Write(out, "cannot change the family map") || !database_.Sync()) return;
  writer_.RecordSync();
  database_.Publish(std::move(next));
  database_.Drop(*current.family(FamilyKind::kKv));
}

}  // namespace seshat
