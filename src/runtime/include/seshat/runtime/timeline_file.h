// TimelineFile: keeps the console's events across restarts of the node. The log is their record, so
// a file that cannot be read or written is no error.
#pragma once

#include <cstdint>
#include <filesystem>

#include "seshat/base/text_files.h"
#include "seshat/storage/replace_file.h"
#include "seshat/telemetry/timeline.h"

namespace seshat {

// Threads: used by one thread at a time. Lifetime: `timeline` outlives it.
class TimelineFile {
 public:
  TimelineFile(const std::filesystem::path& data_dir, Timeline& timeline)
      : path_(data_dir / "EVENTS"), timeline_(timeline) {
    timeline_.Restore(ReadWholeFile(path_.string()).value_or(""));
    saved_ = timeline_.last_number();
  }

  // Does nothing unless there are new events. May block.
  void Save() {
    const std::uint64_t last = timeline_.last_number();
    if (last != saved_ && ReplaceFile(path_, timeline_.ToText())) saved_ = last;
  }

 private:
  const std::filesystem::path path_;
  Timeline& timeline_;
  std::uint64_t saved_ = 0;
};

}  // namespace seshat
