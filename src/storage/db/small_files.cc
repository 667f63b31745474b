#include "db/small_files.h"

#include <cstddef>

namespace seshat {
namespace {

// The files of a busy log are larger, so they are deleted without having been rewritten.
constexpr std::uint64_t kSmallFileBytesMax = std::uint64_t{256} << 10;
constexpr std::size_t kMergedFilesMin = 16;
static_assert(kMergedFilesMin * kSmallFileBytesMax <= kMergedBytesMax);

}  // namespace

std::span<const rocksdb::SstFileMetaData> FindSmallFiles(
    std::span<const rocksdb::SstFileMetaData> level) {
  while (level.size() >= kMergedFilesMin) {
    std::size_t count = 0;
    std::uint64_t bytes = 0;
    for (const rocksdb::SstFileMetaData& file : level) {
      bytes += file.size;
      if (file.size > kSmallFileBytesMax || bytes > kMergedBytesMax) break;
      ++count;
    }
    if (count >= kMergedFilesMin) return level.first(count);
    level = level.subspan(count + 1);
  }
  return {};
}

}  // namespace seshat
