#include "db/write_out.h"

#include <pthread.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "db/table_files.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// Threads: owned by its user.
class IngestingSink final : public RowSink {
 public:
  IngestingSink(Database& database, const Family& family) : database_(database), family_(family) {}

  Status Add(std::string_view key, RowValue value) override {
    if (!files_) files_.emplace(database_, family_);
    return files_->Add(key, value);
  }
  Status EndFile() override { return files_ ? files_->Finish() : Status(); }
  Status Commit() override {
    if (!files_) return {};
    SESHAT_TRY(files_->Finish());
    return files_->IngestInto(family_, /*is_in_use=*/true);
  }

 private:
  Database& database_;
  const Family& family_;
  std::optional<TableFiles> files_;
};

bool HasMemtableRows(Database& database, const Family& family) {
  using Properties = rocksdb::DB::Properties;
  std::uint64_t active = 0;
  std::uint64_t immutable = 0;
  database.rocks().GetIntProperty(family.handle(), Properties::kNumEntriesActiveMemTable, &active);
  database.rocks().GetIntProperty(family.handle(), Properties::kNumImmutableMemTable, &immutable);
  return active > 0 || immutable > 0;
}

}  // namespace

bool WriteOut(Database& database, const Family& family) {
  StopSwitch& stop = database.stop();
  // The few batches that go through the write-ahead log are older than all dirty rows.
  if (!stop.stopped() && HasMemtableRows(database, family)) database.Flush(family, /*waits=*/true);
  if (stop.stopped()) return false;
  IngestingSink sink(database, family);
  const Status written = family.rows().WriteOut(sink);
  if (!written && written.error().code() != ErrorCode::kCancelled) stop.Stop(written.error());
  return !stop.stopped();
}

WriteOutThread::WriteOutThread(Database& database)
    : database_(database), thread_([this] { Run(); }) {}

WriteOutThread::~WriteOutThread() {
  {
    const MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  work_.NotifyOne();
  thread_.join();
}

void WriteOutThread::Request(std::shared_ptr<const Family> family) {
  const MutexLock lock(mutex_);
  if (std::ranges::count(requested_, family) == 0) requested_.push_back(std::move(family));
  work_.NotifyOne();
}

void WriteOutThread::KeepLimit() {
  const RowMemory& memory = database_.row_memory();
  if (!memory.IsWriteOutDue()) return;
  {
    const MutexLock lock(mutex_);
    work_.NotifyOne();
  }
  while (memory.IsTooDirty()) {
    const std::shared_ptr<const Family> family = DirtiestFamily();
    if (family == nullptr) return;
    family->rows().AwaitWriteOut();
    if (memory.IsTooDirty() && !WriteOut(database_, *family)) return;
  }
}

void WriteOutThread::Run() {
  pthread_setname_np(pthread_self(), "write-out");
  while (const std::shared_ptr<const Family> family = AwaitWork()) {
    if (!WriteOut(database_, *family)) return;
  }
}

std::shared_ptr<const Family> WriteOutThread::AwaitWork() {
  const MutexLock lock(mutex_);
  for (; !is_stopping_; work_.Wait(mutex_)) {
    if (!requested_.empty()) {
      std::shared_ptr<const Family> family = std::move(requested_.front());
      requested_.erase(requested_.begin());
      return family;
    }
    if (!database_.row_memory().IsWriteOutDue()) continue;
    if (std::shared_ptr<const Family> family = DirtiestFamily()) return family;
  }
  return nullptr;
}

std::shared_ptr<const Family> WriteOutThread::DirtiestFamily() const {
  std::shared_ptr<const Family> dirtiest;
  std::size_t most = 0;
  for (const GroupId id : database_.Groups()) {
    const std::shared_ptr<const GroupFamilies> group = database_.Find(id);
    if (group == nullptr) continue;  // dropped meanwhile
    const std::size_t bytes = group->family(FamilyKind::kKv)->rows().dirty().bytes;
    if (bytes <= most) continue;
    most = bytes;
    dirtiest = group->family(FamilyKind::kKv);
  }
  return dirtiest;
}

}  // namespace seshat
