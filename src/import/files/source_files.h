// SourceFiles: an RDB file, an AOF file, or the files that an AOF manifest lists. Each may be
// compressed with gzip.
#pragma once

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <vector>

#include "command_list.h"
#include "files/temporary_file.h"
#include "import_report.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// Every call throws ImportFailure. Threads: owned by its user; percent_read is thread-safe.
class SourceFiles {
 public:
  // `path`: as for ResolveSourcePath; "-" is standard input. The files stay open, so that each Read
  // gets the same ones even if Redis replaces them.
  SourceFiles(const std::filesystem::path& path, ImportReport& report);

  // A snapshot may come first, then commands.
  void Read(std::uint64_t block_bytes_max, RdbVisitor& visitor,
            const std::function<void(CommandWords)>& on_command);

  // Of the Read in progress.
  std::uint64_t percent_read() const { return 100 * bytes_read_ / (bytes_ + 1); }

 private:
  struct OpenFile {
    std::filesystem::path path = {};
    StdioFile file{nullptr, nullptr};
  };

  std::vector<OpenFile> files_;
  bool has_manifest_ = false;
  std::uint64_t bytes_ = 0;
  std::atomic<std::uint64_t> bytes_read_ = 0;
};

}  // namespace seshat
