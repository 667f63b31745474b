#include "seshat/commands/keyspace.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/commands/key_layout.h"
#include "seshat/commands/row_digest.h"
#include "value.h"

namespace seshat {
namespace {

// What a row costs beside its bytes: node, key and bucket.
constexpr std::size_t kRowOverheadBytes = 160;

// The page that has the digest of its tree's other pages.
bool IsDigestPage(std::string_view row_key) {
  return row_key.ends_with(std::string_view("\0\0\0\0\0\0\0\0", 8));
}

std::uint64_t ReadDigest(const Row& row) {
  std::uint64_t digest = 0;
  if (row.exists()) std::memcpy(&digest, row.bytes.data(), sizeof digest);
  return digest;
}
// More than between two entries, as a rule; less is lost to a jump than anybody waits.
constexpr std::uint64_t kStepMsMax = 10'000;

}  // namespace

Row& Keyspace::Find(std::string_view row_key) {
  if (const auto found = rows_.find(row_key); found != rows_.end()) {
    found->second.used_ = true;
    return found->second;
  }
  const auto added = rows_.emplace(row_key, Row()).first;
  Row& row = added->second;
  row.key = added->first;
  // A source that throws ends the read, or the node: nobody takes this for a row that is absent.
  if (!IsErased(row_key)) row.bytes = source_.Read(row.key);
  Count(row);
  return row;
}

bool Keyspace::IsErased(std::string_view row_key) const {
  if (all_erased_) return !row_key.starts_with(kGroupRowPrefix);
  return std::ranges::any_of(
      erased_prefixes_, [&](const std::string& prefix) { return row_key.starts_with(prefix); });
}

void Keyspace::Count(Row& row) {
  const std::size_t bytes = kRowOverheadBytes + row.bytes.capacity();
  held_bytes_ += bytes - row.counted_bytes_;
  row.counted_bytes_ = bytes;
}

std::string& Keyspace::Edit(Row& row) {
  if (row.changed_) return row.bytes;
  row.changed_ = true;
  row.stored_ = row.exists();
  row.stored_hash_ = row.stored_ ? HashRow(row.key, row.bytes) : 0;
  row.stored_expiry_ = {};
  if (row.stored_ && KindOf(row.key) == RowKind::kValue) {
    row.stored_expiry_ = ReadHead(row.bytes).expires_at;
  }
  changed_bytes_ += kRowOverheadBytes + row.bytes.size();
  changed_.push_back(&row);
  return row.bytes;
}

void Keyspace::Scan(
    std::string_view first, std::string_view end,
    const std::function<bool(std::string_view key, std::string_view value)>& visit) {
  std::vector<const Row*> ours;
  for (const Row* row : changed_) {
    if (row->key >= first && row->key < end) ours.push_back(row);
  }
  std::ranges::sort(ours, {}, &Row::key);
  auto next = ours.begin();
  bool goes_on = true;
  const auto visit_ours_before = [&](std::string_view key) {
    for (; goes_on && next != ours.end() && (*next)->key < key; ++next) {
      if ((*next)->exists()) goes_on = visit((*next)->key, (*next)->bytes);
    }
    return goes_on;
  };
  source_.Scan(first, end, [&](std::string_view key, std::string_view value) {
    if (!visit_ours_before(key)) return false;
    if ((next != ours.end() && (*next)->key == key) || IsErased(key)) return true;
    return goes_on = visit(key, value);
  });
  visit_ours_before(end);
}

void Keyspace::EraseTree(int database, std::uint64_t tree, std::uint64_t last_page) {
  applied_.databases[static_cast<std::size_t>(database)].digest -=
      ReadDigest(Find(PageRowKey(database, tree, 0)));
  if (last_page > kPagesErasedSingly) return ErasePrefix(TreePrefix(database, tree));
  for (std::uint64_t page = 0; page <= last_page; ++page) {
    std::string row_key = PageRowKey(database, tree, page);
    if (const auto found = rows_.find(std::string_view(row_key)); found != rows_.end()) {
      // Its part of the digest went with the tree's.
      Row& row = found->second;
      Edit(row).clear();
      row.stored_ = false;
      row.stored_hash_ = 0;
    }
    erased_pages_.push_back(std::move(row_key));
  }
}

template <typename IsMeant>
void Keyspace::DropRows(const IsMeant& is_meant) {
  std::erase_if(changed_, [&](const Row* row) { return is_meant(row->key); });
  std::erase_if(rows_, [&](const auto& entry) {
    if (!is_meant(entry.first)) return false;
    held_bytes_ -= entry.second.counted_bytes_;
    return true;
  });
}

void Keyspace::ErasePrefix(std::string prefix) {
  DropRows([&](std::string_view row_key) { return row_key.starts_with(prefix); });
  erased_prefixes_.push_back(std::move(prefix));
}

void Keyspace::EraseDatabase(int place) {
  applied_.databases[static_cast<std::size_t>(place)] = {};
  if (applied_.KeyCount() == 0) return EraseAll();
  if (reports_keys_) events_.changes.push_back({.is_flush = true});
  NoteWaitedFor(RowPrefix(RowKind::kValue, applied_.places.DatabaseAt(place)));
  for (RowKind kind : {RowKind::kValue, RowKind::kMembers, RowKind::kPage, RowKind::kExpiry}) {
    ErasePrefix(RowPrefix(kind, place));
  }
}

void Keyspace::EraseAll() {
  if (reports_keys_) events_.changes.push_back({.is_flush = true});
  NoteWaitedFor({});
  DropRows([](std::string_view row_key) { return !row_key.starts_with(kGroupRowPrefix); });
  erased_prefixes_.clear();
  erased_pages_.clear();
  all_erased_ = true;
  applied_.databases = {};
}

void Keyspace::SwapDatabases(int one, int other) {
  applied_.places.Swap(one, other);
  if (reports_keys_) events_.changes.push_back({.is_flush = true});
  for (int database : {one, other}) NoteWaitedFor(RowPrefix(RowKind::kValue, database));
}

void Keyspace::NoteChange(const Row& row) {
  if (applied_.waiting_clients == 0) return;
  std::string waited_for(row.key);
  waited_for[1] = static_cast<char>(applied_.places.DatabaseAt(DatabaseOf(row.key)));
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
    applied_.databases[static_cast<std::size_t>(DatabaseOf(prefix))].digest += change;
    Row& row = Find(prefix + std::string(8, '\0'));
    const std::uint64_t digest = ReadDigest(row) + change;
    // No row for a tree without pages, so that the bytes do not depend on where batches end.
    Edit(row).assign(reinterpret_cast<const char*>(&digest), digest == 0 ? 0 : sizeof digest);
  }
}

void Keyspace::IndexExpiry(const Row& row, KeyspaceBatch& batch) {
  const int database = DatabaseOf(row.key);
  const UnixMillis expires_at = row.exists() ? ReadHead(row.bytes).expires_at : UnixMillis();
  if (expires_at == row.stored_expiry_) return;
  std::uint64_t& volatile_count =
      applied_.databases[static_cast<std::size_t>(database)].volatile_count;
  const std::string_view user_key = UserKeyOf(row.key);
  if (row.stored_expiry_.value != 0) {
    --volatile_count;
    batch.writes.ops.push_back(
        {.key = ExpiryRowKey(database, row.stored_expiry_, user_key), .value = std::nullopt});
  }
  if (expires_at.value != 0) {
    ++volatile_count;
    batch.writes.ops.push_back(
        {.key = ExpiryRowKey(database, expires_at, user_key), .value = std::string()});
    if (!batch.earliest_expiry || expires_at < *batch.earliest_expiry) {
      batch.earliest_expiry = expires_at;
    }
  }
}

// Those that were needed only once since the last time; all, if that is not enough.
void Keyspace::LetRowsGo() {
  for (auto entry = rows_.begin(); entry != rows_.end();) {
    if (std::exchange(entry->second.used_, false)) {
      ++entry;
      continue;
    }
    held_bytes_ -= entry->second.counted_bytes_;
    entry = rows_.erase(entry);
  }
  if (held_bytes_ <= held_bytes_max_ / 2) return;
  rows_.clear();
  held_bytes_ = 0;
}

void Keyspace::DropReadRows() {
  if (held_bytes_ <= kHeldBytesMax) return;
  std::erase_if(rows_, [&](const auto& entry) {
    if (entry.second.changed_) return false;
    held_bytes_ -= entry.second.counted_bytes_;
    return true;
  });
}

KeyspaceBatch Keyspace::TakeBatch(LogIndex index, Term term) {
  applied_.index = index;
  applied_.term = term;
  KeyspaceBatch batch;
  if (std::exchange(all_erased_, false)) {
    batch.writes.clear_all_but_prefix = std::string(kGroupRowPrefix);
  }
  batch.writes.erased_prefixes = std::exchange(erased_prefixes_, {});
  SumPages();

  std::vector<StateOp>& ops = batch.writes.ops;
  for (std::string& row_key : std::exchange(erased_pages_, {})) {
    ops.push_back({.key = std::move(row_key), .value = std::nullopt});
  }
  for (Row* row : std::exchange(changed_, {})) {
    row->changed_ = false;
    Count(*row);
    if (row->exists()) {
      ops.push_back({.key = std::string(row->key), .value = row->bytes});
    } else if (row->stored_) {
      ops.push_back({.key = std::string(row->key), .value = std::nullopt});
    }
    if (KindOf(row->key) == RowKind::kPage || row->key.starts_with(kGroupRowPrefix)) continue;
    applied_.databases[static_cast<std::size_t>(DatabaseOf(row->key))].digest +=
        (row->exists() ? HashRow(row->key, row->bytes) : 0) - row->stored_hash_;
    if (KindOf(row->key) == RowKind::kValue) IndexExpiry(*row, batch);
  }
  // Sorted, so that equal changes give equal bytes on every replica.
  std::ranges::sort(ops, {}, &StateOp::key);
  ops.push_back({.key = std::string(kAppliedRowKey), .value = EncodeAppliedState(applied_)});

  batch.events = std::exchange(events_, {});
  changed_bytes_ = 0;
  if (held_bytes_ > held_bytes_max_) LetRowsGo();
  return batch;
}

}  // namespace seshat
