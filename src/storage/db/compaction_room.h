// CompactionRoom: on a nearly full disk, postpones the compactions whose input exceeds the free
// space. RocksDB tries an automatic one again after a second; a manual one fails as too large.
#pragma once

#include <rocksdb/listener.h>
#include <rocksdb/sst_file_manager.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "seshat/base/mutex.h"

namespace seshat {

// Threads: thread-safe.
class CompactionRoom final : public rocksdb::EventListener {
 public:
  // Compactions of the database in `path`, which `files` tracks, leave `kept_bytes` free.
  struct Limit {
    std::weak_ptr<rocksdb::SstFileManager> files = {};
    std::filesystem::path path = {};
    std::optional<std::uint64_t> kept_bytes = {};  // nothing: there is no limit
  };

  // Measures the disk, so call it every few seconds.
  void SetLimit(Limit limit) SESHAT_EXCLUDES(mutex_) {
    {
      const MutexLock lock(mutex_);
      std::swap(limit_, limit);
    }
    Measure();
  }
  // For a compaction whose output is expected to be much smaller than its input.
  void Suspend(bool is_suspended) SESHAT_EXCLUDES(mutex_) {
    {
      const MutexLock lock(mutex_);
      is_suspended_ = is_suspended;
    }
    Measure();
  }

  // RocksDB counts the file's space as free, but a snapshot may still hold it.
  void OnTableFileDeleted(const rocksdb::TableFileDeletionInfo& /*file*/) override { Measure(); }

 private:
  // RocksDB also fails flushes at its maximum. So that is unreachable, and the buffer that only
  // compactions must leave takes up all of it but the free space.
  static constexpr std::uint64_t kUnreachable = std::uint64_t{1} << 60;

  void Measure() SESHAT_EXCLUDES(mutex_) {
    Limit limit;
    {
      const MutexLock lock(mutex_);
      limit = limit_;
      if (is_suspended_) limit.kept_bytes.reset();
    }
    const std::shared_ptr<rocksdb::SstFileManager> files = limit.files.lock();
    if (files == nullptr) return;
    if (!limit.kept_bytes) return files->SetCompactionBufferSize(0);
    std::error_code failure;
    const std::uint64_t free_bytes = std::filesystem::space(limit.path, failure).available;
    if (failure) return;
    const std::uint64_t spare = free_bytes - std::min(free_bytes, *limit.kept_bytes);
    files->SetMaxAllowedSpaceUsage(kUnreachable);
    files->SetCompactionBufferSize(kUnreachable - files->GetTotalSize() - spare);
  }

  Mutex mutex_;
  Limit limit_ SESHAT_GUARDED_BY(mutex_);
  bool is_suspended_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
