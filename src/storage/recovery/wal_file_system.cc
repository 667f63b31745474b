// Compiled without RTTI: see wal_record.cc.
#include "recovery/wal_file_system.h"

#include <rocksdb/file_system.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "files/info_log.h"

namespace seshat {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

constexpr std::size_t kAheadBytes = std::size_t{256} << 10;
constexpr std::size_t kLargeWrite = std::size_t{32} << 10;  // the zeros would cost more

// A log file that is written to where zeros have been written before. Threads: as the file itself.
class LogFile : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  // `same_file`: another door to it.
  LogFile(std::unique_ptr<FSWritableFile> file, std::unique_ptr<rocksdb::FSRandomRWFile> same_file)
      : FSWritableFileOwnerWrapper(std::move(file)), same_file_(std::move(same_file)) {}

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* context) override {
    WriteZeros(data.size(), options, context);
    return FSWritableFileOwnerWrapper::Append(data, options, context);
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& verification,
                  IODebugContext* context) override {
    WriteZeros(data.size(), options, context);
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

  const std::unique_ptr<rocksdb::FSRandomRWFile> same_file_;
  std::uint64_t end_ = 0;  // of what was appended
  std::uint64_t zeros_end_ = 0;
};

class WalFileSystem : public rocksdb::FileSystemWrapper {
 public:
  explicit WalFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base)
      : FileSystemWrapper(base) {}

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
    if (!status.ok() || !path.ends_with(".log")) return status;
    std::unique_ptr<rocksdb::FSRandomRWFile> same_file;
    if (NewRandomRWFile(path, options, &same_file, context).ok()) {
      *file = std::make_unique<LogFile>(std::move(*file), std::move(same_file));
    }
    return status;
  }

  IOStatus NewLogger(const std::string& path, const IOOptions& /*options*/,
                     std::shared_ptr<rocksdb::Logger>* result, IODebugContext* /*dbg*/) override {
    *result = MakeInfoLog(*target(), path);
    return *result != nullptr ? IOStatus::OK() : IOStatus::IOError("cannot make", path);
  }
};

}  // namespace

std::unique_ptr<rocksdb::Env> MakeWalEnv(rocksdb::Env* base,
                                         std::shared_ptr<SyncedManifest> manifest) {
  if (base == nullptr) base = rocksdb::Env::Default();
  return rocksdb::NewCompositeEnv(
      std::make_shared<WalFileSystem>(WatchManifest(base->GetFileSystem(), std::move(manifest))));
}

}  // namespace seshat
