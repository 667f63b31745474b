// CompactionDelay: holds compactions back at startup, so that replay has the CPU and the disk.
//
// A crash under load usually interrupts a compaction, which RocksDB starts again when it opens.
// `disable_auto_compactions` is not used, because resetting it syncs the manifest and stops all
// writes once for each column family.
#pragma once

#include <rocksdb/listener.h>

#include <chrono>
#include <memory>

#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe.
class CompactionDelay {
 public:
  // The delay ends by itself after `timeout`.
  explicit CompactionDelay(std::chrono::milliseconds timeout)
      : ends_at_(std::chrono::steady_clock::now() + timeout) {}

  // Blocks each compaction before it reads rows. Register it after the listener of IngestionGate,
  // or a blocked compaction counts as committing and holds up ingestions.
  static std::shared_ptr<rocksdb::EventListener> MakeListener(
      std::shared_ptr<CompactionDelay> delay);

  // Call it before anything that waits for compactions, such as closing. May be called twice.
  void End();

  // The number of blocked compactions.
  int waiting() const;

 private:
  class Listener;

  void AwaitEnd();

  mutable Mutex mutex_;
  CondVar ended_;
  std::chrono::steady_clock::time_point ends_at_ SESHAT_GUARDED_BY(mutex_);
  int waiting_ SESHAT_GUARDED_BY(mutex_) = 0;
};

}  // namespace seshat
