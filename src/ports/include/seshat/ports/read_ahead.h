// Reading ahead: when a lookup has waited for the disk, the rows that come next are read in
// parallel.
//
// These are ordinary lookups whose results are discarded. They only fill the store's caches, so a
// wrong or missing key changes no result. Source: docs/design.md#reading-ahead.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Threads that wait for the disk together. Their work reads only small rows (ReadTier), and does
// not throw. Threads: thread-safe.
class ParallelReader {
 public:
  virtual ~ParallelReader() = default;

  // Calls `read` with each number below `count`, and returns when all calls have. The caller takes
  // part, so it never waits for a free thread.
  virtual void RunAll(std::size_t count, const std::function<void(std::size_t)>& read) = 0;
  // Does not block. Tasks run concurrently. The caller bounds their number.
  virtual void Post(UniqueFunction<void()> task) = 0;
};

// Calls `load` with each number below `count` and ReadTier::kSmallRowsInMemory. The calls that
// return false are repeated in parallel with ReadTier::kSmallRows. Returns whether any needed the
// disk. May block.
bool LoadInParallel(const StateStore& store, std::size_t count,
                    const std::function<bool(std::size_t, ReadTier)>& load);

// A lookup that has just waited for the disk.
struct DiskWait {
  const StateStore& store;
  GroupId group = {};
  std::string_view row_key = {};
};

// Calls `on_wait` after each lookup of its thread that has waited for the disk, so lookups in
// memory cost nothing. Hooks nest; an empty one hides the outer ones.
// Threads: lives on a stack. A fiber must set an empty hook while it is suspended.
class DiskWaitHook {
 public:
  explicit DiskWaitHook(std::function<void(const DiskWait&)> on_wait = {});
  ~DiskWaitHook();
  DiskWaitHook(const DiskWaitHook&) = delete;
  DiskWaitHook& operator=(const DiskWaitHook&) = delete;

  // For stores. Pre: the store holds no lock.
  static void Notify(const DiskWait& wait);

 private:
  const std::function<void(const DiskWait&)> on_wait_;
  const DiskWaitHook* const outer_;
};

// A hook for a loop over `count` rows of one group. It loads a window of them at a time.
// Threads: as DiskWaitHook.
class RowReadAhead {
 public:
  using KeyAt = std::function<std::string(const DiskWait&, std::size_t)>;

  RowReadAhead(std::size_t count, KeyAt key_at);

  // The loop goes on to the next row.
  void Advance() { ++position_; }

 private:
  void OnWait(const DiskWait& wait);

  const std::size_t count_;
  const KeyAt key_at_;
  std::size_t position_ = 0;
  std::size_t loaded_end_ = 0;
  const DiskWaitHook hook_;
};

}  // namespace seshat
