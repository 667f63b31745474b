// A shard's side of a clock correction: the steps `correct_clock` and `shift_clock` of shard.proto.
// Source: docs/design.md#clock-correction.
#pragma once

#include "shard_writes.h"

namespace seshat {

Reply CorrectShardClock(Keyspace& rows, const v1::CorrectShardClock& step);
// Does a bounded part of the shard's ClockShift.
Reply ContinueClockShift(Keyspace& rows);

}  // namespace seshat
