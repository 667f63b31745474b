// BatchQueue: threads read the source and build batches, while the caller commits them.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <optional>
#include <thread>
#include <vector>

#include "import_batch.h"
#include "import_failure.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"

namespace seshat {

// Threads: thread-safe, but Start belongs to the owner.
class BatchQueue {
 public:
  BatchQueue() = default;
  // Ends the threads at their next Push or Pause, and waits for them.
  ~BatchQueue();

  // Runs `produce` on a new thread. It may throw ImportFailure.
  void Start(std::function<void()> produce);

  // For those threads. `while_full` is called ten times a second.
  void Push(ImportBatch batch, const std::function<void()>& while_full = {});
  void Pause(Duration duration);

  // None after 100 ms. Throws a thread's failure once the batches before it are taken.
  std::optional<ImportBatch> Pop();
  // All threads have succeeded, and all their batches were taken.
  bool IsDone() const;

 private:
  struct Closed {};

  mutable Mutex mutex_;
  CondVar changed_;
  std::deque<ImportBatch> batches_ SESHAT_GUARDED_BY(mutex_);
  std::optional<ImportFailure> failure_ SESHAT_GUARDED_BY(mutex_);
  std::size_t running_ SESHAT_GUARDED_BY(mutex_) = 0;
  bool is_closed_ SESHAT_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace seshat
