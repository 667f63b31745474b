#include "clock_steps.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/field_expiry.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "seshat/types/consumer_group.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

// What one step scans, and what it changes, in bytes. Part of the format.
constexpr std::size_t kShiftStepWeight = 2 << 20;
constexpr std::size_t kShiftItemWeight = 256;  // of a row or element, beside its bytes

// The next values that hold times. Sets `rest` to the first row not scanned, if there is one.
std::vector<std::string> FindTimedValues(Keyspace& rows, const std::string& from,
                                         std::string& rest) {
  std::vector<std::string> row_keys;
  std::size_t weight = 0;
  for (const RowRange& range :
       RootRanges(rows.applied().shard.foreign.Complement(), rows.applied().places)) {
    if (KindOf(range.first) != RowKind::kValue || !rest.empty()) break;
    if (range.end <= from) continue;
    rows.Scan(std::max(range.first, from), range.end,
              [&](std::string_view key, std::string_view row) {
                if (weight >= kShiftStepWeight) {
                  rest = key;
                  return false;
                }
                weight += kShiftItemWeight + key.size() + row.size();
                const ValueHead head = ReadHead(row);
                if (head.IndexedTime() != UnixMillis() || head.type == ValueType::kStream)
                  row_keys.emplace_back(key);
                return true;
              });
  }
  return row_keys;
}

// False: the step is full, and the value is unfinished. It keeps its revision, which may be a
// fencing token.
bool ShiftValue(Keyspace& rows, Row& row, ClockShift& shift, std::size_t& weight) {
  const bool is_stream = ReadHead(row.bytes).type == ValueType::kStream;
  for (; is_stream || ReadHead(row.bytes).HasFieldTtls(); ++shift.next_element) {
    if (weight >= kShiftStepWeight) return false;
    const std::size_t bytes = is_stream
                                  ? ShiftGroupTimes(rows, row, shift.next_element, shift.by_ms)
                                  : FieldExpiry(rows, row).Shift(shift.next_element, shift.by_ms);
    if (bytes == 0) break;
    weight += kShiftItemWeight + bytes;
  }
  shift.next_element = 0;
  ValueHead head = ReadHead(row.bytes);
  for (UnixMillis* time : {&head.expires_at, &head.fields_expire_at, &head.fields_expired_at}) {
    *time = ShiftTime(*time, shift.by_ms);
  }
  WriteHead(rows.Edit(row), head);
  return true;
}

}  // namespace

Reply CorrectShardClock(Keyspace& rows, const v1::CorrectShardClock& step) {
  RequireSound(step.number() > step.previous() && step.shift_ms() >= 0 &&
               step.offset_ms() != INT64_MIN);
  AppliedState& applied = rows.applied();
  if (!rows.AtLevel(kFeatureLevelResilient) || applied.clock_shift ||
      applied.clock_correction != step.previous()) {
    return Accepted(false);
  }
  applied.clock_correction = step.number();
  // Parked parts must run with the old offset, so the lock of a shift waits for them.
  if (step.shift_ms() == 0 && applied.shard.parts.empty()) {
    applied.clock_offset_ms = step.offset_ms();
    return Accepted(true);
  }
  applied.clock_shift = ClockShift{.by_ms = step.shift_ms(), .offset_ms = step.offset_ms()};
  applied.shard.locks.push_back({.holder = kClockShiftId, .scope = {.slots = SlotSet::All()}});
  applied.shard.importing = {};  // its source has compared the clocks already, and must start again
  return Accepted(true);
}

Reply ContinueClockShift(Keyspace& rows) {
  AppliedState& applied = rows.applied();
  if (!applied.clock_shift || !applied.shard.Holds(kClockShiftId)) return Accepted(false);
  ClockShift& shift = *applied.clock_shift;
  std::string rest;
  std::size_t weight = 0;
  std::vector<std::string> row_keys;
  if (shift.by_ms != 0) row_keys = FindTimedValues(rows, shift.next_row, rest);
  for (const std::string& row_key : row_keys) {
    if (ShiftValue(rows, rows.Find(row_key), shift, weight)) continue;
    rest = row_key;
    break;
  }
  shift.next_row = rest;
  if (!rest.empty()) return Accepted(true);
  applied.clock = ShiftTime(applied.clock, shift.by_ms);
  applied.clock_offset_ms = shift.offset_ms;
  applied.clock_shift.reset();
  std::erase_if(applied.shard.locks,
                [](const SlotLock& lock) { return lock.holder == kClockShiftId; });
  ResumeWaiting(rows);
  return Accepted(true);
}

}  // namespace seshat
