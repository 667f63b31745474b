#include "stores/rocks_state_store.h"

#include <rocksdb/write_batch.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <iterator>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "db/table_files.h"
#include "rows/table_view.h"
#include "seshat/base/check.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "seshat/ports/read_ahead.h"

namespace seshat {
namespace {

constexpr std::size_t kOpOverheadBytes = 24;
// Reading a thread's CPU time is a system call, which would be a large part of a small batch.
constexpr std::chrono::milliseconds kRedoSampleInterval{1};
// The CPU time of a lookup in RocksDB with an empty block cache.
constexpr std::chrono::microseconds kColdReadTime{20};

void NotifyIfWaited(const Result<Lookup>& row, const DiskWait& wait) {
  if (row && row->has_waited && wait.store.ReaderIfDiskBound() != nullptr) {
    DiskWaitHook::Notify(wait);
  }
}

// A view that keeps its family.
// Threads: thread-safe.
class HeldView final : public StateView {
 public:
  HeldView(const StateStore& store, GroupId group, std::shared_ptr<const Family> family)
      : store_(store), group_(group), family_(std::move(family)), view_(family_->rows().View()) {}

  Result<Lookup> Get(std::string_view key, ReadTier tier) const override {
    Result<Lookup> row = view_->Get(key, tier);
    NotifyIfWaited(row, {store_, group_, key});
    return row;
  }
  Status Scan(std::string_view first, std::string_view end,
              const RowVisitor& visit) const override {
    return view_->Scan(first, end, visit);
  }

 private:
  const StateStore& store_;
  const GroupId group_;
  const std::shared_ptr<const Family> family_;
  const std::shared_ptr<const TableView> view_;
};

std::unexpected<Error> NodeIsStopping() {
  return MakeError(ErrorCode::kIo, "the node is stopping");
}

// Of this thread, on a processor.
std::chrono::nanoseconds ThreadTime() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

void AddOps(std::span<const StateOp> ops, rocksdb::ColumnFamilyHandle* family,
            rocksdb::WriteBatch& out) {
  for (const StateOp& op : ops) {
    const rocksdb::Status added =
        op.value ? out.Put(family, op.key, *op.value) : out.Delete(family, op.key);
    SESHAT_CHECK(added.ok());
  }
}

Status ScanPrefix(const TableView& view, std::string_view prefix, const RowVisitor& visit) {
  std::string end(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
  if (end.empty()) return view.ScanFrom(prefix, std::nullopt, visit);
  end.back() = static_cast<char>(end.back() + 1);
  return view.Scan(prefix, end, visit);
}

// Calls `visit` with the key of each row that `batch` erases by a prefix, once and in ascending
// order, until it returns false. Range deletions cannot be used (docs/design.md#rocksdb).
// Errors: kCorruption, kIo (the node is stopping).
template <typename Visitor>
Status VisitErased(const Family& family, const StateBatch& batch, const Visitor& visit) {
  if (batch.erased_prefixes.empty()) return {};
  std::vector<std::string_view> prefixes(batch.erased_prefixes.begin(),
                                         batch.erased_prefixes.end());
  std::ranges::sort(prefixes);
  const std::shared_ptr<const TableView> view = family.rows().View();
  std::optional<std::string_view> previous;
  bool goes_on = true;
  for (const std::string_view prefix : prefixes) {
    if (!goes_on || (previous && prefix.starts_with(*previous))) continue;
    previous = prefix;
    SESHAT_TRY(ScanPrefix(*view, prefix, [&](std::string_view key, std::string_view) {
      goes_on = HasPrefixOf(batch.kept_prefixes, key) || visit(key);
      return goes_on;
    }));
  }
  return {};
}

// Merges the erasures of `batch` with its operations, which take precedence.
Status AddInKeyOrder(const Family& family, const StateBatch& batch, TableFiles& files) {
  std::map<std::string_view, RowValue> ops;
  for (const StateOp& op : batch.ops) ops[op.key] = op.value;
  const auto add = [&](std::string_view key, RowValue value) {
    family.rows().Forget(key);
    if (!value) family.deleted_keys().Add(key);
    return files.Add(key, value);
  };
  auto op = ops.begin();
  Status added;
  SESHAT_TRY(VisitErased(family, batch, [&](std::string_view key) {
    for (; added && op != ops.end() && op->first < key; ++op) added = add(op->first, op->second);
    if (added && (op == ops.end() || op->first != key)) added = add(key, std::nullopt);
    return added.has_value();
  }));
  for (; added && op != ops.end(); ++op) added = add(op->first, op->second);
  return added;
}

}  // namespace

Result<Lookup> RocksStateStore::Get(GroupId group, std::string_view key, ReadTier tier) const {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  Result<Lookup> row = families == nullptr
                           ? Result<Lookup>(UnknownGroup(group))
                           : families->family(FamilyKind::kKv)->rows().Get(key, tier);
  NotifyIfWaited(row, {*this, group, key});
  return row;
}

ParallelReader* RocksStateStore::ReaderIfDiskBound() const {
  return meter_ != nullptr && meter_->IsDiskBound() ? &readers_ : nullptr;
}

void RocksStateStore::Prefetch(GroupId group, std::span<const std::string> keys) const {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families != nullptr) families->family(FamilyKind::kKv)->rows().Prefetch(keys);
}

Result<std::unique_ptr<StateView>> RocksStateStore::View(GroupId group) const {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  if (families == nullptr) return UnknownGroup(group);
  return std::make_unique<HeldView>(*this, group, families->family(FamilyKind::kKv));
}

void RocksStateStore::Write(GroupId group, StateBatch batch) {
  const std::shared_ptr<const GroupFamilies> families = database_.Find(group);
  SESHAT_CHECK_MSG(families != nullptr, "a write to the state of an unknown group");
  const std::shared_ptr<const Family>& family = families->family(FamilyKind::kKv);
  StopSwitch& stop = database_.stop();
  // What is not written must not be published as applied, or a read would miss it.
  if (stop.stopped()) return stop.AwaitStop();
  const Status written = batch.clear_all_but_prefix ? WriteToNextGeneration(*families, batch)
                                                    : WriteToFamily(group, *family, batch);
  if (!written) {
    stop.Stop(written.error());
  } else if (!batch.clear_all_but_prefix) {  // a new generation is synced, and has no dirty rows
    if (batch.is_durable) WriteOut(database_, *family);
    BoundRedo(family);
    write_out_.KeepLimit();
  }
  if (stop.stopped()) stop.AwaitStop();
}

Status RocksStateStore::WriteToFamily(GroupId group, const Family& family, StateBatch& batch) {
  std::vector<StateOp> erasures;
  std::size_t erasure_bytes = 0;
  SESHAT_TRY(VisitErased(family, batch, [&](std::string_view key) {
    erasures.push_back({.key = std::string(key), .value = std::nullopt});
    erasure_bytes += kOpOverheadBytes + key.size();
    return erasure_bytes <= erasure_bytes_max_;
  }));
  if (erasure_bytes > erasure_bytes_max_) return WriteAsTableFiles(family, batch);
  batch.ops.insert(batch.ops.begin(), std::move_iterator(erasures.begin()),
                   std::move_iterator(erasures.end()));
  std::size_t bytes = 0;
  for (const StateOp& op : batch.ops) {
    if (!op.value) family.deleted_keys().Add(op.key);
    bytes += kOpOverheadBytes + op.key.size() + (op.value ? op.value->size() : 0);
  }
  family.throttle().OnWritten(bytes);
  // A start reads who the members are before their log is applied: that is in both logs.
  if (group == kSystemGroup) return WriteThroughLog(family, batch.ops);
  family.rows().Write(std::move(batch.ops));
  return {};
}

Status RocksStateStore::WriteThroughLog(const Family& family, std::span<const StateOp> ops) {
  rocksdb::WriteBatch out;
  AddOps(ops, family.handle(), out);
  return family.rows().WriteAround([&]() -> Status {
    for (const StateOp& op : ops) family.rows().Forget(op.key);
    if (!database_.Write(out, "cannot write applied state")) return NodeIsStopping();
    return {};
  });
}

Status RocksStateStore::WriteAsTableFiles(const Family& family, const StateBatch& batch) {
  // The files are durable at once, so all earlier batches must be.
  if (!WriteOut(database_, family)) return NodeIsStopping();
  return family.rows().WriteAround([&]() -> Status {
    TableFiles files(database_, family);
    SESHAT_TRY(AddInKeyOrder(family, batch, files));
    SESHAT_TRY(files.Finish());
    SESHAT_TRY(files.IngestInto(family, /*is_in_use=*/true));
    writer_.RecordSync();
    return {};
  });
}

Status RocksStateStore::WriteToNextGeneration(const GroupFamilies& current,
                                              const StateBatch& batch) {
  SESHAT_TRY_ASSIGN(
      std::shared_ptr<const Family> made,
      database_.MakeNextGeneration({.group = current.group, .kind = FamilyKind::kKv}));
  rocksdb::ColumnFamilyHandle* const family = made->handle();
  std::shared_ptr<const GroupFamilies> next =
      Database::WithFamily(current, FamilyKind::kKv, std::move(made));

  rocksdb::WriteBatch out;
  const Family& old = *current.family(FamilyKind::kKv);
  const auto keep = [&](std::string_view key, std::string_view value) {
    const auto erases = [&](const std::string& erased) { return key.starts_with(erased); };
    if (std::ranges::none_of(batch.erased_prefixes, erases) ||
        HasPrefixOf(batch.kept_prefixes, key)) {
      SESHAT_CHECK(out.Put(family, key, value).ok());
    }
    return true;
  };
  SESHAT_TRY(ScanPrefix(*old.rows().View(), batch.clear_all_but_prefix.value_or(""), keep));
  AddOps(batch.ops, family, out);
  database_.AddMapRow(*next, FamilyKind::kKv, out);
  const MutexLock changes(database_.family_changes());
  // Synced before the old family goes: until then a restart must still find it.
  if (!database_.Write(out, "cannot change the family map") || !database_.Sync()) {
    return NodeIsStopping();
  }
  writer_.RecordSync();
  database_.Publish(std::move(next));
  database_.Drop(old);
  reaper_.Add(current.family(FamilyKind::kKv));
  return {};
}

void RocksStateStore::BoundRedo(const std::shared_ptr<const Family>& family) {
  thread_local std::chrono::steady_clock::time_point next_sample;
  const auto time = std::chrono::steady_clock::now();
  if (time < next_sample) return;
  next_sample = time + kRedoSampleInterval;
  // What the thread has done since the last sample was to apply this batch, or others like it.
  thread_local std::chrono::nanoseconds before = ThreadTime();
  const std::chrono::nanoseconds now = ThreadTime();
  family->redo_time() += now - std::exchange(before, now);
  // A replay begins with an empty table, so it also reads the rows that were found there.
  const auto reads_max = static_cast<std::uint64_t>(redo_time_max_ / kColdReadTime);
  if (family->redo_time() <= redo_time_max_ && !family->rows().IsReplayTooLong(reads_max)) return;
  family->redo_time() = {};
  write_out_.Request(family);
}

}  // namespace seshat
