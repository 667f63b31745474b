#include "batch_queue.h"

#include <chrono>
#include <utility>

namespace seshat {
namespace {

constexpr std::size_t kQueuedBatchesMax = 2;
constexpr std::chrono::milliseconds kQueueWait(100);

}  // namespace

BatchQueue::~BatchQueue() {
  {
    const MutexLock lock(mutex_);
    is_closed_ = true;
  }
  changed_.NotifyAll();
  for (std::thread& thread : threads_) thread.join();
}

void BatchQueue::Start(std::function<void()> produce) {
  const MutexLock lock(mutex_);
  ++running_;
  threads_.emplace_back([this, produce = std::move(produce)] {
    std::optional<ImportFailure> failure;
    try {
      produce();
    } catch (ImportFailure& thrown) {
      failure = std::move(thrown);
    } catch (const Closed&) {
      return;
    }
    const MutexLock finishing(mutex_);
    if (!failure_) failure_ = std::move(failure);
    --running_;
    changed_.NotifyAll();
  });
}

void BatchQueue::Push(ImportBatch batch, const std::function<void()>& while_full) {
  while (true) {
    if (while_full) while_full();
    const MutexLock lock(mutex_);
    if (is_closed_ || failure_) throw Closed();
    if (batches_.size() < kQueuedBatchesMax) {
      batches_.push_back(std::move(batch));
      return changed_.NotifyAll();
    }
    changed_.WaitFor(mutex_, kQueueWait);
  }
}

void BatchQueue::Pause(Duration duration) {
  const auto end = std::chrono::steady_clock::now() + duration;
  const MutexLock lock(mutex_);
  while (!is_closed_ && std::chrono::steady_clock::now() < end) {
    changed_.WaitFor(mutex_, end - std::chrono::steady_clock::now());
  }
  if (is_closed_) throw Closed();
}

std::optional<ImportBatch> BatchQueue::Pop() {
  const MutexLock lock(mutex_);
  if (batches_.empty() && !failure_ && running_ > 0) changed_.WaitFor(mutex_, kQueueWait);
  if (batches_.empty() && failure_) throw ImportFailure(*failure_);
  if (batches_.empty()) return std::nullopt;
  ImportBatch batch = std::move(batches_.front());
  batches_.pop_front();
  changed_.NotifyAll();
  return batch;
}

bool BatchQueue::IsDone() const {
  const MutexLock lock(mutex_);
  return running_ == 0 && batches_.empty() && !failure_;
}

}  // namespace seshat
