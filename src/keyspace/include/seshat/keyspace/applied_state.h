// How far a group's state machine has come: the row `applied`, written in the same batch as the
// data it describes.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// The data formats that open without migration. A group moves to the second one with its first
// entry of kFeatureLevelBounded, so that a release that does not know that level refuses the data.
inline constexpr std::uint32_t kDataFormatMin = 2;
inline constexpr std::uint32_t kDataFormatMax = 3;

struct DatabaseState {
  std::uint64_t key_count = 0;
  std::uint64_t volatile_count = 0;       // keys that have an expiry
  std::uint64_t digest = 0;               // of its values and pages, with garbage (row_digest.h)
  std::uint64_t foreign_count = 0;        // those of key_count that lie in foreign slots
  std::uint64_t volatile_hash_count = 0;  // hashes that have fields with a TTL

  std::uint64_t ServedCount() const { return key_count - foreign_count; }
  bool operator==(const DatabaseState&) const = default;
};

// Each database that SELECT knows has a place: the number that its rows have. SWAPDB swaps places,
// and FLUSHDB replaces one.
// Threads: a value type.
class DatabasePlaces {
 public:
  int PlaceOf(int database) const { return places_[static_cast<std::size_t>(database)]; }
  int DatabaseAt(int place) const;  // Pre: Contains(place)
  // False: the roots in this place are garbage.
  bool Contains(int place) const;
  std::array<std::uint8_t, kDatabaseCount> Sorted() const;
  // Pre: both have the same base.
  void Replace(int place, int next);
  void Swap(int one, int other) {
    std::swap(places_[static_cast<std::size_t>(one)], places_[static_cast<std::size_t>(other)]);
  }
  bool AreSwapped() const { return *this != DatabasePlaces(); }

  // Their part in the digest of all keys: 0 unless they are swapped.
  std::uint64_t Digest() const;
  std::string Encode() const { return {places_.begin(), places_.end()}; }
  // Errors: kCorruption.
  static Result<DatabasePlaces> Decode(std::string_view bytes);

  bool operator==(const DatabasePlaces&) const = default;

 private:
  static_assert(kDatabaseCount == 16);
  std::array<std::uint8_t, kDatabaseCount> places_ = {0, 1, 2,  3,  4,  5,  6,  7,
                                                      8, 9, 10, 11, 12, 13, 14, 15};
};

// Where the live roots of these slots lie, in all databases; ascending.
std::vector<RowRange> RootRanges(const SlotSet& slots, const DatabasePlaces& places);

// The roots that FLUSHDB has left in a place.
struct DetachedDatabase {
  int place = 0;
  std::uint64_t key_count = 0;
  std::string next_row = {};  // where their removal continues

  bool operator==(const DetachedDatabase&) const = default;
};

// What is deleted, but still stored (garbage.h).
struct Garbage {
  std::uint64_t trees = 0;
  std::vector<DetachedDatabase> databases = {};

  bool empty() const { return trees == 0 && databases.empty(); }
  std::uint64_t KeyCount() const;
  std::uint64_t ObjectCount() const { return trees + KeyCount(); }
  bool operator==(const Garbage&) const = default;
};

// Adds `ms` to a time, within the valid range. The largest time, and values below 1, which mean
// "none" or "long ago", stay as they are.
UnixMillis ShiftTime(UnixMillis time, std::int64_t ms);

// A shard's stamps catch up with those of the other shards: under a lock, all stored times are
// raised by the same amount, and then the clock. Source: docs/design.md#clock-correction.
struct ClockShift {
  std::int64_t by_ms = 0;
  std::int64_t offset_ms = 0;      // the shard's clock offset afterwards
  std::string next_row = {};       // the values before this row key are done
  std::uint64_t next_element = 0;  // and this many elements of that value

  bool operator==(const ClockShift&) const = default;
};

// Threads: a value type; owned by its user.
struct AppliedState {
  LogIndex index = {};
  Term term = {};
  UnixMillis clock = {};        // the group clock: the highest stamp applied
  Revision revision = {};       // commands applied so far
  std::uint64_t last_tree = 0;  // trees are numbered; no number is used twice
  std::uint64_t waiting_clients = 0;
  // As the clock counts, without its jumps. What is forgotten after a while goes by it: the clock
  // may jump by hours after an outage, and who has waited meanwhile must not be taken for gone.
  std::uint64_t steady_ms = 0;
  std::array<DatabaseState, kDatabaseCount> databases = {};  // by BaseOfPlace
  DatabasePlaces places = {};
  ShardState shard = {};
  FeatureLevel feature_level = kFeatureLevelMin;  // the highest of the entries applied
  std::uint64_t command_bytes_max = 0;            // see EntryRules
  // Not 0 while the entry after `index` is written in parts: so many of its commands are applied.
  std::uint32_t next_entry_commands = 0;
  std::uint64_t stage_work = 0;  // CommandBudget::work of the last stage's commands so far
  // Wall time minus stamp. Stored times are stamps, and clients see wall time.
  std::int64_t clock_offset_ms = 0;
  std::uint64_t clock_correction = 0;  // the number of the last one that began here
  std::optional<ClockShift> clock_shift = {};
  // No key or field expires. Source: docs/design.md#held-expiry.
  bool holds_expiry = false;
  Garbage garbage = {};
  // No entry has been applied since a restore. Source: docs/design.md#restore.
  bool is_restored = false;

  DatabaseState& At(int place) { return databases[static_cast<std::size_t>(BaseOfPlace(place))]; }
  const DatabaseState& At(int place) const {
    return databases[static_cast<std::size_t>(BaseOfPlace(place))];
  }

  // Of all databases together.
  std::uint64_t KeyCount() const;
  bool HasForeignKeys() const;
  std::uint64_t Digest() const;

  bool operator==(const AppliedState&) const = default;
};

std::string EncodeAppliedState(const AppliedState& state);

// Errors: kCorruption; kFailedPrecondition when another version of Seshat wrote it.
Result<AppliedState> DecodeAppliedState(std::string_view bytes);

// What `group` holds; a group that has applied nothing gives the default state, without slots
// unless it is the first shard. May block. Errors: those of StateStore::Get and of
// DecodeAppliedState.
Result<AppliedState> ReadAppliedState(const StateStore& store, GroupId group);
// The same of a view.
Result<AppliedState> ReadAppliedState(const StateView& view);

}  // namespace seshat
