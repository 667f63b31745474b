// Timeline: a node's recent events. Each event is recorded by one node, so the cluster's
// timeline is the union of those of its nodes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/ports/clock.h"

namespace seshat {

enum class TimelineKind { kAudit, kElection, kMove, kMembership };

// "audit", "election", "move" or "membership".
std::string_view ToString(TimelineKind kind);

struct TimelineEvent {
  std::uint64_t number = 0;  // ascending, from 1 at each start of the node
  UnixMillis time = {};
  TimelineKind kind = TimelineKind::kAudit;
  bool is_failure = false;
  std::string text = {};  // printable ASCII; that of kAudit may contain markup from users
};

// Threads: thread-safe.
class Timeline {
 public:
  // Each kind has its own ring, and so have its failures: a flood of wrong passwords displaces
  // neither a flush nor an election.
  static constexpr std::size_t kRingEventsMax = 100;
  static constexpr std::size_t kTextBytesMax = 512;

  // Lifetime: `clock` outlives it.
  explicit Timeline(const Clock& clock) : clock_(clock) {}

  void Add(TimelineKind kind, std::string_view text, bool is_failure = false)
      SESHAT_EXCLUDES(mutex_);
  // Oldest first.
  std::vector<TimelineEvent> Recent() const SESHAT_EXCLUDES(mutex_);
  std::uint64_t last_number() const SESHAT_EXCLUDES(mutex_);

  // One line for each event, with which Restore puts them back after a restart. Restore skips lines
  // that it cannot read.
  std::string ToText() const SESHAT_EXCLUDES(mutex_);
  void Restore(const std::string& text) SESHAT_EXCLUDES(mutex_);

 private:
  void Insert(TimelineEvent event) SESHAT_EXCLUDES(mutex_);

  const Clock& clock_;

  mutable Mutex mutex_;
  std::uint64_t last_number_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::map<std::pair<TimelineKind, bool>, std::deque<TimelineEvent>> rings_
      SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
