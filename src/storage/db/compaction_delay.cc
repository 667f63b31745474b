#include "db/compaction_delay.h"

#include <utility>

namespace seshat {

class CompactionDelay::Listener final : public rocksdb::EventListener {
 public:
  explicit Listener(std::shared_ptr<CompactionDelay> delay) : delay_(std::move(delay)) {}

  // RocksDB calls it without its mutex, so the compaction only appears to be slow.
  void OnSubcompactionBegin(const rocksdb::SubcompactionJobInfo& /*job*/) override {
    delay_->AwaitEnd();
  }

 private:
  const std::shared_ptr<CompactionDelay> delay_;
};

std::shared_ptr<rocksdb::EventListener> CompactionDelay::MakeListener(
    std::shared_ptr<CompactionDelay> delay) {
  return std::make_shared<Listener>(std::move(delay));
}

void CompactionDelay::End() {
  const MutexLock lock(mutex_);
  ends_at_ = {};
  ended_.NotifyAll();
}

int CompactionDelay::waiting() const {
  const MutexLock lock(mutex_);
  return waiting_;
}

void CompactionDelay::AwaitEnd() {
  using std::chrono::steady_clock;
  const MutexLock lock(mutex_);
  ++waiting_;
  while (steady_clock::now() < ends_at_) ended_.WaitFor(mutex_, ends_at_ - steady_clock::now());
  --waiting_;
}

}  // namespace seshat
