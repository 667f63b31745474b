// Compiled without RTTI: see wal_record.cc.
#include "recovery/wal_file_system.h"

#include <fmt/chrono.h>
#include <fmt/core.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdarg>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "files/metered_file_system.h"
#include "recovery/rocksdb_files.h"
#include "seshat/base/mutex.h"

namespace seshat {
namespace {

constexpr std::size_t kMessageBytesMax = 4096;  // what is longer is cut

// RocksDB's own log of what it does (`rocksdb/LOG`), which nothing depends on. A line that cannot
// be written is lost.
//
// RocksDB 7.8.3's logger writes through the buffer that it has for tables, too: on a full disk the
// first line fails, the next one trips an assertion, and the process dies without saying why.
// Threads: thread-safe.
class InfoLog : public rocksdb::Logger {
 public:
  explicit InfoLog(std::unique_ptr<rocksdb::FSWritableFile> file) : file_(std::move(file)) {}
  ~InfoLog() override { Close().PermitUncheckedError(); }

  using rocksdb::Logger::Logv;
  void Logv(const char* format, va_list arguments) override {
    std::array<char, kMessageBytesMax> message;
    const int wanted = std::vsnprintf(message.data(), message.size(), format, arguments);
    if (wanted < 0) return;
    const std::size_t bytes = std::min<std::size_t>(wanted, message.size() - 1);
    const auto now =
        std::chrono::time_point_cast<std::chrono::milliseconds>(std::chrono::system_clock::now());
    const std::string line =
        fmt::format("{:%Y-%m-%dT%H:%M:%S}Z {}\n", now, std::string_view(message.data(), bytes));
    const MutexLock lock(mutex_);
    file_->Append(line, rocksdb::IOOptions(), nullptr).PermitUncheckedError();
    size_bytes_ += line.size();
  }
  // By which RocksDB decides to begin another.
  std::size_t GetLogFileSize() const override { return size_bytes_; }

 protected:
  rocksdb::Status CloseImpl() override {
    const MutexLock lock(mutex_);
    return file_->Close(rocksdb::IOOptions(), nullptr);
  }

 private:
  Mutex mutex_;
  const std::unique_ptr<rocksdb::FSWritableFile> file_;  // appended to under mutex_
  std::atomic<std::size_t> size_bytes_ = 0;
};

using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

class WatchedManifest : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  WatchedManifest(std::unique_ptr<FSWritableFile> file, std::uint64_t number,
                  std::shared_ptr<SyncedManifest> synced)
      : FSWritableFileOwnerWrapper(std::move(file)), number_(number), synced_(std::move(synced)) {}

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* context) override {
    bytes_ += data.size();
    return Watch(FSWritableFileOwnerWrapper::Append(data, options, context));
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& verification,
                  IODebugContext* context) override {
    bytes_ += data.size();
    return Watch(FSWritableFileOwnerWrapper::Append(data, options, verification, context));
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* context) override {
    const ManifestPosition covered{.number = number_, .bytes = bytes_};
    IOStatus status = Watch(FSWritableFileOwnerWrapper::Sync(options, context));
    if (status.ok()) synced_->Advance(covered);
    return status;
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* context) override {
    const ManifestPosition covered{.number = number_, .bytes = bytes_};
    IOStatus status = Watch(FSWritableFileOwnerWrapper::Fsync(options, context));
    if (status.ok()) synced_->Advance(covered);
    return status;
  }

 private:
  IOStatus Watch(IOStatus status) {
    if (!status.ok()) synced_->NoteFailure();
    return status;
  }

  const std::uint64_t number_;
  const std::shared_ptr<SyncedManifest> synced_;
  std::atomic<std::uint64_t> bytes_ = 0;
};

constexpr std::size_t kAheadBytes = std::size_t{256} << 10;
constexpr std::size_t kLargeWrite = std::size_t{32} << 10;  // the zeros would cost more
constexpr std::uint64_t kUncachedStepBytes = std::uint64_t{1} << 20;

// A log file that is written to where zeros have been written before. Threads: as the file itself.
class LogFile : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  // `same_file`: another door to it.
  LogFile(std::unique_ptr<FSWritableFile> file, std::unique_ptr<rocksdb::FSRandomRWFile> same_file)
      : FSWritableFileOwnerWrapper(std::move(file)), same_file_(std::move(same_file)) {}

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* context) override {
    WriteZeros(data.size(), options, context);
    LeavePageCache();
    return FSWritableFileOwnerWrapper::Append(data, options, context);
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& verification,
                  IODebugContext* context) override {
    WriteZeros(data.size(), options, context);
    LeavePageCache();
    return FSWritableFileOwnerWrapper::Append(data, options, verification, context);
  }

 private:
  // Has zeros from where `size` bytes are about to be written to behind them.
  void WriteZeros(std::size_t size, const IOOptions& options, IODebugContext* context) {
    const std::uint64_t start = end_;
    end_ += size;
    if (end_ <= zeros_end_ || size >= kLargeWrite) return;
    static const std::string zeros(kAheadBytes, '\0');
    zeros_end_ = std::max(zeros_end_, start);
    // Without them all is well, but slower; what is wrong with the file, its own next sync will
    // say.
    if (same_file_->Write(zeros_end_, zeros, options, context).ok()) zeros_end_ += kAheadBytes;
  }

  // Only a start reads the log. The kernel keeps pages that are not written back yet.
  void LeavePageCache() {
    if (end_ < uncached_end_ + (2 * kUncachedStepBytes)) return;
    const std::uint64_t end = (end_ / kUncachedStepBytes - 1) * kUncachedStepBytes;
    InvalidateCache(uncached_end_, end - uncached_end_).PermitUncheckedError();
    uncached_end_ = end;
  }

  const std::unique_ptr<rocksdb::FSRandomRWFile> same_file_;
  std::uint64_t end_ = 0;  // of what was appended
  std::uint64_t zeros_end_ = 0;
  std::uint64_t uncached_end_ = 0;
};

class WalFileSystem : public rocksdb::FileSystemWrapper {
 public:
  WalFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base,
                std::shared_ptr<SyncedManifest> synced)
      : FileSystemWrapper(base), synced_(std::move(synced)) {}

  const char* Name() const override { return "SeshatWalFileSystem"; }

  rocksdb::FileOptions OptimizeForLogWrite(const rocksdb::FileOptions& file_options,
                                           const rocksdb::DBOptions& db_options) const override {
    rocksdb::FileOptions options = FileSystemWrapper::OptimizeForLogWrite(file_options, db_options);
    options.fallocate_with_keep_size = false;
    return options;
  }

  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext* context) override {
    if (path.substr(path.rfind('/') + 1).starts_with("OPTIONS-")) {
      return IOStatus::NotSupported("Seshat keeps no options file");
    }
    const IOStatus status = FileSystemWrapper::NewWritableFile(path, options, file, context);
    if (!status.ok()) return status;
    if (const std::optional<std::uint64_t> number = ManifestNumber(path)) {
      *file = std::make_unique<WatchedManifest>(std::move(*file), *number, synced_);
    }
    if (!path.ends_with(".log")) return status;
    std::unique_ptr<rocksdb::FSRandomRWFile> same_file;
    if (NewRandomRWFile(path, options, &same_file, context).ok()) {
      *file = std::make_unique<LogFile>(std::move(*file), std::move(same_file));
    }
    return status;
  }

  IOStatus DeleteFile(const std::string& path, const IOOptions& options,
                      IODebugContext* context) override {
    if (synced_->has_failed())
      return IOStatus::IOError("kept, because the manifest has failed", path);
    return FileSystemWrapper::DeleteFile(path, options, context);
  }

  IOStatus NewLogger(const std::string& path, const IOOptions& /*options*/,
                     std::shared_ptr<rocksdb::Logger>* result, IODebugContext* /*dbg*/) override {
    std::unique_ptr<FSWritableFile> file;
    if (!target()->NewWritableFile(path, rocksdb::FileOptions(), &file, nullptr).ok()) {
      return IOStatus::IOError("cannot make", path);
    }
    *result = std::make_shared<InfoLog>(std::move(file));
    return IOStatus::OK();
  }

 private:
  const std::shared_ptr<SyncedManifest> synced_;
};

}  // namespace

ManifestPosition SyncedManifest::position() const {
  const MutexLock lock(mutex_);
  return position_;
}

void SyncedManifest::Advance(ManifestPosition to) {
  const MutexLock lock(mutex_);
  position_ = std::max(position_, to);
}

std::unique_ptr<rocksdb::Env> MakeWalEnv(rocksdb::Env* base,
                                         std::shared_ptr<SyncedManifest> manifest,
                                         DiskMeter* meter) {
  if (base == nullptr) base = rocksdb::Env::Default();
  std::shared_ptr<rocksdb::FileSystem> files = base->GetFileSystem();
  if (meter != nullptr) files = MakeMeteredFileSystem(files, *meter);
  return rocksdb::NewCompositeEnv(std::make_shared<WalFileSystem>(files, std::move(manifest)));
}

}  // namespace seshat
