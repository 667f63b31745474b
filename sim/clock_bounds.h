// ClockBounds: the times that the shards' clocks can have shown during an operation.
//
// TTLs count by these clocks, and shift by their difference when a key moves or a command spans
// shards (docs/consistency.md#time). The bounds therefore cover all shards. GroupTimeCheck compares
// the clock itself with simulated time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "expiry_history.h"
#include "node.h"
#include "scheduler.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class ClockBounds {
 public:
  explicit ClockBounds(SimScheduler& scheduler) : scheduler_(scheduler) {}

  // Samples the clocks of `nodes` periodically from now on.
  void Start(std::vector<SimNode*> nodes);
  // Returns the number of the sample. Call it also when a node becomes leader, and before one dies.
  std::size_t Sample();
  // A shard has committed a clock correction, which adds `shift_ms` to its clock and its deadlines.
  void OnCorrection(std::int64_t offset_ms, std::int64_t shift_ms);

  // From the lowest clock of a leader since `sample` to the highest that any replica has ever had.
  // A leader that does not know the time must run no command, so its clock does not count.
  MillisInterval Since(std::size_t sample);
  // Unix time minus the clock.
  MillisInterval Offset() const { return {offset_.low, offset_.high + shifted_ms_}; }

 private:
  void SamplePeriodically();

  SimScheduler& scheduler_;
  std::vector<SimNode*> nodes_;
  std::vector<std::pair<NodeId, GroupId>> leaders_;  // at the last sample
  std::vector<std::int64_t> lowest_;                 // by sample
  std::int64_t highest_ = 0;
  MillisInterval offset_ = {0, 0};
  // The model does not shift its deadlines. Instead, clocks may count as this much earlier.
  std::int64_t shifted_ms_ = 0;
};

}  // namespace seshat
