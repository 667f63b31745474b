#include "db/sliced_compaction.h"

#include <algorithm>
#include <string_view>

namespace seshat {
namespace {

constexpr std::uint64_t kSliceBytesMin = std::uint64_t{16} << 20;
constexpr std::uint64_t kSlicesMax = 128;

// Threads: owned by one compaction.
class LimitedPartitioner final : public rocksdb::SstPartitioner {
 public:
  LimitedPartitioner(std::unique_ptr<rocksdb::SstPartitioner> by_prefix,
                     std::shared_ptr<CompactionLimit> limit)
      : by_prefix_(std::move(by_prefix)), limit_(std::move(limit)) {}

  const char* Name() const override { return "LimitedPartitioner"; }

  // RocksDB calls it before each row of its output.
  rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest& request) override {
    const std::uint64_t size = request.current_output_file_size;
    limit_->bytes += size >= file_bytes_ ? size - file_bytes_ : size;  // else it is the next file
    if (limit_->bytes > limit_->bytes_max) limit_->is_exceeded = true;
    const bool ends_file = !CanDoTrivialMove(*request.prev_user_key, *request.current_user_key);
    file_bytes_ = ends_file ? 0 : size;
    return ends_file ? rocksdb::kRequired : rocksdb::kNotRequired;
  }

  bool CanDoTrivialMove(const rocksdb::Slice& first, const rocksdb::Slice& last) override {
    const std::vector<std::string>& starts = limit_->slice_starts;
    const auto next = std::upper_bound(starts.begin(), starts.end(), first.ToStringView());
    return (next == starts.end() || last.ToStringView() < *next) &&
           by_prefix_->CanDoTrivialMove(first, last);
  }

 private:
  const std::unique_ptr<rocksdb::SstPartitioner> by_prefix_;
  const std::shared_ptr<CompactionLimit> limit_;
  std::uint64_t file_bytes_ = 0;
};

}  // namespace

std::vector<std::string> SliceStarts(const std::vector<rocksdb::SstFileMetaData>& last_level) {
  std::uint64_t total = 0;
  for (const rocksdb::SstFileMetaData& file : last_level) total += file.size;
  std::vector<std::string> starts;
  std::uint64_t bytes = 0;
  for (const rocksdb::SstFileMetaData& file : last_level) {
    if (bytes >= std::max(kSliceBytesMin, total / kSlicesMax)) {
      starts.push_back(file.smallestkey);
      bytes = 0;
    }
    bytes += file.size;
  }
  return starts;
}

std::unique_ptr<rocksdb::SstPartitioner> FileCutter::CreatePartitioner(
    const rocksdb::SstPartitioner::Context& context) const {
  std::unique_ptr<rocksdb::SstPartitioner> by_prefix = by_prefix_->CreatePartitioner(context);
  const MutexLock lock(mutex_);
  if (limit_ == nullptr || !context.is_manual_compaction) return by_prefix;
  return std::make_unique<LimitedPartitioner>(std::move(by_prefix), limit_);
}

}  // namespace seshat
