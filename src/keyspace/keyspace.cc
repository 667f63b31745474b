#include "seshat/keyspace/keyspace.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <ranges>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/garbage.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

// What a row costs beside its bytes: node, key and bucket.
constexpr std::size_t kRowOverheadBytes = 192;
constexpr std::size_t kReusedChangesMax = 4096;

// What a budget counts for each copy of a row. Part of feature level 3, unlike the estimate above.
std::size_t ChargeFor(std::string_view row_key, std::size_t bytes) {
  return 160 + row_key.size() + bytes;
}

// The page that has the digest of its tree's other pages.
bool IsDigestPage(std::string_view row_key) {
  return row_key.ends_with(std::string_view("\0\0\0\0\0\0\0\0", 8));
}

std::string DigestRowKey(std::string_view tree_prefix) {
  return std::string(tree_prefix).append(8, '\0');
}

std::uint64_t ReadDigest(const Row& row) {
  std::uint64_t digest = 0;
  if (!row.exists()) return digest;
  if (row.bytes.size() != sizeof digest) ThrowMalformedRow(row.key);
  std::memcpy(&digest, row.bytes.data(), sizeof digest);
  return digest;
}
// More than between two entries, as a rule; less is lost to a jump than anybody waits.
constexpr std::uint64_t kStepMsMax = 10'000;

}  // namespace

// A row that had no unwritten change is not copied: undoing it means to forget it.
struct Keyspace::Savepoint {
  struct SavedRow {
    std::string key;
    Row row;
  };
  // What Overwrite has replaced in a changed row that is not among `rows`.
  struct Patch {
    void Undo(std::string& bytes) const { std::memcpy(bytes.data() + offset, old.data(), size); }

    Row* row = nullptr;
    std::size_t offset = 0;
    std::size_t size = 0;
    std::array<char, kStreamStateBytes> old = {};
  };
  static constexpr std::size_t kPatchesMax = 16;
  // Buffers within these bounds serve the next savepoint too.
  static constexpr std::size_t kReusedRowsMax = 16;
  static constexpr std::size_t kReusedBytesMax = 16 << 10;

  std::uint64_t number = 0;
  bool is_set = false;
  bool has_changes = false;
  std::vector<SavedRow> rows;  // the first `row_count`
  std::size_t row_count = 0;
  std::vector<Patch> patches;  // the oldest first
  AppliedState applied;
  bool all_erased = false;
  PrefixSet kept_prefixes;
  std::uint64_t fields_expired = 0;
  bool has_flushed = false;
  // The sizes of lists that only grow.
  std::size_t erased_prefixes = 0;
  std::size_t erased_pages = 0;
  std::size_t noted_changes = 0;
  std::size_t key_changes = 0;
  std::size_t messages = 0;
};

Keyspace::Keyspace(RowSource& source, const AppliedState& applied)
    : source_(source), applied_(applied), rows_(*std::pmr::new_delete_resource()) {}

Keyspace::Keyspace(RowSource& source, std::pmr::memory_resource& memory)
    : source_(source), shares_rows_(true), rows_(memory) {}

Keyspace::~Keyspace() = default;

Row& Keyspace::Find(std::string_view row_key) {
  budget_.Step();
  const auto [found, is_new] = rows_.FindOrAdd(row_key);
  Row& row = *found;
  if (is_new) Load(row);
  if (KindOf(row_key) != RowKind::kPage && row.charged_to_ != budget_number_) {
    Charge(row, ChargeFor(row_key, row.bytes.size()));
  }
  return row;
}

const Row* Keyspace::FindChanged(std::string_view row_key) const {
  const Row* const row = rows_.Find(row_key);
  return row != nullptr && row->changed_ ? row : nullptr;
}

Row& Keyspace::FindScanned(std::string_view row_key, std::string bytes) {
  budget_.Step();
  const auto [row, is_new] = rows_.FindOrAdd(row_key);
  if (!is_new) return *row;
  row->bytes = std::move(bytes);
  Count(*row);
  return *row;
}

void Keyspace::Load(Row& row) {
  const std::string_view row_key = row.key;
  // A source that throws ends the read, or the node: nobody takes this for a row that is absent.
  if (!IsErased(row_key)) row.bytes = source_.Read(row.key);
  if (!shares_rows_) row.bytes.Own();
  const bool is_root = KindOf(row_key) <= RowKind::kMembers;
  if (is_root && row.exists() && !HasSoundHead(row.bytes)) ThrowMalformedRow(row_key);
  Count(row);
  if (KindOf(row_key) == RowKind::kPage) {
    loaded_pages_.push_back(&row);
    loaded_bytes_ += row.counted_bytes_;
  }
}

void Keyspace::EvictLoadedPages() {
  loaded_bytes_ = 0;
  std::erase_if(loaded_pages_, [&](const Row* page) {
    if (page->changed_) return true;
    if (page->pins_ > 0) return false;
    held_bytes_ -= page->counted_bytes_;
    rows_.Erase(*page);
    return true;
  });
}

bool Keyspace::IsErased(std::string_view row_key) const {
  if (all_erased_) return !row_key.starts_with(kGroupRowPrefix);
  const auto covers = [&](const std::string& prefix) { return row_key.starts_with(prefix); };
  return std::ranges::any_of(erased_prefixes_, covers) && !HasPrefixOf(kept_prefixes_, row_key);
}

void Keyspace::Count(Row& row) {
  const std::size_t bytes = kRowOverheadBytes + row.bytes.capacity();
  held_bytes_ += bytes - row.counted_bytes_;
  if (row.changed_) changed_bytes_ += bytes - row.counted_bytes_;
  row.counted_bytes_ = bytes;
}

std::string& Keyspace::Edit(Row& row) {
  if (last_edit_ != &row) ChargeLastEdit();
  if (!row.changed_ || MustSave(row)) MarkChanged(row);
  last_edit_ = &row;
  return row.bytes.Own();
}

void Keyspace::Overwrite(Row& row, std::size_t offset, std::string_view bytes) {
  SESHAT_CHECK(offset + bytes.size() <= row.bytes.size());
  if (last_edit_ != &row) ChargeLastEdit();
  Savepoint::Patch patch{.row = &row, .offset = offset, .size = bytes.size()};
  if (row.changed_ && MustSave(row) && patch.size <= patch.old.size() &&
      savepoint_->patches.size() < Savepoint::kPatchesMax) {
    row.bytes.view().copy(patch.old.data(), patch.size, offset);
    savepoint_->patches.push_back(patch);
  } else {
    MarkChanged(row);
  }
  last_edit_ = &row;
  bytes.copy(row.bytes.Own().data() + offset, bytes.size());
}

void Keyspace::MarkChanged(Row& row) {
  Save(row);
  if (row.changed_) return;
  row.changed_ = true;
  row.stored_ = row.exists();
  row.stored_hash_ = row.stored_ ? HashRow(row.key, row.bytes) : 0;
  const bool is_value = row.stored_ && KindOf(row.key) == RowKind::kValue;
  const ValueHead head = is_value ? ReadHead(row.bytes) : ValueHead();
  row.stored_ttl_ = head.expires_at.value != 0;
  row.stored_field_ttls_ = head.HasFieldTtls();
  row.stored_expiry_ = head.IndexedTime();
  changed_bytes_ += row.counted_bytes_;
  changed_.push_back(&row);
}

void Keyspace::SetBudget(const CommandBudget& budget) {
  budget_ = CommandBudget();
  ChargeLastEdit();
  budget_ = budget;
  ++budget_number_;
}

void Keyspace::ChargeLastEdit() {
  if (last_edit_ == nullptr) return;
  Row& row = *std::exchange(last_edit_, nullptr);
  // Only an empty row gives its memory back, because views of any other may still be in use.
  if (!row.exists()) row.bytes.Own().shrink_to_fit();
  Count(row);
  const bool keeps_charge = row.exists() && row.charged_to_ == budget_number_;
  Charge(row,
         std::max(2 * ChargeFor(row.key, row.bytes.size()), keeps_charge ? row.charged_bytes_ : 0));
}

void Keyspace::Charge(Row& row, std::size_t bytes) {
  if (row.charged_to_ == budget_number_) budget_.Release(row.charged_bytes_);
  row.charged_to_ = budget_number_;
  row.charged_bytes_ = bytes;
  budget_.Hold(bytes);
}

void Keyspace::SetSavepoint() {
  ChargeLastEdit();
  if (savepoint_ == nullptr) savepoint_ = std::make_unique<Savepoint>();
  Savepoint& savepoint = *savepoint_;
  SESHAT_CHECK(!savepoint.is_set);
  ++savepoint.number;
  savepoint.is_set = true;
  savepoint.has_changes = false;
  savepoint.patches.clear();
  savepoint.applied = applied_;
  savepoint.all_erased = all_erased_;
  savepoint.kept_prefixes = kept_prefixes_;
  savepoint.fields_expired = fields_expired_;
  savepoint.has_flushed = has_flushed_;
  savepoint.erased_prefixes = erased_prefixes_.size();
  savepoint.erased_pages = erased_pages_.size();
  savepoint.noted_changes = noted_changes_.size();
  savepoint.key_changes = events_.changes.size();
  savepoint.messages = events_.messages.size();
}

bool Keyspace::MustSave(const Row& row) const {
  return savepoint_ != nullptr && savepoint_->is_set && row.saved_at_ != savepoint_->number;
}

// Before the row is changed or dropped.
void Keyspace::Save(Row& row) {
  if (!MustSave(row)) return;
  Savepoint& savepoint = *savepoint_;
  savepoint.has_changes = true;
  if (row.changed_) {
    if (savepoint.row_count == savepoint.rows.size()) savepoint.rows.emplace_back();
    Savepoint::SavedRow& saved = savepoint.rows[savepoint.row_count++];
    saved.key = row.key;
    saved.row = row;
    for (const Savepoint::Patch& patch : std::views::reverse(savepoint.patches)) {
      if (patch.row == &row) patch.Undo(saved.row.bytes.Own());
    }
    std::erase_if(savepoint.patches, [&](const auto& patch) { return patch.row == &row; });
  }
  row.saved_at_ = savepoint.number;
}

void Keyspace::RollBack() {
  Savepoint& savepoint = *savepoint_;
  SESHAT_CHECK(savepoint.is_set);
  savepoint.is_set = false;
  last_edit_ = nullptr;
  for (const Savepoint::Patch& patch : std::views::reverse(savepoint.patches)) {
    patch.Undo(patch.row->bytes.Own());
  }
  // Rows that were looked up after an erasure are cached as absent.
  const bool has_erased =
      all_erased_ != savepoint.all_erased || erased_prefixes_.size() != savepoint.erased_prefixes;
  if (has_erased) {
    DropRows([](const Row& row) { return !row.changed_ && !row.key.starts_with(kGroupRowPrefix); });
  }
  if (savepoint.has_changes) {
    DropChangedRows([&](const Row& row) { return row.saved_at_ == savepoint.number; });
  }
  for (std::size_t i = 0; i < savepoint.row_count; ++i) {
    Row& row = *rows_.FindOrAdd(savepoint.rows[i].key).first;
    const std::string_view row_key = row.key;
    held_bytes_ -= row.counted_bytes_;
    row = std::move(savepoint.rows[i].row);
    row.key = row_key;
    row.pins_ = 0;
    row.counted_bytes_ = 0;
    Count(row);
    changed_.push_back(&row);
  }
  applied_ = savepoint.applied;
  all_erased_ = savepoint.all_erased;
  fields_expired_ = savepoint.fields_expired;
  has_flushed_ = savepoint.has_flushed;
  kept_prefixes_ = savepoint.kept_prefixes;
  erased_prefixes_.resize(savepoint.erased_prefixes);
  erased_pages_.resize(savepoint.erased_pages);
  noted_changes_.resize(savepoint.noted_changes);
  events_.changes.resize(savepoint.key_changes);
  events_.messages.resize(savepoint.messages);
}

void Keyspace::ReleaseSavepoint() {
  Savepoint& savepoint = *savepoint_;
  savepoint.is_set = false;
  if (savepoint.rows.size() > Savepoint::kReusedRowsMax) savepoint.rows = {};
  for (std::size_t i = 0; i < std::min(savepoint.row_count, savepoint.rows.size()); ++i) {
    std::string& bytes = savepoint.rows[i].row.bytes.Own();
    if (bytes.capacity() > Savepoint::kReusedBytesMax) std::string().swap(bytes);
  }
  savepoint.row_count = 0;
}

void Keyspace::Scan(
    std::string_view first, std::string_view end,
    const std::function<bool(std::string_view key, std::string_view value)>& visit) {
  for (std::size_t i = sorted_changes_.size(); i < changed_.size(); ++i) {
    sorted_changes_.emplace(changed_[i]->key, changed_[i]);
  }
  auto next = sorted_changes_.lower_bound(first);
  bool goes_on = true;
  const auto count_and_visit = [&](std::string_view key, std::string_view value) {
    budget_.StepOver(value.size());
    return visit(key, value);
  };
  const auto visit_ours_before = [&](std::string_view key) {
    for (; goes_on && next != sorted_changes_.end() && next->first < key; ++next) {
      if (next->second->exists()) goes_on = count_and_visit(next->first, next->second->bytes);
    }
    return goes_on;
  };
  if (all_erased_ && end <= kGroupRowPrefix && !spans_shards_) {
    visit_ours_before(end);
    return;
  }
  source_.Scan(first, end, [&](std::string_view key, std::string_view value) {
    if (!visit_ours_before(key)) return false;
    if ((next != sorted_changes_.end() && next->first == key) || IsErased(key)) return true;
    if (KindOf(key) <= RowKind::kMembers && !HasSoundHead(value)) ThrowMalformedRow(key);
    return goes_on = count_and_visit(key, value);
  });
  visit_ours_before(end);
}

void Keyspace::EraseTree(int database, std::uint64_t tree, std::uint64_t last_page) {
  if (AllowsGarbage() && (last_page > kPagesErasedSingly || pages_erased_ >= kPagesErasedMax)) {
    return DetachTree(*this, database, tree);
  }
  pages_erased_ += 1 + last_page;
  ForgetTree(database, tree);
  std::string prefix = TreePrefix(database, tree);
  if (last_page > kPagesErasedSingly) return EraseLargeTree(std::move(prefix));
  applied_.At(DatabaseOf(prefix)).digest -= ReadDigest(Find(DigestRowKey(prefix)));
  ChargeLastEdit();
  for (std::uint64_t page = 0; page <= last_page; ++page) {
    std::string row_key = PageRowKey(database, tree, page);
    budget_.Hold(ChargeFor(row_key, 0));
    if (Row* const found = rows_.Find(row_key)) {
      // Not Edit: which pages are cached must not show in the budget.
      Row& row = *found;
      MarkChanged(row);
      row.bytes.Own().clear();
      // Its part of the digest went with the tree's.
      row.stored_ = false;
      row.stored_hash_ = 0;
    }
    erased_pages_.push_back(std::move(row_key));
  }
}

// Its unchanged pages may stay until the batch ends: nothing leads to them.
void Keyspace::EraseLargeTree(std::string prefix) {
  applied_.At(DatabaseOf(prefix)).digest -= ReadDigest(Find(DigestRowKey(prefix)));
  DropChangedRows([&](const Row& row) { return row.key.starts_with(prefix); });
  kept_prefixes_.erase(prefix);
  erased_prefixes_.push_back(std::move(prefix));
}

std::uint64_t Keyspace::MoveTree(int from, std::uint64_t tree, int to) {
  ForgetTree(from, tree);
  const std::uint64_t moved = TreeAfterMove(from, tree, to);
  if (IsMovedTree(moved)) Edit(MovedTreeRow(TreePrefix(to, moved))) = static_cast<char>(to);
  return moved;
}

void Keyspace::ForgetTree(int database, std::uint64_t tree) {
  if (IsMovedTree(tree)) Edit(MovedTreeRow(TreePrefix(database, tree))).clear();
}

Row& Keyspace::MovedTreeRow(std::string_view tree_prefix) {
  return Find(std::string(kMovedTreeRowPrefix).append(tree_prefix));
}

std::map<std::string, int> Keyspace::MovedTrees() {
  std::map<std::string, int> trees;
  if (!AllowsMovedTrees()) return trees;
  const auto add = [&](std::string_view row_key, std::string_view place) {
    const std::string prefix(row_key.substr(kMovedTreeRowPrefix.size()));
    const Result<RowKeyParts> digest = ParseRowKey(DigestRowKey(prefix));
    if (!digest || digest->kind != RowKind::kPage || place.size() != 1) ThrowMalformedRow(row_key);
    trees.emplace(prefix, place[0]);
    return true;
  };
  Scan(kMovedTreeRowPrefix, PrefixEnd(kMovedTreeRowPrefix), add);
  return trees;
}

template <typename IsMeant>
void Keyspace::DropChangedRows(const IsMeant& is_meant) {
  ChargeLastEdit();
  std::erase_if(loaded_pages_, [](const Row* page) { return page->changed_; });
  const std::size_t dropped = std::erase_if(changed_, [&](Row* row) {
    if (!is_meant(*row)) return false;
    Save(*row);
    changed_bytes_ -= row->counted_bytes_;
    held_bytes_ -= row->counted_bytes_;
    rows_.Erase(*row);
    return true;
  });
  if (dropped > 0) sorted_changes_.clear();
}

template <typename IsMeant>
void Keyspace::DropRows(const IsMeant& is_meant) {
  DropChangedRows(is_meant);
  std::erase_if(loaded_pages_, [&](const Row* page) { return is_meant(*page); });
  rows_.EraseIf([&](const Row& row) {
    if (!is_meant(row)) return false;
    held_bytes_ -= row.counted_bytes_;
    return true;
  });
}

void Keyspace::EraseDatabase(int place) {
  has_changed_databases_ = true;
  if (applied_.KeyCount() == applied_.At(place).key_count) return EraseAll();
  if (reports_keys_) events_.changes.push_back({.is_flush = true});
  NoteWaitedFor(RowPrefix(RowKind::kValue, applied_.places.DatabaseAt(place)));
  if (AllowsGarbage()) return ReplaceDatabase(place);
  applied_.At(place) = {};
  // A moved tree goes with its root, not with the place of its pages.
  std::erase_if(kept_prefixes_, [&](const std::string& tree) { return DatabaseOf(tree) == place; });
  for (const auto& [tree, place_of_root] : MovedTrees()) {
    if (place_of_root == place) {
      Edit(MovedTreeRow(tree)).clear();
      EraseLargeTree(tree);
    } else if (DatabaseOf(tree) == place) {
      kept_prefixes_.insert(tree);
      applied_.At(place).digest += ReadDigest(Find(DigestRowKey(tree)));
    }
  }
  for (RowKind kind : {RowKind::kValue, RowKind::kMembers, RowKind::kPage, RowKind::kExpiry}) {
    std::string prefix = RowPrefix(kind, place);
    DropRows([&](const Row& row) {
      return row.key.starts_with(prefix) && !HasPrefixOf(kept_prefixes_, row.key);
    });
    erased_prefixes_.push_back(std::move(prefix));
  }
}

void Keyspace::ReplaceDatabase(int place) {
  if (applied_.At(place).key_count == 0) return;
  // This walks the changed rows. Those of earlier commands depend on the batch, so cannot count.
  budget_.StepOver(budget_.bytes());
  detaches_database_ = true;
  const int next = DetachDatabase(*this, place);
  // This batch may have removed garbage there, whose TTLs are in no count.
  for (Row* row : changed_) {
    if (KindOf(row->key) != RowKind::kValue || DatabaseOf(row->key) != next) continue;
    Save(*row);
    row->stored_ttl_ = false;
    row->stored_field_ttls_ = false;
  }
}

void Keyspace::EraseAll() {
  if (AllowsGarbage()) budget_.StepOver(budget_.bytes());  // as in ReplaceDatabase
  has_changed_databases_ = true;
  if (reports_keys_) events_.changes.push_back({.is_flush = true});
  NoteWaitedFor({});
  for (const auto& [tree, place_of_root] : MovedTrees()) Edit(MovedTreeRow(tree)).clear();
  DropRows([](const Row& row) { return !row.key.starts_with(kGroupRowPrefix); });
  all_erased_ = true;
  applied_.databases = {};
  applied_.garbage = {};
}

void Keyspace::SwapDatabases(int one, int other) {
  has_changed_databases_ = true;
  applied_.places.Swap(one, other);
  if (reports_keys_) events_.changes.push_back({.is_flush = true});
  for (int database : {one, other}) NoteWaitedFor(RowPrefix(RowKind::kValue, database));
}

void Keyspace::HoldExpiry(bool holds) {
  has_changed_databases_ = true;
  applied_.holds_expiry = holds;
}

void Keyspace::NoteChange(const Row& row) {
  if (applied_.waiting_clients == 0) return;
  std::string waited_for = InDatabase(row.key, applied_.places.DatabaseAt(DatabaseOf(row.key)));
  if (noted_changes_.empty() || noted_changes_.back() != waited_for) {
    noted_changes_.push_back(std::move(waited_for));
  }
}

void Keyspace::NoteWaitedFor(std::string_view prefix) {
  if (applied_.waiting_clients == 0) return;
  const std::string queues = std::string(kQueueRowPrefix).append(prefix);
  Scan(queues, PrefixEnd(queues), [&](std::string_view row_key, std::string_view) {
    noted_changes_.emplace_back(row_key.substr(kQueueRowPrefix.size()));
    return true;
  });
}

std::vector<std::string> Keyspace::TakeChanges() {
  return std::exchange(noted_changes_, {});
}

void Keyspace::AdoptRules(const EntryRules& rules) {
  if (rules.level < std::max(applied_.feature_level, kFeatureLevelBounded)) return;
  if (rules == EntryRules{applied_.feature_level, applied_.command_bytes_max}) return;
  applied_.feature_level = rules.level;
  applied_.command_bytes_max = rules.command_bytes_max;
  // A new revision makes the leader repeat any script that it ran under the previous rules.
  BeginCommand();
}

UnixMillis Keyspace::BeginEntry(UnixMillis stamp, Term term) {
  const UnixMillis before = applied_.clock;
  applied_.term = term;
  applied_.clock = std::max(before, stamp);
  applied_.steady_ms +=
      std::min(static_cast<std::uint64_t>(applied_.clock.value - before.value), kStepMsMax);
  return applied_.clock;
}

void Keyspace::RaiseRevisionToClock(UnixMillis wall) {
  // The year 2220. It leaves room below 2^53, up to which Lua and JavaScript count exactly.
  constexpr std::int64_t kWallMsMax = 7'900'000'000'000;
  // More than a source can have issued after the copy, if its revisions were ahead of the clock.
  constexpr std::uint64_t kRestoredGap = std::uint64_t{1} << 40;
  const Revision floor(static_cast<std::uint64_t>(std::min(wall.value, kWallMsMax)) * 1000);
  if (std::exchange(applied_.is_restored, false) && applied_.revision > floor) {
    applied_.revision = Revision(applied_.revision.value() + kRestoredGap);
  }
  applied_.revision = std::max(applied_.revision, floor);
}

Revision Keyspace::BeginCommand() {
  applied_.revision = applied_.revision.Next();
  return applied_.revision;
}

// A tree is removed without reading its pages, so the sum of their hashes has a row of its own.
void Keyspace::SumPages() {
  std::map<std::string, std::uint64_t, std::less<>> trees;  // by prefix: what is to be added
  for (const Row* row : changed_) {
    if (KindOf(row->key) != RowKind::kPage || IsDigestPage(row->key)) continue;
    const std::string_view prefix = row->key.substr(0, row->key.size() - 8);
    auto tree = trees.find(prefix);
    if (tree == trees.end()) tree = trees.emplace(prefix, 0).first;
    tree->second += (row->exists() ? HashRow(row->key, row->bytes) : 0) - row->stored_hash_;
  }
  for (const auto& [prefix, change] : trees) {
    if (change == 0) continue;
    applied_.At(DatabaseOf(prefix)).digest += change;
    Row& row = Find(DigestRowKey(prefix));
    const std::uint64_t digest = ReadDigest(row) + change;
    // No row for a tree without pages, so that the bytes do not depend on where batches end.
    Edit(row).assign(reinterpret_cast<const char*>(&digest), digest == 0 ? 0 : sizeof digest);
  }
}

void Keyspace::IndexExpiry(const Row& row, KeyspaceBatch& batch) {
  const int database = DatabaseOf(row.key);
  const ValueHead head = row.exists() ? ReadHead(row.bytes) : ValueHead();
  DatabaseState& counts = applied_.At(database);
  const auto recount = [](std::uint64_t& count, bool was, bool is) {
    count = count - (was ? 1 : 0) + (is ? 1 : 0);
  };
  if (applied_.places.Contains(database)) {
    recount(counts.volatile_count, row.stored_ttl_, head.expires_at.value != 0);
    recount(counts.volatile_hash_count, row.stored_field_ttls_, head.HasFieldTtls());
  }
  const UnixMillis time = head.IndexedTime();
  const bool has_moved = time != row.stored_expiry_;
  // Expired fields are removed in steps, and each step must lead to the next.
  if (time.value != 0 && (has_moved || head.fields_expired_at.value != 0)) {
    batch.earliest_expiry = std::min(time, batch.earliest_expiry.value_or(time));
  }
  if (!has_moved) return;
  const std::string_view user_key = UserKeyOf(row.key);
  if (row.stored_expiry_.value != 0) {
    batch.writes.ops.push_back(
        {.key = ExpiryRowKey(database, row.stored_expiry_, user_key), .value = std::nullopt});
  }
  if (time.value != 0) {
    batch.writes.ops.push_back(
        {.key = ExpiryRowKey(database, time, user_key), .value = std::string()});
  }
}

void Keyspace::DropReadRows() {
  if (held_bytes_ - changed_bytes_ <= kHeldBytesMax) return;
  DropRows([](const Row& row) { return !row.changed_; });
}

KeyspaceBatch Keyspace::TakeBatch(LogIndex index, Term term) {
  SetBudget({});
  applied_.index = index;
  applied_.term = term;
  KeyspaceBatch batch{.fields_expired = std::exchange(fields_expired_, 0),
                      .objects_collected = std::exchange(objects_collected_, 0),
                      .detaches_database = std::exchange(detaches_database_, false)};
  SumPages();  // while erased sums still read as absent: the garbage stack reuses its tree
  ChargeLastEdit();
  if (std::exchange(all_erased_, false)) {
    batch.writes.clear_all_but_prefix = std::string(kGroupRowPrefix);
    erased_prefixes_.clear();
    erased_pages_.clear();
  }
  batch.writes.erased_prefixes = std::exchange(erased_prefixes_, {});
  batch.writes.kept_prefixes = std::exchange(kept_prefixes_, {});

  std::vector<StateOp>& ops = batch.writes.ops;
  ops.reserve(erased_pages_.size() + changed_.size() + 1);
  for (std::string& row_key : std::exchange(erased_pages_, {})) {
    ops.push_back({.key = std::move(row_key), .value = std::nullopt});
  }
  for (Row* row : changed_) {
    if (KindOf(row->key) != RowKind::kPage && !row->key.starts_with(kGroupRowPrefix)) {
      applied_.At(DatabaseOf(row->key)).digest +=
          (row->exists() ? HashRow(row->key, row->bytes) : 0) - row->stored_hash_;
      if (KindOf(row->key) == RowKind::kValue) IndexExpiry(*row, batch);
    }
    if (row->exists()) {
      ops.push_back({.key = std::string(row->key), .value = std::move(row->bytes).Take()});
    } else if (row->stored_) {
      ops.push_back({.key = std::string(row->key), .value = std::nullopt});
    }
  }
  ops.push_back({.key = std::string(kAppliedRowKey), .value = EncodeAppliedState(applied_)});

  batch.events = std::exchange(events_, {});
  has_changed_databases_ = false;
  changed_.clear();
  if (changed_.capacity() > kReusedChangesMax) changed_.shrink_to_fit();
  changed_bytes_ = 0;
  sorted_changes_.clear();
  loaded_pages_.clear();
  loaded_bytes_ = 0;
  rows_.Clear();
  held_bytes_ = 0;
  return batch;
}

}  // namespace seshat
