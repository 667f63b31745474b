// ReadHints: whether a read may skip the row `applied`. It has to look there while the places
// of databases change, while expiry is held, or when one of its slots is foreign or locked, or
// one of its keys is parked.
#pragma once

#include <array>
#include <atomic>
#include <bit>
#include <cstdint>
#include <memory>

#include "seshat/base/locked_pointer.h"
#include "seshat/base/mutex.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/applied_state.h"

namespace seshat {

// Threads: thread-safe.
class ReadHints {
 public:
  ReadHints();

  // --- For readers. What was read while version() did not change was read as the hints said.

  std::uint64_t version() const { return version_.load(); }
  bool MaySkipApplied(const CommandSpec& spec, Arguments arguments) const;
  DatabasePlaces places() const {
    return std::bit_cast<DatabasePlaces>(PlaceWords{places_[0].load(), places_[1].load()});
  }
  // At least AppliedState::clock of all rows that were read before this call.
  UnixMillis clock() const { return UnixMillis{clock_ms_.load()}; }
  std::int64_t clock_offset_ms() const { return clock_offset_ms_.load(); }
  // The budget of the shard's commands, which reads have too. 0: none.
  std::uint64_t command_bytes_max() const {
    return command_bytes_max_.load(std::memory_order_relaxed);
  }
  // The replica was removed from this node, and its rows may be gone.
  bool is_closed() const { return is_closed_.load(); }

  // --- For the applier: before and after a batch with this state is written.

  void BeforeWrite(const AppliedState& applied) SESHAT_EXCLUDES(mutex_);
  void AfterWrite(const AppliedState& applied) SESHAT_EXCLUDES(mutex_);
  // From now on and until Reopen a snapshot may take the place of the state.
  void ExpectSnapshot() SESHAT_EXCLUDES(mutex_);
  void Reopen(const AppliedState& applied) SESHAT_EXCLUDES(mutex_);
  void Close() { is_closed_.store(true); }

 private:
  using PlaceWords = std::array<std::uint64_t, 2>;
  // The reads that have to look.
  struct Lookups {
    SlotSet slots = {};
    SharedList<ParkedPart> parts = {};
    SharedList<ParkedPart> next_parts = {};  // of the batch that is being written

    bool operator==(const Lookups&) const = default;
  };

  static Lookups LookupsOf(const AppliedState& applied);

  void SetPlaces(const DatabasePlaces& places);
  void Set(Lookups lookups) SESHAT_REQUIRES(mutex_);

  std::atomic<std::uint64_t> version_{0};
  std::array<std::atomic<std::uint64_t>, 2> places_{};
  std::atomic<std::int64_t> clock_ms_{0};
  std::atomic<std::int64_t> clock_offset_ms_{0};
  std::uint64_t clock_correction_ = 0;  // the applier's
  std::atomic<std::uint64_t> command_bytes_max_{0};
  std::atomic<bool> is_closed_{false};
  std::atomic<bool> has_lookups_{false};
  LockedPointer<std::shared_ptr<const Lookups>> lookups_;

  Mutex mutex_;
  bool expects_snapshot_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
