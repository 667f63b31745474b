// Write-out: the dirty rows of a kv family become table files, which RocksDB takes in at once.
//
// Source: docs/design.md#the-row-table.
#pragma once

#include <memory>
#include <thread>
#include <vector>

#include "db/database.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Makes all that was written to the family durable. False: the node is stopping.
bool WriteOut(Database& database, const Family& family);

// Keeps the node's dirty rows within their limit.
// Threads: thread-safe.
class WriteOutThread {
 public:
  explicit WriteOutThread(Database& database);
  // Waits for the write-out that is running.
  ~WriteOutThread();
  WriteOutThread(const WriteOutThread&) = delete;
  WriteOutThread& operator=(const WriteOutThread&) = delete;

  // Has the family written out soon.
  void Request(std::shared_ptr<const Family> family) SESHAT_EXCLUDES(mutex_);
  // Call it after a write. It blocks only if the thread does not keep up.
  void KeepLimit() SESHAT_EXCLUDES(mutex_);

 private:
  void Run();
  // Null: the thread is to end.
  std::shared_ptr<const Family> AwaitWork() SESHAT_EXCLUDES(mutex_);
  // Null: nothing is dirty.
  std::shared_ptr<const Family> DirtiestFamily() const;

  Database& database_;
  Mutex mutex_;
  CondVar work_;
  std::vector<std::shared_ptr<const Family>> requested_ SESHAT_GUARDED_BY(mutex_);
  bool is_stopping_ SESHAT_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace seshat
