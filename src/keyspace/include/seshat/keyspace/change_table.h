// ChangeTable: when the rows of a replica last changed, so that what was read without a lock can be
// validated afterwards. It is in memory only. Source: docs/design.md#reads-across-shards.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "seshat/base/locked_pointer.h"
#include "seshat/keyspace/applied_state.h"

namespace seshat {

class Keyspace;

// Rows share buckets, so a change of one row may invalidate a read of another.
using ChangeBucket = std::uint16_t;
inline constexpr std::size_t kChangeBucketCount = 4096;
// Of a root, or of all pages of a tree. The same on every replica.
ChangeBucket BucketOfRoot(std::string_view row_key);
ChangeBucket BucketOfTree(std::uint64_t tree);

// What was read from one shard, on any of its replicas.
struct ReadSet {
  LogIndex since = {};  // the replica had applied this before the first read
  std::vector<ChangeBucket> buckets = {};
  bool has_all_rows = false;  // a scan, or the number of keys
  SlotSet slots = {};
  UnixMillis expires_at = {};  // the earliest among the keys; 0: never
};

enum class Validity { kValid, kChanged, kLocked };

// Threads: thread-safe; only the applier writes.
class ChangeTable {
 public:
  // --- For readers.

  // Never ahead of the store, nor behind an index that is published as applied.
  std::shared_ptr<const AppliedState> applied() const { return applied_.Load(); }
  // Whether `reads` were current at all times from when they were made until `shard`, and no other
  // transaction than `holder`, nor any bundle, can have decided to change them. `now` is the
  // shard's time. Pre: `shard` was loaded from this replica before the call.
  Validity Validate(const ReadSet& reads, const ShardState& shard, UnixMillis now,
                    const TransactionId& holder = {}) const;
  // Whether the store may have a snapshot whose changes Validate does not know yet.
  bool expects_snapshot() const { return expects_snapshot_.load(); }

  // --- For the applier.

  // Before the changes of `rows` are taken and written. `index`: of the last entry among them.
  void BeforeWrite(const Keyspace& rows, LogIndex index);
  void AfterWrite(const AppliedState& applied);
  void ExpectSnapshot() { expects_snapshot_.store(true); }
  // Nothing is known of earlier changes: the replica has started, or installed a snapshot.
  void Reopen(const AppliedState& applied);

 private:
  bool HasChanged(const ReadSet& reads) const;

  // Log indexes.
  std::array<std::atomic<std::uint64_t>, kChangeBucketCount> buckets_{};
  std::atomic<std::uint64_t> any_row_{0};
  std::atomic<std::uint64_t> all_rows_{0};

  std::atomic<bool> expects_snapshot_{false};
  LockedPointer<std::shared_ptr<const AppliedState>> applied_{
      std::make_shared<const AppliedState>()};
  std::uint64_t last_move_ = 0;  // the applier's
  Revision revision_;
  std::uint64_t clock_correction_ = 0;  // the applier's; 0 until it is finished
};

}  // namespace seshat
