// FileDeletionPause: while one exists, RocksDB deletes no file. When the last one ends, RocksDB
// scans its directory and deletes every file that it no longer needs.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/version.h>

namespace seshat {

// Threads: owned by its user.
class FileDeletionPause {
 public:
  explicit FileDeletionPause(rocksdb::DB& rocks) : rocks_(rocks) {
    status_ = rocks_.DisableFileDeletions();
  }
  ~FileDeletionPause() {
    if (!status_.ok()) return;
#if ROCKSDB_MAJOR >= 9
    rocks_.EnableFileDeletions().PermitUncheckedError();
#else
    // The default, true, would also end the pauses of other callers.
    rocks_.EnableFileDeletions(/*force=*/false).PermitUncheckedError();
#endif
  }
  FileDeletionPause(const FileDeletionPause&) = delete;
  FileDeletionPause& operator=(const FileDeletionPause&) = delete;

  const rocksdb::Status& status() const { return status_; }

 private:
  rocksdb::DB& rocks_;
  rocksdb::Status status_;
};

}  // namespace seshat
