#include "seshat/telemetry/timeline.h"

#include <algorithm>

namespace seshat {

std::string_view ToString(TimelineKind kind) {
  constexpr std::string_view kNames[] = {"audit", "election", "move", "membership"};
  return kNames[static_cast<std::size_t>(kind)];
}

void Timeline::Add(TimelineKind kind, std::string_view text, bool is_failure) {
  TimelineEvent event{.time = clock_.WallNow(),
                      .kind = kind,
                      .is_failure = is_failure,
                      .text = std::string(text.substr(0, kTextBytesMax))};
  if (text.size() > kTextBytesMax) std::fill_n(event.text.rbegin(), 3, '.');
  const MutexLock lock(mutex_);
  event.number = ++last_number_;
  std::deque<TimelineEvent>& ring = rings_[{kind, is_failure}];
  if (ring.size() == kRingEventsMax) ring.pop_front();
  ring.push_back(std::move(event));
}

std::vector<TimelineEvent> Timeline::Recent() const {
  std::vector<TimelineEvent> events;
  {
    const MutexLock lock(mutex_);
    for (const auto& [key, ring] : rings_) events.insert(events.end(), ring.begin(), ring.end());
  }
  std::ranges::sort(events, {}, &TimelineEvent::number);
  return events;
}

}  // namespace seshat
