// What operators see of the commands as they run: MONITOR, SLOWLOG and LATENCY.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/clients/inbox.h"
#include "seshat/clients/observations.h"
#include "seshat/commands/command_spec.h"

namespace seshat {

// The clients that see every command of this node.
// Threads: thread-safe.
class Monitors {
 public:
  void Add(std::shared_ptr<Inbox> inbox) SESHAT_EXCLUDES(mutex_);
  void Remove(const std::shared_ptr<Inbox>& inbox) SESHAT_EXCLUDES(mutex_);
  bool any() const { return any_.load(std::memory_order_relaxed); }
  // `caller`: the client's address, or "lua" for what a script calls.
  static std::string Line(UnixMillis now, int database, std::string_view caller,
                          const CommandSpec& spec, Arguments arguments);
  void Tell(std::string line) SESHAT_EXCLUDES(mutex_);

 private:
  std::atomic<bool> any_{false};  // so that who asks before each command needs no lock
  Mutex mutex_;
  std::vector<std::shared_ptr<Inbox>> inboxes_ SESHAT_GUARDED_BY(mutex_);
};

// A log that keeps only its newest entries.
// Threads: thread-safe.
template <typename Entry>
class BoundedLog {
 public:
  std::vector<Entry> Newest(std::size_t count) const SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    const auto taken = static_cast<std::ptrdiff_t>(std::min(count, newest_first_.size()));
    return {newest_first_.begin(), newest_first_.begin() + taken};
  }
  std::size_t size() const SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    return newest_first_.size();
  }
  void Clear() SESHAT_EXCLUDES(mutex_) {
    MutexLock lock(mutex_);
    newest_first_.clear();
  }

 protected:
  // Drops the oldest entries beyond `entries_max`.
  void Push(Entry entry, std::size_t entries_max) SESHAT_REQUIRES(mutex_) {
    newest_first_.push_front(std::move(entry));
    if (newest_first_.size() > entries_max) newest_first_.resize(entries_max);
  }

  mutable Mutex mutex_;
  std::deque<Entry> newest_first_ SESHAT_GUARDED_BY(mutex_);
};

// Threads: thread-safe.
class SlowLog : public BoundedLog<SlowCommand> {
 public:
  // Assigns the id.
  void Add(SlowCommand command, const CommandSpec& spec, Arguments arguments,
           std::size_t entries_max) SESHAT_EXCLUDES(mutex_);

 private:
  std::uint64_t next_id_ SESHAT_GUARDED_BY(mutex_) = 0;
};

// What was refused to a client: ACL LOG.
struct RefusedAccess {
  std::string_view reason = {};   // "command", "key", "channel", "auth"
  std::string_view context = {};  // "toplevel", "multi", "lua"
  std::string object = {};        // what it wanted
  std::string user = {};
  UnixMillis at = {};       // the last time
  std::string client = {};  // as in CLIENT LIST; empty: of another node
  std::uint64_t count = 1;
  std::uint64_t id = 0;
  UnixMillis first_at = {};
};

// Threads: thread-safe.
class AccessLog : public BoundedLog<RefusedAccess> {
 public:
  // Assigns `id` and `first_at`.
  void Add(RefusedAccess refused, std::size_t entries_max) SESHAT_EXCLUDES(mutex_);

 private:
  std::uint64_t next_id_ SESHAT_GUARDED_BY(mutex_) = 0;
};

// How long events took that were over latency-monitor-threshold.
// Threads: thread-safe.
class LatencyMonitor {
 public:
  struct Sample {
    std::int64_t at_s = 0;  // Unix time; the worst of each second counts
    std::int64_t took_ms = 0;
  };
  struct Event {
    std::deque<Sample> samples;  // the oldest first
    std::int64_t max_ms = 0;
  };

  void Add(std::string_view event, UnixMillis now, Duration took) SESHAT_EXCLUDES(mutex_);
  std::map<std::string, Event, std::less<>> Events() const SESHAT_EXCLUDES(mutex_);
  std::size_t Clear() SESHAT_EXCLUDES(mutex_);  // returns how many events there were
  bool Clear(std::string_view event) SESHAT_EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::map<std::string, Event, std::less<>> events_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
