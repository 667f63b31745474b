// DiskReserve: room that a start on a full disk needs, held by a file of its own.
//
// A start writes what the write-ahead log holds into table files before it may remove the log
// (docs/design.md#full-disks). It is no help to a running node.
#pragma once

#include <cstdint>
#include <filesystem>

#include "seshat/base/error.h"

namespace seshat {

// Threads: thread-safe, but for Keep: one thread at a time.
class DiskReserve {
 public:
  DiskReserve(const std::filesystem::path& data_dir, std::uint64_t bytes)
      : path_(data_dir / "RESERVE"), bytes_(bytes) {}

  std::uint64_t bytes() const { return bytes_; }

  // Removes the file. False when there was none.
  Result<bool> GiveUp() const;

  // Makes the file when it is missing or smaller. Errors: kResourceExhausted; kIo where the file
  // system cannot set space aside. There is no file then.
  Status Keep() const;

 private:
  const std::filesystem::path path_;
  const std::uint64_t bytes_;
};

}  // namespace seshat
