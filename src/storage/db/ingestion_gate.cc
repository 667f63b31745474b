#include "db/ingestion_gate.h"

#include <algorithm>
#include <utility>

namespace seshat {

// RocksDB calls these without its mutex. A trivial move has no subcompaction, so a compaction
// counts as committing whenever it is outside of one.
class IngestionGate::Listener final : public rocksdb::EventListener {
 public:
  explicit Listener(std::shared_ptr<IngestionGate> gate) : gate_(std::move(gate)) {}

  void OnCompactionBegin(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& job) override {
    gate_->BeginCommit(job.job_id, job.cf_id);
  }
  void OnSubcompactionBegin(const rocksdb::SubcompactionJobInfo& job) override {
    gate_->EndCommit(job.job_id);
  }
  void OnSubcompactionCompleted(const rocksdb::SubcompactionJobInfo& job) override {
    gate_->BeginCommit(job.job_id, job.cf_id);
  }
  void OnCompactionCompleted(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& job) override {
    gate_->EndCommit(job.job_id);
  }

 private:
  const std::shared_ptr<IngestionGate> gate_;
};

std::shared_ptr<rocksdb::EventListener> IngestionGate::MakeListener(
    std::shared_ptr<IngestionGate> gate) {
  return std::make_shared<Listener>(std::move(gate));
}

rocksdb::Status IngestionGate::Ingest(std::uint32_t family,
                                      const std::function<rocksdb::Status()>& ingest) {
  {
    const MutexLock lock(mutex_);
    ingesting_.insert(family);  // first, so that a series of commits cannot starve it
    const auto is_in_family = [&](const auto& job) { return job.second == family; };
    while (std::ranges::any_of(committing_, is_in_family)) Wait();
  }
  rocksdb::Status ingested = ingest();
  const MutexLock lock(mutex_);
  ingesting_.erase(ingesting_.find(family));
  changed_.NotifyAll();
  return ingested;
}

int IngestionGate::waiting() const {
  const MutexLock lock(mutex_);
  return waiting_;
}

// Commits must not wait for each other: during a shutdown, the end of one is not reported.
void IngestionGate::BeginCommit(int job, std::uint32_t family) {
  const MutexLock lock(mutex_);
  while (ingesting_.contains(family)) Wait();
  committing_.emplace(job, family);
}

void IngestionGate::EndCommit(int job) {
  const MutexLock lock(mutex_);
  committing_.erase(job);
  changed_.NotifyAll();
}

void IngestionGate::Wait() {
  ++waiting_;
  changed_.Wait(mutex_);
  --waiting_;
}

}  // namespace seshat
