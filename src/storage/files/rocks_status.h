// When RocksDB fails: its statuses as Errors, and the switch that stops the node.
#pragma once

#include <rocksdb/status.h>

#include <atomic>
#include <memory>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/ports/fatal.h"

namespace rocksdb {
class EventListener;
}  // namespace rocksdb

namespace seshat {

// kCorruption, kResourceExhausted for a full disk, or kIo: "`context`: <RocksDB's text>".
// Pre: !status.ok().
Error ErrorFrom(const rocksdb::Status& status, std::string_view context);

// Stops the node once, whichever thread of the storage layer fails first.
// Threads: thread-safe.
class StopSwitch {
 public:
  explicit StopSwitch(FatalHandler& fatal) : fatal_(fatal) {}

  // Returns only in a test or a simulation; nothing may be acknowledged from then on.
  void Stop(const Error& why) {
    if (!stopped_.exchange(true)) fatal_.StopNode(why);
  }
  // For the thread that has found it stopped and may not return as if nothing had happened.
  void AwaitStop() { fatal_.AwaitStop(); }
  bool stopped() const { return stopped_.load(std::memory_order_acquire); }

 private:
  FatalHandler& fatal_;
  std::atomic<bool> stopped_ = false;
};

// Tells the switch when RocksDB's own threads fail: a flush, a compaction, a manifest write.
// Lifetime: `stop` outlives the database that the listener is given to.
std::shared_ptr<rocksdb::EventListener> MakeBackgroundErrorListener(StopSwitch& stop);

}  // namespace seshat
