#include "seshat/apply/read_hints.h"

#include <utility>

#include "seshat/apply/command_scope.h"

namespace seshat {
namespace {

SlotSet SlotsToLookUp(const AppliedState& applied) {
  if (applied.holds_expiry) return SlotSet::All();
  return applied.shard.ForeignOrLocked();
}

}  // namespace

bool ReadHints::MaySkipApplied(const CommandSpec& spec, Arguments arguments) const {
  if (!has_slots_.load()) return true;
  // Commands without a key of their own may scan, and need to know what is foreign.
  return spec.keys.first != 0 && !slots_.Load()->Overlaps(ScopeOf(spec, arguments).slots);
}

void ReadHints::BeforeWrite(const AppliedState& applied) {
  // A whole ClockShift may be in one batch, and its clock must not meet the rows from before it.
  const bool is_corrected =
      std::exchange(clock_correction_, applied.clock_correction) != applied.clock_correction;
  const bool affects_all = is_corrected || applied.places != places();
  if (SlotSet slots = affects_all ? SlotSet::All() : SlotsToLookUp(applied); !slots.empty()) {
    const MutexLock lock(mutex_);
    slots.Add(*slots_.Load());
    Set(std::move(slots));
  }
  clock_ms_.store(applied.clock.value);
}

void ReadHints::AfterWrite(const AppliedState& applied) {
  SetPlaces(applied.places);
  clock_offset_ms_.store(applied.clock_offset_ms);
  command_bytes_max_.store(applied.command_bytes_max, std::memory_order_relaxed);
  const MutexLock lock(mutex_);
  if (!expects_snapshot_) Set(SlotsToLookUp(applied));
}

void ReadHints::ExpectSnapshot() {
  const MutexLock lock(mutex_);
  expects_snapshot_ = true;
  Set(SlotSet::All());
}

void ReadHints::Reopen(const AppliedState& applied) {
  clock_ms_.store(applied.clock.value);
  SetPlaces(applied.places);
  clock_offset_ms_.store(applied.clock_offset_ms);
  command_bytes_max_.store(applied.command_bytes_max, std::memory_order_relaxed);
  const MutexLock lock(mutex_);
  expects_snapshot_ = false;
  Set(SlotsToLookUp(applied));
}

void ReadHints::SetPlaces(const DatabasePlaces& places) {
  const auto words = std::bit_cast<PlaceWords>(places);
  places_[0].store(words[0], std::memory_order_release);
  places_[1].store(words[1], std::memory_order_release);
}

void ReadHints::Set(SlotSet slots) {
  if (slots == *slots_.Load()) return;
  has_slots_.store(!slots.empty());
  slots_.Store(std::make_shared<const SlotSet>(std::move(slots)));
  version_.fetch_add(1);
}

}  // namespace seshat
