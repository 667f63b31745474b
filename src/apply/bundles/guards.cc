#include "seshat/apply/guards.h"

#include <xxhash.h>

#include <algorithm>
#include <ranges>
#include <vector>

#include "bundles/bundle_steps.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "shard_writes.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

constexpr std::size_t kGuardWeightMax = 1024;
constexpr std::size_t kBytesOfGuardWeight = 4096;

// Part of feature level 5.
std::uint64_t DigestOf(std::string_view row) {
  return XXH3_64bits(row.data(), row.size());
}

bool Holds(Transaction& txn, const v1::Guard& guard) {
  const Row& root = FindRoot(txn, guard.row_key());
  if (DigestOf(root.bytes) != guard.digest()) return false;
  if (!root.exists()) return true;
  const ValueHead head = ReadHead(root.bytes);
  // A read may have taken it as expired since the run, although it is still stored.
  if (head.NextChange() != UnixMillis() && head.NextChange() <= txn.now()) return false;
  const int place = DatabaseOf(root.key);
  return std::ranges::all_of(std::views::zip(guard.pages(), guard.page_digests()), [&](auto page) {
    const auto [number, digest] = page;
    return DigestOf(txn.rows().Find(PageRowKey(place, head.tree, number)).bytes) == digest;
  });
}

}  // namespace

bool Guards::AddRoot(std::string_view row_key, std::string_view row) {
  const std::uint64_t digest = DigestOf(row);
  const auto [root, is_new] = roots_.try_emplace(std::string(row_key), Root{digest});
  return is_new ? Weigh(row) : root->second.digest == digest;
}

bool Guards::AddPage(std::string_view root_key, std::uint64_t number, std::string_view page) {
  const std::uint64_t digest = DigestOf(page);
  const auto [known, is_new] = roots_.find(root_key)->second.pages.try_emplace(number, digest);
  return is_new ? Weigh(page) : known->second == digest;
}

bool Guards::Weigh(std::string_view row) {
  weight_ += 1 + (row.size() / kBytesOfGuardWeight);
  return weight_ <= kGuardWeightMax;
}

void Guards::Encode(const std::function<v1::Guard&(Slot)>& add) const {
  for (const auto& [row_key, root] : roots_) {
    v1::Guard& guard = add(SlotOfRow(row_key));
    guard.set_row_key(row_key);
    guard.set_digest(root.digest);
    for (const auto& [number, digest] : root.pages) {
      guard.add_pages(number);
      guard.add_page_digests(digest);
    }
  }
}

bool ChangesOnlyKeys(const v1::ShardWrite& write) {
  return write.flushed().empty() && write.places().empty() && write.commands().empty() &&
         !write.has_hand_over() && !write.has_holds_expiry();
}

std::vector<KeyMark> GuardedKeys(const v1::GuardedWrite& guarded) {
  CheckWrite(guarded.write());
  RequireSound(ChangesOnlyKeys(guarded.write()));
  std::vector<KeyMark> keys;
  for (const v1::Guard& guard : guarded.guards()) {
    RequireSound(IsRootKey(guard.row_key()));
    if (KindOf(guard.row_key()) == RowKind::kValue) keys.push_back(MarkOfRow(guard.row_key()));
  }
  for (const v1::WatchedKey& watched : guarded.watched()) {
    RequireSound(watched.database() < kDatabaseCount);
    keys.push_back(MarkOf(watched.key()));
  }
  std::ranges::sort(keys);
  keys.erase(std::ranges::unique(keys).begin(), keys.end());
  return keys;
}

GuardCheck CheckGuards(Transaction& txn, const v1::GuardedWrite& guarded) {
  if (guarded.clock_correction() != txn.rows().applied().clock_correction)
    return GuardCheck::kStale;
  for (RowReadAhead ahead = ReadRootsAhead(txn, guarded.guards());
       const v1::Guard& guard : guarded.guards()) {
    if (!Holds(txn, guard)) return GuardCheck::kStale;
    // Such a client is served despite parked keys, and has the first right to what is written.
    if (HasBlockedClients(txn.rows(), guard.row_key())) return GuardCheck::kAwaited;
    ahead.Advance();
  }
  Transaction watcher(txn.rows(), {.now = txn.now(), .due_is_gone = true});
  for (const v1::WatchedKey& watched : guarded.watched()) {
    watcher.SelectDatabase(static_cast<int>(watched.database()));
    if (!watcher.IsUnchanged(watched.key(), Revision(watched.revision())))
      return GuardCheck::kStale;
  }
  return GuardCheck::kCurrent;
}

void ApplyGuardedWrite(Transaction& txn, v1::ShardWrite& write) {
  Keyspace& rows = txn.rows();
  // The shard has gone on since the run. WATCH may have given out the run's revision for a key that
  // is absent, or the key may have come and gone with a higher one.
  rows.applied().revision = std::max(rows.applied().revision, Revision(write.revision()));
  const Revision revision = rows.BeginCommand();
  for (v1::Root& root : *write.mutable_roots()) {
    if (root.row().empty() || KindOf(root.row_key()) != RowKind::kValue) continue;
    const Row& stored = FindRoot(txn, root.row_key());
    ValueHead head = ReadHead(root.row());
    if (stored.exists() && ReadHead(stored.bytes).revision == head.revision) continue;
    head.revision = revision;
    WriteHead(*root.mutable_row(), head);
  }
  ApplyWrite(txn, write);
}

}  // namespace seshat
