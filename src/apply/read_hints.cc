#include "seshat/apply/read_hints.h"

#include <utility>

#include "seshat/apply/command_scope.h"

namespace seshat {

ReadHints::ReadHints() : lookups_(std::make_shared<const Lookups>()) {
  SetPlaces({});
}

ReadHints::Lookups ReadHints::LookupsOf(const AppliedState& applied) {
  if (applied.holds_expiry) return {.slots = SlotSet::All()};
  return {.slots = applied.shard.ForeignOrLocked(), .parts = applied.shard.parts};
}

bool ReadHints::MaySkipApplied(const CommandSpec& spec, Arguments arguments) const {
  if (!has_lookups_.load()) return true;
  // Commands without a key of their own may scan, and need to know what is foreign.
  if (spec.keys.first == 0) return false;
  const std::shared_ptr<const Lookups> lookups = lookups_.Load();
  if (lookups->slots.Overlaps(ScopeOf(spec, arguments).slots)) return false;
  if (lookups->parts.empty() && lookups->next_parts.empty()) return true;
  // Such a read waits for all parts in its slots.
  if (spec.data.awaited_slots != nullptr) return false;
  const TouchedKeys keys(spec, arguments);
  return !keys.AreParkedIn(lookups->parts) && !keys.AreParkedIn(lookups->next_parts);
}

void ReadHints::BeforeWrite(const AppliedState& applied) {
  // A whole ClockShift may be in one batch, and its clock must not meet the rows from before it.
  const bool is_corrected =
      std::exchange(clock_correction_, applied.clock_correction) != applied.clock_correction;
  const bool affects_all = is_corrected || applied.places != places();
  if (Lookups next = LookupsOf(applied); affects_all || next != Lookups()) {
    const MutexLock lock(mutex_);
    const std::shared_ptr<const Lookups> before = lookups_.Load();
    next.slots.Add(affects_all ? SlotSet::All() : before->slots);
    if (next.parts != before->parts) next.next_parts = std::exchange(next.parts, before->parts);
    Set(std::move(next));
  }
  clock_ms_.store(applied.clock.value);
}

void ReadHints::AfterWrite(const AppliedState& applied) {
  SetPlaces(applied.places);
  clock_offset_ms_.store(applied.clock_offset_ms);
  command_bytes_max_.store(applied.command_bytes_max, std::memory_order_relaxed);
  const MutexLock lock(mutex_);
  if (!expects_snapshot_) Set(LookupsOf(applied));
}

void ReadHints::ExpectSnapshot() {
  const MutexLock lock(mutex_);
  expects_snapshot_ = true;
  Set({.slots = SlotSet::All()});
}

void ReadHints::Reopen(const AppliedState& applied) {
  clock_ms_.store(applied.clock.value);
  SetPlaces(applied.places);
  clock_offset_ms_.store(applied.clock_offset_ms);
  command_bytes_max_.store(applied.command_bytes_max, std::memory_order_relaxed);
  const MutexLock lock(mutex_);
  expects_snapshot_ = false;
  Set(LookupsOf(applied));
}

void ReadHints::SetPlaces(const DatabasePlaces& places) {
  const auto words = std::bit_cast<PlaceWords>(places);
  places_[0].store(words[0], std::memory_order_release);
  places_[1].store(words[1], std::memory_order_release);
}

void ReadHints::Set(Lookups lookups) {
  if (lookups == *lookups_.Load()) return;
  has_lookups_.store(lookups != Lookups());
  lookups_.Store(std::make_shared<const Lookups>(std::move(lookups)));
  version_.fetch_add(1);
}

}  // namespace seshat
