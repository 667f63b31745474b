// Compiled without RTTI: see wal_record.cc.
#include "files/metered_file_system.h"

#include <rocksdb/compression_type.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>

namespace seshat {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

thread_local MeteredLookup* current_lookup = nullptr;

// A block ends with its compression type and a checksum. A compressed one begins with its size as
// a varint. Source: RocksDB 7.8, util/compression.h, compress_format_version 2.
std::uint64_t DecompressedSize(const rocksdb::Slice& block) {
  constexpr std::size_t kTrailerBytes = 5;
  constexpr std::size_t kVarintBytesMax = 5;
  if (block.size() < kVarintBytesMax + kTrailerBytes ||
      block[block.size() - kTrailerBytes] != static_cast<char>(rocksdb::kLZ4Compression)) {
    return block.size();
  }
  std::uint64_t size = 0;
  for (std::size_t i = 0; i < kVarintBytesMax; ++i) {
    const std::uint64_t byte = static_cast<unsigned char>(block[i]);
    size |= (byte & 0x7f) << (7 * i);
    if (byte < 0x80) break;
  }
  return size;
}

class MeteredReader : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  MeteredReader(std::unique_ptr<rocksdb::FSRandomAccessFile> file, DiskMeter& meter)
      : FSRandomAccessFileOwnerWrapper(std::move(file)), meter_(meter) {}

  IOStatus Read(std::uint64_t offset, std::size_t bytes, const IOOptions& options,
                rocksdb::Slice* result, char* scratch, IODebugContext* context) const override {
    const DiskMeter::Timer timer(meter_, TimedOperation::kRead, bytes);
    const auto read = [&] {
      return FSRandomAccessFileOwnerWrapper::Read(offset, bytes, options, result, scratch, context);
    };
    if (current_lookup == nullptr) return read();
    MeteredLookup& lookup = *current_lookup;
    if (bytes <= lookup.block_bytes_max) {
      const MonotonicTime began_at = meter_.Now();
      IOStatus status = read();
      lookup.has_waited |= meter_.NoteLookupRead(began_at, bytes);
      if (!status.ok() || DecompressedSize(*result) <= lookup.block_bytes_max) return status;
    }
    lookup.is_too_large = true;
    *result = {};
    return IOStatus::TimedOut();  // as after a deadline, which RocksDB expects of any read
  }
  IOStatus MultiRead(rocksdb::FSReadRequest* requests, std::size_t count, const IOOptions& options,
                     IODebugContext* context) override {
    std::size_t bytes = 0;
    for (const rocksdb::FSReadRequest& request : std::span(requests, count)) bytes += request.len;
    const DiskMeter::Timer timer(meter_, TimedOperation::kOther, bytes);
    return FSRandomAccessFileOwnerWrapper::MultiRead(requests, count, options, context);
  }
  IOStatus Prefetch(std::uint64_t offset, std::size_t bytes, const IOOptions& options,
                    IODebugContext* context) override {
    const DiskMeter::Timer timer(meter_, TimedOperation::kOther, bytes);
    return FSRandomAccessFileOwnerWrapper::Prefetch(offset, bytes, options, context);
  }

 private:
  DiskMeter& meter_;
};

class MeteredWriter : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  MeteredWriter(std::unique_ptr<rocksdb::FSWritableFile> file, DiskMeter& meter,
                TimedOperation sync)
      : FSWritableFileOwnerWrapper(std::move(file)), meter_(meter), sync_(sync) {}

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* context) override {
    const DiskMeter::Timer timer = TimeAppend(data);
    return FSWritableFileOwnerWrapper::Append(data, options, context);
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& verification,
                  IODebugContext* context) override {
    const DiskMeter::Timer timer = TimeAppend(data);
    return FSWritableFileOwnerWrapper::Append(data, options, verification, context);
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* context) override {
    const DiskMeter::Timer timer(meter_, sync_, unsynced_bytes_.exchange(0));
    return FSWritableFileOwnerWrapper::Sync(options, context);
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* context) override {
    const DiskMeter::Timer timer(meter_, sync_, unsynced_bytes_.exchange(0));
    return FSWritableFileOwnerWrapper::Fsync(options, context);
  }

 private:
  DiskMeter::Timer TimeAppend(const rocksdb::Slice& data) {
    return {meter_, TimedOperation::kOther, unsynced_bytes_ += data.size()};
  }

  DiskMeter& meter_;
  const TimedOperation sync_;
  std::atomic<std::size_t> unsynced_bytes_ = 0;  // another thread may sync
};

// LogFile writes its zeros through one of these.
class MeteredRewriter : public rocksdb::FSRandomRWFileOwnerWrapper {
 public:
  MeteredRewriter(std::unique_ptr<rocksdb::FSRandomRWFile> file, DiskMeter& meter)
      : FSRandomRWFileOwnerWrapper(std::move(file)), meter_(meter) {}

  IOStatus Write(std::uint64_t offset, const rocksdb::Slice& data, const IOOptions& options,
                 IODebugContext* context) override {
    const DiskMeter::Timer timer(meter_, TimedOperation::kOther, data.size());
    return FSRandomRWFileOwnerWrapper::Write(offset, data, options, context);
  }

 private:
  DiskMeter& meter_;
};

class MeteredDirectory : public rocksdb::FSDirectoryWrapper {
 public:
  MeteredDirectory(std::unique_ptr<rocksdb::FSDirectory> directory, DiskMeter& meter)
      : FSDirectoryWrapper(std::move(directory)), meter_(meter) {}

  IOStatus Fsync(const IOOptions& options, IODebugContext* context) override {
    const DiskMeter::Timer timer(meter_, TimedOperation::kOther);
    return FSDirectoryWrapper::Fsync(options, context);
  }
  IOStatus FsyncWithDirOptions(const IOOptions& options, IODebugContext* context,
                               const rocksdb::DirFsyncOptions& reason) override {
    const DiskMeter::Timer timer(meter_, TimedOperation::kOther);
    return FSDirectoryWrapper::FsyncWithDirOptions(options, context, reason);
  }

 private:
  DiskMeter& meter_;
};

class MeteredFileSystem : public rocksdb::FileSystemWrapper {
 public:
  MeteredFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base, DiskMeter& meter)
      : FileSystemWrapper(base), meter_(meter) {}

  const char* Name() const override { return "SeshatMeteredFileSystem"; }

  IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext* context) override {
    const DiskMeter::Timer timer(meter_, TimedOperation::kOther);
    return Wrap<MeteredReader>(target()->NewRandomAccessFile(path, options, file, context), *file);
  }
  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext* context) override {
    const DiskMeter::Timer timer(meter_, TimedOperation::kOther);
    return Wrap<MeteredWriter>(
        target()->NewWritableFile(path, options, file, context), *file,
        path.ends_with(".log") ? TimedOperation::kLogSync : TimedOperation::kOther);
  }
  // An ingestion syncs its files in this way.
  IOStatus ReopenWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                              std::unique_ptr<rocksdb::FSWritableFile>* file,
                              IODebugContext* context) override {
    return Wrap<MeteredWriter>(target()->ReopenWritableFile(path, options, file, context), *file,
                               TimedOperation::kOther);
  }
  IOStatus NewRandomRWFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSRandomRWFile>* file,
                           IODebugContext* context) override {
    return Wrap<MeteredRewriter>(target()->NewRandomRWFile(path, options, file, context), *file);
  }
  IOStatus NewDirectory(const std::string& path, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory,
                        IODebugContext* context) override {
    return Wrap<MeteredDirectory>(target()->NewDirectory(path, options, directory, context),
                                  *directory);
  }

 private:
  template <typename Metered, typename File, typename... Rest>
  IOStatus Wrap(IOStatus opened, std::unique_ptr<File>& file, Rest... rest) {
    if (opened.ok()) file = std::make_unique<Metered>(std::move(file), meter_, rest...);
    return opened;
  }

  DiskMeter& meter_;
};

}  // namespace

MeteredLookup::MeteredLookup(std::size_t its_block_bytes_max)
    : block_bytes_max(its_block_bytes_max) {
  current_lookup = this;
}

MeteredLookup::~MeteredLookup() {
  current_lookup = nullptr;
}

std::shared_ptr<rocksdb::FileSystem> MakeMeteredFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base, DiskMeter& meter) {
  return std::make_shared<MeteredFileSystem>(base, meter);
}

}  // namespace seshat
