#include "clock_bounds.h"

#include <algorithm>
#include <chrono>
#include <span>
#include <utility>

namespace seshat {
namespace {

constexpr std::chrono::milliseconds kClockSampleInterval{5};
// Between two samples a clock can be used and then set, and so can another that has copied it.
constexpr std::int64_t kUnsampledMsMax = 2 * (kClockSampleInterval.count() + 1);

}  // namespace

void ClockBounds::Start(std::vector<SimNode*> nodes) {
  nodes_ = std::move(nodes);
  SamplePeriodically();
}

void ClockBounds::SamplePeriodically() {
  Sample();
  scheduler_.After(kClockSampleInterval, [this] { SamplePeriodically(); });
}

std::size_t ClockBounds::Sample() {
  std::int64_t lowest = MillisInterval::kUnbounded;
  const auto earlier_leaders = std::exchange(leaders_, {});
  for (SimNode* node : nodes_) {
    for (const GroupId group : node->disk().Groups()) {
      const GroupDriver* const driver = node->FindDriver(group);
      if (group == kSystemGroup || driver == nullptr) continue;
      const std::int64_t time = driver->CurrentStamp().value;
      highest_ = std::max(highest_, time);
      const std::pair replica(node->id(), group);
      const bool leads = driver->view().is_leader.load();
      if (leads) leaders_.push_back(replica);
      const bool has_led = leads || std::ranges::count(earlier_leaders, replica) > 0;
      if (has_led && driver->KnowsTime()) lowest = std::min(lowest, time);
    }
  }
  lowest_.push_back(lowest);
  return lowest_.size() - 1;
}

void ClockBounds::OnCorrection(std::int64_t offset_ms, std::int64_t shift_ms) {
  offset_ = {std::min(offset_.low, offset_ms), std::max(offset_.high, offset_ms)};
  shifted_ms_ += shift_ms;
}

MillisInterval ClockBounds::Since(std::size_t sample) {
  Sample();
  return {std::ranges::min(std::span(lowest_).subspan(sample)) - shifted_ms_ - kUnsampledMsMax,
          highest_ + kUnsampledMsMax};
}

}  // namespace seshat
