// IngestionGate: keeps an ingestion apart from the commits of compactions in its family.
//
// A compaction commits in two steps: it changes the family's list of files, and then the list that
// readers use. If its manifest write joins another, RocksDB releases its mutex in between. An
// ingestion reads both lists to choose its level and sequence number. If they differ, it aborts, or
// it misses an overlap, and older rows then replace the ingested ones.
//
// A compaction is not held up while it merges rows, and does not hold up an ingestion then.
#pragma once

#include <rocksdb/listener.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>

#include "seshat/base/mutex.h"

namespace seshat {

// Families are identified by RocksDB's ids.
// Threads: thread-safe.
class IngestionGate {
 public:
  // Reports compactions to `gate`. Pre: the database's `max_subcompactions` is 1.
  static std::shared_ptr<rocksdb::EventListener> MakeListener(std::shared_ptr<IngestionGate> gate);

  // Calls `ingest` once no compaction of `family` is committing, and lets none commit meanwhile.
  // Pre: background work has not been canceled, after which RocksDB calls no listener.
  rocksdb::Status Ingest(std::uint32_t family, const std::function<rocksdb::Status()>& ingest);

  // The number of blocked threads.
  int waiting() const;

 private:
  class Listener;

  void BeginCommit(int job, std::uint32_t family);
  void EndCommit(int job);
  void Wait() SESHAT_REQUIRES(mutex_);

  mutable Mutex mutex_;
  CondVar changed_;
  std::multiset<std::uint32_t> ingesting_ SESHAT_GUARDED_BY(mutex_);
  std::map<int, std::uint32_t> committing_ SESHAT_GUARDED_BY(mutex_);  // the family of each job
  int waiting_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
