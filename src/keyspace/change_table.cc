#include "seshat/keyspace/change_table.h"

#include <algorithm>

#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/keyspace.h"

namespace seshat {
namespace {

bool HasParkedKeys(const ReadSet& reads, const ShardState& shard) {
  static_assert((1U << kMarkHashBits) % kChangeBucketCount == 0);
  if (!shard.HasParkedKeysIn(reads.slots)) return false;
  const auto was_read = [&](KeyMark key) {
    return reads.slots.Contains(SlotOfMark(key)) &&
           std::ranges::contains(reads.buckets, key % kChangeBucketCount);
  };
  return reads.has_all_rows || std::ranges::any_of(shard.parts, [&](const ParkedPart& part) {
           return std::ranges::any_of(part.keys, was_read);
         });
}

}  // namespace

ChangeBucket BucketOfRoot(std::string_view row_key) {
  return ReadBigEndian16(row_key.substr(6)) % kChangeBucketCount;  // a part of the key's hash
}

ChangeBucket BucketOfTree(std::uint64_t tree) {
  return static_cast<ChangeBucket>(tree % kChangeBucketCount);
}

bool ChangeTable::HasChanged(const ReadSet& reads) const {
  const auto is_newer = [&](const std::atomic<std::uint64_t>& index) {
    return index.load(std::memory_order_acquire) > reads.since.value();
  };
  if (is_newer(all_rows_)) return true;
  if (reads.has_all_rows) return is_newer(any_row_);
  return std::ranges::any_of(reads.buckets,
                             [&](ChangeBucket bucket) { return is_newer(buckets_[bucket]); });
}

Validity ChangeTable::Validate(const ReadSet& reads, const ShardState& shard, UnixMillis now,
                               const TransactionId& holder) const {
  if (shard.LockedByOthers(holder).Overlaps(reads.slots)) return Validity::kLocked;
  // Parts in slots that the reader has locked take effect after it.
  const SlotLock* const own = shard.LockOf(holder);
  if (HasParkedKeys(reads, shard) && (own == nullptr || !own->scope.slots.Contains(reads.slots))) {
    return Validity::kLocked;
  }
  const bool is_due = reads.expires_at != UnixMillis() && reads.expires_at <= now;
  const bool has_moved = shard.foreign.Overlaps(reads.slots);
  return is_due || has_moved || HasChanged(reads) ? Validity::kChanged : Validity::kValid;
}

void ChangeTable::BeforeWrite(const Keyspace& rows, LogIndex index) {
  const auto mark = [&](std::atomic<std::uint64_t>& changed_at) {
    changed_at.store(index.value(), std::memory_order_release);
  };
  bool has_changes = false;
  // These include keys that came and went, which the store never sees, but other replicas may have.
  for (const Row* row : rows.changed()) {
    if (row->key.starts_with(kGroupRowPrefix)) continue;
    if (KindOf(row->key) != RowKind::kPage &&
        !rows.applied().places.Contains(DatabaseOf(row->key))) {
      continue;  // garbage
    }
    const bool is_page = KindOf(row->key) == RowKind::kPage;
    // A move would touch every bucket, although nobody reads its keys here.
    if (!is_page && rows.applied().shard.foreign.Contains(SlotOfRow(row->key))) continue;
    has_changes = true;
    mark(buckets_[is_page ? BucketOfTree(TreeOfRow(row->key)) : BucketOfRoot(row->key)]);
  }
  if (has_changes) mark(any_row_);
  const bool has_moved = rows.applied().shard.last_move != last_move_;
  const bool has_new_clock = rows.applied().clock_correction != clock_correction_;
  // A script that ran before RaiseRevisionToClock would give its keys a revision from below it.
  const bool has_leaped = rows.applied().revision.value() - revision_.value() > UINT32_MAX;
  if (rows.has_changed_databases() || has_moved || has_new_clock || has_leaped) mark(all_rows_);
}

void ChangeTable::AfterWrite(const AppliedState& applied) {
  last_move_ = applied.shard.last_move;
  revision_ = applied.revision;
  clock_correction_ = applied.clock_shift ? 0 : applied.clock_correction;
  applied_.Store(std::make_shared<const AppliedState>(applied));
}

void ChangeTable::Reopen(const AppliedState& applied) {
  const LogIndex last = applied.next_entry_commands > 0 ? applied.index.Next() : applied.index;
  all_rows_.store(last.value());
  AfterWrite(applied);
  expects_snapshot_.store(false);
}

}  // namespace seshat
