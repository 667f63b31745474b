#include "seshat/telemetry/timeline.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

namespace seshat {

std::string_view ToString(TimelineKind kind) {
  constexpr std::string_view kNames[] = {"audit", "election", "move", "membership"};
  return kNames[static_cast<std::size_t>(kind)];
}

void Timeline::Add(TimelineKind kind, std::string_view text, bool is_failure) {
  Insert({.time = clock_.WallNow(),
          .kind = kind,
          .is_failure = is_failure,
          .text = std::string(text)});
}

void Timeline::Insert(TimelineEvent event) {
  if (event.text.size() > kTextBytesMax)
    event.text.replace(kTextBytesMax - 3, std::string::npos, "...");
  const MutexLock lock(mutex_);
  event.number = ++last_number_;
  std::deque<TimelineEvent>& ring = rings_[{event.kind, event.is_failure}];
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

std::uint64_t Timeline::last_number() const {
  const MutexLock lock(mutex_);
  return last_number_;
}

std::string Timeline::ToText() const {
  std::string text;
  for (const TimelineEvent& event : Recent()) {
    text += fmt::format("{} {} {:d} {}\n", event.time.value, static_cast<int>(event.kind),
                        event.is_failure, event.text);
  }
  return text;
}

void Timeline::Restore(const std::string& text) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    TimelineEvent event;
    unsigned kind = 0;
    fields >> event.time.value >> kind >> event.is_failure >> std::ws;
    const auto is_printable = [](char c) { return c >= ' ' && c <= '~'; };
    if (!std::getline(fields, event.text) || !std::ranges::all_of(event.text, is_printable) ||
        kind > static_cast<unsigned>(TimelineKind::kMembership)) {
      continue;
    }
    event.kind = static_cast<TimelineKind>(kind);
    Insert(std::move(event));
  }
}

}  // namespace seshat
