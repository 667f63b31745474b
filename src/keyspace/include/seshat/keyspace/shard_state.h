// What a shard serves and what is locked in it, and which commands it therefore turns away.
// Source: docs/design.md#shards.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/shared_list.h"
#include "seshat/base/slot_set.h"
#include "seshat/base/time.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {

namespace v1 {
class BundleOrder;
class SlotLock;
class TransactionId;
}  // namespace v1

// Of a transaction across shards. All zero: none.
struct TransactionId {
  NodeId node = {};           // its coordinator
  std::uint64_t session = 0;  // of this start of the node
  std::uint64_t number = 0;
  GroupId home = {};  // the shard that decides it
  // Of a batch: a term of the home. Such a transaction needs no lock there, because the home
  // decides batches only in the order of term and number. Needs kFeatureLevelBounded.
  Term term = {};

  auto operator<=>(const TransactionId&) const = default;
};

// Holds the lock of a ClockShift. It has no coordinator, and is never aborted.
inline constexpr TransactionId kClockShiftId{.number = 1, .home = kFirstDataGroup};

// What a command needs, as far as its arguments tell.
struct CommandScope {
  SlotSet slots = {};
  bool texts = false;  // users, scripts and functions, which shard 1 has

  void Add(const CommandScope& other) {
    slots.Add(other.slots);
    texts = texts || other.texts;
  }
  bool Overlaps(const CommandScope& other) const {
    return (texts && other.texts) || slots.Overlaps(other.slots);
  }
  bool operator==(const CommandScope&) const = default;
};

// What a command needs of each shard.
using ShardScopes = std::map<GroupId, CommandScope>;

struct SlotLock {
  TransactionId holder = {};
  CommandScope scope = {};
  bool is_alone = false;  // its holder locks no other shard
  // It holds although keys are parked, and their parts run after it. Otherwise it waits for the
  // parts in its slots, and no further ones are parked there.
  bool overtakes = false;

  bool operator==(const SlotLock&) const = default;
};

// Stands for a key in any database: its slot, and then 18 bits of the hash in its row key. Keys
// that share a mark are parked together. Part of feature level 5.
using KeyMark = std::uint32_t;
inline constexpr int kMarkHashBits = 18;
KeyMark MarkOf(std::string_view key);
KeyMark MarkOfRow(std::string_view row_key);
inline Slot SlotOfMark(KeyMark mark) {
  return Slot(static_cast<std::uint16_t>(mark >> kMarkHashBits));
}

// What a shard has of a bundle, and has yet to run. Source: docs/design.md#bundles.
struct ParkedPart {
  TransactionId bundle = {};
  std::vector<KeyMark> keys = {};            // ascending
  std::vector<KeyMark> exclusive_keys = {};  // likewise: those that no other unit may park
  std::uint32_t pieces_run = 0;              // not 0: it has stopped halfway

  bool Has(KeyMark key) const;
  bool Overlaps(const SlotSet& slots) const;
  bool operator==(const ParkedPart&) const = default;
};

// Shard 1's decision that a bundle takes effect, after those of all earlier orders.
struct BundleOrder {
  TransactionId bundle = {};
  std::vector<GroupId> shards = {};          // that have parked a part; ascending
  std::vector<std::uint32_t> left_out = {};  // units that do not run; ascending
  UnixMillis time = {};                      // of all its commands

  bool operator==(const BundleOrder&) const = default;
};

// A part of the row `applied`.
// Threads: a value type.
struct ShardState {
  SlotSet foreign = {};  // not served here. Keys in them are coming or going, and nobody sees them
  // Oldest first. A lock holds when no older one overlaps it.
  std::vector<SlotLock> locks = {};
  std::vector<TransactionId> decisions = {};  // that other shards may not have yet
  TransactionId importing = {};               // who may write keys into foreign slots
  std::uint64_t last_move = 0;                // the newest move that has changed `foreign`
  std::uint64_t canceled_move = 0;  // no slots are handed over for this move or an earlier one
  SharedList<ParkedPart> parts = {};
  // Only in shard 1.
  SharedList<BundleOrder> orders = {};  // that some shard may have yet to run; oldest first
  std::uint64_t order_count = 0;        // of all that there have been
  std::uint64_t text_changes = 0;       // of scripts, functions and users, since level 5

  bool TakesEverything() const { return foreign.empty() && locks.empty() && parts.empty(); }
  bool IsParked(KeyMark key) const;
  bool HasParkedKeysIn(const SlotSet& slots) const;
  // Null: it has none.
  const ParkedPart* PartOf(const TransactionId& bundle) const;
  SlotSet ForeignOrLocked() const;
  // The slots of the locks that hold, except that of `holder`.
  SlotSet LockedByOthers(const TransactionId& holder) const;
  // Nothing: the command may run, unless one of its keys is parked.
  std::optional<TurnedAway> Check(const CommandScope& scope) const;
  // Null: it has none.
  const SlotLock* LockOf(const TransactionId& holder) const;
  bool Holds(const TransactionId& holder) const;

  bool operator==(const ShardState&) const = default;
};

// The commands that nodes send to shards, and that no client can send
// (proto/seshat/v1/shard.proto).
inline constexpr std::string_view kShardStep = "seshat.shard";  // ShardStep
inline constexpr std::string_view kFetch = "seshat.fetch";      // FetchRequest -> FetchReply
// row_key revision [row_key revision ...]: waits until one differs; an absent key has 0.
inline constexpr std::string_view kAwaitChange = "seshat.awaitchange";
// slots: waits until the locks have ended that hold any of them now.
inline constexpr std::string_view kAwaitLocks = "seshat.awaitlocks";
// command...: a read of all keys, run on those of one shard -> [its slots, its number of keys,
// reply]
inline constexpr std::string_view kReadPart = "seshat.readpart";

std::string DecisionRowKey(const TransactionId& id);
std::string PartRowKey(const TransactionId& bundle);

v1::TransactionId ToProto(const TransactionId& id);
TransactionId FromProto(const v1::TransactionId& id);
v1::SlotLock ToProto(const SlotLock& lock);
// Nothing: it is malformed.
std::optional<SlotLock> FromProto(const v1::SlotLock& lock);
v1::BundleOrder ToProto(const BundleOrder& order);
BundleOrder FromProto(const v1::BundleOrder& order);

}  // namespace seshat
