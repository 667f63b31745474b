#include "rows/row_table.h"

#include <xxhash.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <ranges>
#include <thread>
#include <utility>

#include "rows/new_range.h"
#include "rows/table_view.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// I/O threads take the mutex, so each hold is bounded: by these for a batch, and else in rows or
// in steps of the clock.
constexpr std::size_t kShortWriteRowsMax = 8192;
constexpr std::size_t kShortWriteBytesMax = std::size_t{1} << 20;
constexpr std::size_t kRowsPerHold = 256;
constexpr std::size_t kClockStepsPerHold = 1024;
// Sharing a shorter row would cost more than copying it.
constexpr std::size_t kCopiedBytesMax = 512;

constexpr std::size_t kPrefetchedRows = 32;
constexpr std::size_t kCachedValueBytesMax = std::size_t{1} << 20;
// A larger value leaves memory when it is written out, until somebody reads it.
constexpr std::size_t kKeptValueBytesMax = std::size_t{14} << 10;
constexpr std::size_t kAgingCallsPerRound = 32;

RowData Share(const RowRef& row) {
  struct Shared {
    RowRef row;
    std::string_view value;
  };
  auto shared = std::make_shared<const Shared>(row, row->value().value_or(""));
  const std::string_view* const value = &shared->value;
  return RowData(std::shared_ptr<const std::string_view>(std::move(shared), value));
}

Result<Lookup> LookupOf(const RowRef& row, ReadTier tier) {
  Result<Lookup> lookup;
  const RowValue value = row->value();
  if (!value) return lookup;
  if (value->size() > RowBytesMaxOf(tier)) {
    lookup->outcome = Lookup::Outcome::kWouldBlock;
    return lookup;
  }
  lookup->outcome = Lookup::Outcome::kFound;
  lookup->value = value->size() <= kCopiedBytesMax ? RowData::CopyToChange(*value) : Share(row);
  return lookup;
}

// Null if the result is not to be cached.
RowRef RowToCache(std::string_view key, const Result<Lookup>& read) {
  if (!read || read->outcome == Lookup::Outcome::kWouldBlock) return {};
  if (read->outcome == Lookup::Outcome::kNotFound) return TableRow::New(key, std::nullopt);
  return read->value.size() <= kCachedValueBytesMax ? TableRow::New(key, read->value.view())
                                                    : RowRef();
}

// Deleted rows and those of indexes, which have no value, are rarely looked up.
bool IsWorthKeeping(const TableRow& row) {
  const std::size_t bytes = row.value().value_or("").size();
  return bytes > 0 && bytes <= kKeptValueBytesMax;
}

std::size_t BytesOf(const StateOp& op) {
  return op.key.size() + (op.value ? op.value->size() : 0);
}

// Enough to evict as much as was added, if the other rows are small and some were used.
std::size_t ClockStepsFor(std::size_t bytes) {
  return std::min(32 + (bytes / 16), kClockStepsPerHold);
}

// The mutex is not fair: a loop takes it again before a waiting thread has woken up. Loops in the
// background call this before each hold, with the number of holds so far.
void LetWaitersIn(std::size_t holds) {
  constexpr std::size_t kHoldsPerPause = 8;
  if ((holds + 1) % kHoldsPerPause == 0) std::this_thread::sleep_for(std::chrono::microseconds(50));
}

}  // namespace

RowTable::RowTable(const StoredRows& stored, std::shared_ptr<RowMemory> memory)
    : stored_(stored), memory_(std::move(memory)) {}

RowTable::~RowTable() {
  const MutexLock lock(mutex_);
  SESHAT_CHECK(views_.empty());
  memory_->Update(reported_, {});
}

std::uint32_t RowTable::HashOf(std::string_view key) const {
  return static_cast<std::uint32_t>(
      XXH3_64bits_withSeed(key.data(), key.size(), memory_->hash_seed()));
}

// --- Reads

Result<Lookup> RowTable::Get(std::string_view key, ReadTier tier) {
  const std::uint32_t hash = HashOf(key);
  while (true) {
    std::shared_ptr<TableView> view;
    std::uint64_t written = 0;
    std::uint64_t long_writes = 0;
    {
      const MutexLock lock(mutex_);
      if (before_long_write_ != nullptr) {
        view = before_long_write_;
      } else if (Slot* const slot = rows_.Find(hash, key)) {
        slot->is_used = true;
        return LookupOf(slot->row, tier);
      } else if (IsKnownAbsent(hash)) {
        return Lookup();
      }
      written = written_version_;
      long_writes = long_writes_;
    }
    if (view != nullptr) return view->Get(key, tier);
    Result<Lookup> read = probes_.Get(stored_, key, tier);
    RowRef row = RowToCache(key, read);
    const MutexLock lock(mutex_);
    if (read && long_writes != long_writes_) continue;  // it may have seen an unfinished write
    Cache(hash, std::move(row), written);
    return read;
  }
}

Result<Lookup> RowTable::GetFor(const TableView& view, std::string_view key, ReadTier tier) {
  const std::uint32_t hash = HashOf(key);
  {
    const MutexLock lock(mutex_);
    if (const RowRef* const row = FindFor(view, hash, key, /*counts_as_use=*/true)) {
      return LookupOf(*row, tier);
    }
    if (view.position_.written_version == written_version_ && IsKnownAbsent(hash) &&
        rows_.Find(hash, key) == nullptr) {
      return Lookup();
    }
  }
  Result<Lookup> read = probes_.Get(view.Stored(), key, tier);
  RowRef row = RowToCache(key, read);
  const MutexLock lock(mutex_);
  Cache(hash, std::move(row), view.position_.written_version);
  return read;
}

// A row that is not in the table has not changed since the last write-out.
void RowTable::Cache(std::uint32_t hash, RowRef row, std::uint64_t written) {
  if (row && !row->value()) ++absent_reads_;
  if (!row || written != written_version_ || before_long_write_ != nullptr) return;
  if (rows_.Find(hash, row->key()) != nullptr) return;
  const std::size_t bytes = row->memory();
  row->version = written;
  rows_.Insert({.row = std::move(row), .hash = hash, .is_used = true});
  row_bytes_ += bytes;
  Settle(ClockStepsFor(bytes));
}

void RowTable::Prefetch(std::span<const std::string> keys) {
  std::array<std::uint32_t, kPrefetchedRows> buffer{};
  while (!keys.empty()) {
    const auto hashes = std::span(buffer).first(std::min(buffer.size(), keys.size()));
    for (std::size_t i = 0; i < hashes.size(); ++i) hashes[i] = HashOf(keys[i]);
    keys = keys.subspan(hashes.size());
    const MutexLock lock(mutex_);
    rows_.Prefetch(hashes);
  }
}

// --- Views

std::shared_ptr<const TableView> RowTable::View() {
  const MutexLock lock(mutex_);
  return before_long_write_ != nullptr ? before_long_write_ : OpenView();
}

std::shared_ptr<TableView> RowTable::OpenView() {
  // A view that is destroyed takes the mutex, so nothing may throw once it exists.
  if (views_.size() == views_.capacity()) views_.reserve((2 * views_.size()) + 1);
  auto view = std::make_shared<TableView>(
      *this, TableView::Position{.version = version_,
                                 .written_version = written_version_,
                                 .changes = {frozen_.keys, changes_.keys}});
  views_.push_back(view.get());
  return view;
}

void RowTable::CloseView(TableView& view) {
  {
    const MutexLock lock(mutex_);
    std::erase(views_, &view);
  }
  for (std::span rest(view.retired_); !rest.empty();) {
    const auto step = rest.first(std::min(rest.size(), kRowsPerHold));
    rest = rest.subspan(step.size());
    const MutexLock lock(mutex_);
    for (const TableView::RetiredRow& retired : step) {
      if (TableView* const heir = ViewThatNeeds(*retired.row, view.position_.version)) {
        heir->retired_.push_back(retired);
        continue;
      }
      const auto is_it = [&](const RowRef& row) { return row.get() == retired.row; };
      row_bytes_ -= retired_.Erase(*retired_.FindIf(retired.hash, is_it))->memory();
    }
    Report();
  }
}

TableView* RowTable::ViewThatNeeds(const TableRow& row, std::uint64_t version) {
  for (TableView* const view : std::views::reverse(views_)) {
    if (view->position_.version <= version && view->Needs(row)) return view;
  }
  return nullptr;
}

void RowTable::RetireIfNeeded(const Slot& slot) {
  TableView* const view = ViewThatNeeds(*slot.row, version_);
  if (view == nullptr) return;
  retired_.Insert(slot);
  row_bytes_ += slot.row->memory();
  view->retired_.push_back({.hash = slot.hash, .row = slot.row.get()});
}

void RowTable::PinViews() {
  std::vector<std::shared_ptr<TableView>> views;  // outlives the lock, which a view's end takes
  {
    const MutexLock lock(mutex_);
    views.reserve(views_.size());
    for (TableView* const view : views_) views.push_back(view->weak_from_this().lock());
  }
  for (const std::shared_ptr<TableView>& view : views) {
    if (view != nullptr) view->Stored();
  }
}

const RowRef* RowTable::FindFor(const TableView& view, std::uint32_t hash, std::string_view key,
                                bool counts_as_use) {
  Slot* const slot = rows_.Find(hash, key);
  if (slot != nullptr && slot->row->version <= view.position_.version) {
    slot->is_used |= counts_as_use;
    return &slot->row;
  }
  const RowRef* newest = nullptr;
  retired_.FindIf(hash, [&](const RowRef& row) {
    const bool is_newer = newest == nullptr || row->version > (*newest)->version;
    if (is_newer && view.Needs(*row) && row->key() == key) newest = &row;
    return false;
  });
  return newest;
}

std::vector<RowRef> RowTable::FindAllFor(const TableView& view,
                                         std::span<const std::string_view> keys) {
  std::vector<RowRef> rows;
  if (keys.empty()) return rows;
  rows.reserve(keys.size());
  std::vector<std::uint32_t> hashes(keys.size());
  std::ranges::transform(keys, hashes.begin(), [&](std::string_view key) { return HashOf(key); });
  const MutexLock lock(mutex_);
  rows_.Prefetch(hashes);
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const RowRef* const row = FindFor(view, hashes[i], keys[i], /*counts_as_use=*/false);
    if (row != nullptr) rows.push_back(*row);
  }
  return rows;
}

// --- Writes

void RowTable::Write(std::vector<StateOp> ops) {
  std::size_t bytes = 0;
  for (const StateOp& op : ops) bytes += BytesOf(op);
  if (ops.size() > kShortWriteRowsMax || bytes > kShortWriteBytesMax) return WriteInSteps(ops);
  std::vector<std::uint32_t> hashes(ops.size());
  std::ranges::transform(ops, hashes.begin(), [&](const StateOp& op) { return HashOf(op.key); });
  const MutexLock lock(mutex_);
  for (std::size_t i = 0; i < ops.size(); ++i) {
    if (i % kPrefetchedRows == 0) {
      rows_.Prefetch(std::span(hashes).subspan(i, std::min(kPrefetchedRows, ops.size() - i)));
    }
    Put(hashes[i], ops[i].key, ops[i].value, {});
  }
  ++version_;
  Report();
}

void RowTable::WriteInSteps(std::span<StateOp> ops) {
  BeginLongWrite();
  std::vector<RowRef> rows;
  std::vector<std::uint32_t> hashes;
  while (!ops.empty()) {
    for (; !ops.empty() && rows.size() < kRowsPerHold; ops = ops.subspan(1)) {
      const StateOp op = std::move(ops.front());  // freed at once: the batch may be very large
      rows.push_back(TableRow::New(op.key, op.value));
      hashes.push_back(HashOf(op.key));
    }
    const MutexLock lock(mutex_);
    rows_.Prefetch(hashes);
    for (std::size_t i = 0; i < rows.size(); ++i) {
      Put(hashes[i], rows[i]->key(), rows[i]->value(), rows[i]);
    }
    rows.clear();
    hashes.clear();
  }
  EndLongWrite(/*is_stored=*/false);
}

Status RowTable::WriteAround(const std::function<Status()>& write) {
  SESHAT_CHECK(dirty().bytes == 0);
  BeginLongWrite();
  PinViews();
  Status written = write();
  EndLongWrite(/*is_stored=*/true);
  return written;
}

void RowTable::Forget(std::string_view key) {
  const std::uint32_t hash = HashOf(key);
  const MutexLock lock(mutex_);
  AddToFilter(hash);
  if (Slot* const slot = rows_.Find(hash, key)) Evict(*slot);
}

void RowTable::BeginLongWrite() {
  const MutexLock lock(mutex_);
  before_long_write_ = OpenView();
  ++long_writes_;
}

void RowTable::EndLongWrite(bool is_stored) {
  std::shared_ptr<TableView> view;  // outlives the lock, which a view's end takes
  const MutexLock lock(mutex_);
  view = std::move(before_long_write_);
  ++version_;
  if (is_stored) written_version_ = frozen_version_ = version_;
  Report();
  long_write_ended_.NotifyAll();
}

void RowTable::Put(std::uint32_t hash, std::string_view key, RowValue value, RowRef prepared) {
  Slot* const slot = rows_.Find(hash, key);
  const bool is_listed = slot != nullptr && slot->row->version > frozen_version_;
  if (!is_listed) {
    if (changes_.keys == nullptr) changes_.keys = std::make_shared<ChangedKeys>();
    changes_.key_bytes += changes_.keys->Add(key);
    // The rows of indexes have no value, and are written without being read.
    if (slot != nullptr || !value.value_or("").empty()) ++changes_.replay_reads;
  }
  TableRow* row = nullptr;
  bool is_new = false;
  if (slot == nullptr) {
    is_new = IsKnownAbsent(hash);
    if (!prepared) prepared = TableRow::New(key, value);
    row = prepared.get();
    rows_.Insert({.row = std::move(prepared), .hash = hash});
  } else {
    is_new = is_listed ? slot->row->is_new : !slot->row->value();
    RetireIfNeeded(*slot);
    if (is_listed) CountDirty(*slot->row, -1);
    row_bytes_ -= slot->row->memory();
    if (prepared || !slot->row->TryOverwrite(value)) {
      slot->row = prepared ? std::move(prepared) : TableRow::New(key, value);
    }
    row = slot->row.get();
  }
  row->version = version_ + 1;
  row->is_new = is_new;
  row_bytes_ += row->memory();
  CountDirty(*row, 1);
}

void RowTable::CountDirty(const TableRow& row, int sign) {
  const auto unit = static_cast<std::uint64_t>(sign);
  changes_.dirty.bytes += unit * row.memory();
  if (row.value()) {
    changes_.dirty.rows += unit;
  } else if (!row.is_new) {
    changes_.dirty.deletions += unit;
  }
}

// --- Write-out

// Null: there is nothing to write.
Result<std::shared_ptr<TableView>> RowTable::Freeze() {
  const MutexLock lock(mutex_);
  while (before_long_write_ != nullptr && changes_.keys != nullptr) long_write_ended_.Wait(mutex_);
  if (is_abandoned_) return nullptr;
  if (frozen_.keys != nullptr) return MakeError(ErrorCode::kIo, "an earlier write-out has failed");
  if (changes_.keys == nullptr) return nullptr;
  frozen_ = std::exchange(changes_, {});
  frozen_version_ = version_;
  return OpenView();
}

Status RowTable::WriteOut(RowSink& sink) {
  const MutexLock one_at_a_time(write_out_mutex_);
  SESHAT_TRY_ASSIGN(std::shared_ptr<TableView> view, Freeze());
  if (view == nullptr) return {};
  SESHAT_TRY_ASSIGN(const std::optional<NewRange> range, FindNewRange(*view, dirty(), stored_));
  std::vector<std::string> unwanted;
  for (TableView::ChangeCursor rows(*view, "", std::nullopt); rows.Current() != nullptr;
       rows.Next()) {
    const TableRow& row = *rows.Current();
    if (range && row.key() == range->first) SESHAT_TRY(sink.EndFile());
    if (row.value() || !row.is_new) SESHAT_TRY(sink.Add(row.key(), row.value()));
    if (range && row.key() == range->last) SESHAT_TRY(sink.EndFile());
    if (!IsWorthKeeping(row)) unwanted.emplace_back(row.key());
  }
  view.reset();
  PinViews();
  SESHAT_TRY(sink.Commit());
  const StoredSize size = stored_.EstimateSize();
  Changes written;  // freed outside the lock
  {
    const MutexLock lock(mutex_);
    written_version_ = frozen_version_;
    stored_rows_ = size.rows;
    written = std::exchange(frozen_, {});
  }
  EvictIfClean(unwanted);
  MakeRoom();
  return {};
}

void RowTable::AwaitWriteOut() {
  const MutexLock ended(write_out_mutex_);
}

DirtyRows RowTable::dirty() const {
  const MutexLock lock(mutex_);
  return {.bytes = reported_.dirty,
          .rows = changes_.dirty.rows + frozen_.dirty.rows,
          .deletions = changes_.dirty.deletions + frozen_.dirty.deletions};
}

bool RowTable::IsReplayTooLong(std::uint64_t reads_max) const {
  constexpr std::uint64_t kStoredRowsPerChangeMax = 20;
  const MutexLock lock(mutex_);
  return changes_.replay_reads > std::max(reads_max, stored_rows_ / kStoredRowsPerChangeMax);
}

void RowTable::Abandon() {
  const MutexLock lock(mutex_);
  is_abandoned_ = true;
  Report();
}

bool RowTable::is_abandoned() const {
  const MutexLock lock(mutex_);
  return is_abandoned_;
}

// --- Eviction

void RowTable::Evict(Slot& slot) {
  if (slot.row->value()) AddToFilter(slot.hash);
  RetireIfNeeded(slot);
  row_bytes_ -= rows_.Erase(slot)->memory();
}

void RowTable::EvictIfClean(std::span<const std::string> keys) {
  std::array<std::uint32_t, kRowsPerHold> hashes{};
  for (std::size_t holds = 0; !keys.empty(); ++holds) {
    const auto step = keys.first(std::min(keys.size(), kRowsPerHold));
    keys = keys.subspan(step.size());
    for (std::size_t i = 0; i < step.size(); ++i) hashes[i] = HashOf(step[i]);
    LetWaitersIn(holds);
    const MutexLock lock(mutex_);
    rows_.Prefetch(std::span(hashes).first(step.size()));
    for (std::size_t i = 0; i < step.size(); ++i) {
      Slot* const slot = rows_.Find(hashes[i], step[i]);
      if (slot != nullptr && slot->row->version <= written_version_) Evict(*slot);
    }
  }
}

// A row goes when the clock's hand finds it clean, and unused since the last round.
void RowTable::AdvanceClock() {
  Slot* const slot = rows_.Advance();
  if (slot == nullptr || std::exchange(slot->is_used, false)) return;
  if (slot->row->version <= written_version_) Evict(*slot);
}

bool RowTable::Settle(std::size_t steps_max) {
  constexpr std::size_t kStepsPerReport = 8;
  for (std::size_t steps = 0;; steps += kStepsPerReport) {
    Report();
    // Among many dirty rows the hand would search in vain.
    if (!memory_->IsFull() || reported_.clean <= reported_.dirty / 16) return true;
    if (steps >= steps_max) return false;
    for (std::size_t i = 0; i < kStepsPerReport; ++i) AdvanceClock();
  }
}

void RowTable::MakeRoom() {
  // In the first round the rows that were used stay, and an eviction makes the hand skip a row.
  constexpr std::size_t kRoundsMax = 3;
  for (std::size_t steps = 0, steps_max = 0;; steps += kClockStepsPerHold) {
    LetWaitersIn(steps / kClockStepsPerHold);
    const MutexLock lock(mutex_);
    if (steps == 0) steps_max = kRoundsMax * rows_.RoundSteps();
    if (Settle(kClockStepsPerHold) || steps >= steps_max) return;
  }
}

void RowTable::Age() {
  for (std::size_t steps = 0;;) {
    LetWaitersIn(steps / kClockStepsPerHold);
    const MutexLock lock(mutex_);
    const std::size_t steps_max = rows_.RoundSteps() / kAgingCallsPerRound;
    const std::size_t end = std::min(steps_max, steps + kClockStepsPerHold);
    for (; steps < end; ++steps) AdvanceClock();
    Report();
    if (steps >= steps_max) return;
  }
}

void RowTable::Report() {
  const std::size_t dirty = is_abandoned_ ? 0 : changes_.dirty.bytes + frozen_.dirty.bytes;
  const std::size_t keys = is_abandoned_ ? 0 : changes_.key_bytes + frozen_.key_bytes;
  const RowBytes now{.clean = row_bytes_ - std::min(row_bytes_, dirty), .dirty = dirty + keys};
  memory_->Update(std::exchange(reported_, now), now);
}

}  // namespace seshat
