// EventLog: what a replica's last log entries have to tell clients. All replicas of a shard make
// the same events at the same index, so a reader can go on at another replica. It is only in
// memory. Source: docs/design.md#event-feeds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/keyspace/client_events.h"

namespace seshat {

// The events of one log entry.
struct EntryEvents {
  LogIndex index = {};
  Revision revision = {};  // the shard's, after the entry
  std::shared_ptr<const ClientEvents> events = {};
};

// What happened behind some index.
struct EventPage {
  std::vector<std::shared_ptr<const ClientEvents>> entries = {};
  LogIndex through = {};  // go on behind this one
  // Events are missing before `entries`, up to this revision.
  std::optional<Revision> lost_through = {};
  bool lacks_keys = false;  // keys may have changed of which `entries` say nothing
  bool has_more = false;
};

// Threads: thread-safe.
class EventLog {
 public:
  // Keeps about `bytes_max`, and always what was appended last.
  explicit EventLog(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  // The state begins here: nothing is known of earlier entries.
  void Reset(LogIndex applied, Revision revision) SESHAT_EXCLUDES(mutex_);
  // A batch is written. `lacks_keys`: its changes of keys were not recorded.
  void Append(std::vector<EntryEvents> entries, LogIndex applied, bool lacks_keys)
      SESHAT_EXCLUDES(mutex_);
  // Drops what was there at the last call already.
  void DropOld() SESHAT_EXCLUDES(mutex_);

  // The page ends with the entry that takes it past `bytes_max`.
  EventPage Read(LogIndex after, std::size_t bytes_max = SIZE_MAX) const SESHAT_EXCLUDES(mutex_);
  // The newest entry with messages or recorded changes of keys; 0: none.
  LogIndex last_change() const SESHAT_EXCLUDES(mutex_);
  // No recent entry had events.
  bool empty() const SESHAT_EXCLUDES(mutex_);

 private:
  struct Kept {
    EntryEvents entry = {};
    std::size_t bytes = 0;
  };

  void DropFirst() SESHAT_REQUIRES(mutex_);

  const std::size_t bytes_max_;

  mutable Mutex mutex_;
  std::deque<Kept> kept_ SESHAT_GUARDED_BY(mutex_);  // only entries that have events
  std::size_t bytes_ SESHAT_GUARDED_BY(mutex_) = 0;
  LogIndex applied_ SESHAT_GUARDED_BY(mutex_);
  LogIndex last_change_ SESHAT_GUARDED_BY(mutex_);
  LogIndex old_through_ SESHAT_GUARDED_BY(mutex_);
  LogIndex lost_index_ SESHAT_GUARDED_BY(mutex_);
  Revision lost_revision_ SESHAT_GUARDED_BY(mutex_);
  LogIndex lacks_keys_through_ SESHAT_GUARDED_BY(mutex_);
};

// Threads: called by the group's applier.
class ClientEventListener {
 public:
  virtual ~ClientEventListener() = default;

  // The replica's EventLog has news. Their batch is written, and its replies have not left yet.
  virtual void OnEvents() = 0;
  // A snapshot took the place of the state, and entries were skipped.
  virtual void OnStateReplaced() = 0;
  // The first entry of another leader was applied, or the first one since the start, and clients
  // wait: say which ones still do.
  virtual void OnNewTerm() = 0;
};

}  // namespace seshat
