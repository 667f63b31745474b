// ImportReport: what the threads of an import tell the operator.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <unordered_set>

#include "seshat/base/mutex.h"
#include "seshat/import/import.h"

namespace seshat {

// Threads: thread-safe. Lifetime: `output` outlives it.
class ImportReport {
 public:
  explicit ImportReport(const ImportOutput& output) : output_(output) {}

  // Shown at most once a second, and only if it has changed.
  void Progress(const std::string& text);
  void Notice(const std::string& text);
  void NoticeOnce(const std::string& text);
  void Finding(const std::string& text);
  std::uint64_t finding_count() const;

  // Lists a key that the operator has chosen not to copy, unless it was listed recently. `why`
  // follows "key NAME".
  void LeftOut(std::uint64_t database, const std::string& name, std::string_view why);
  // For a source that is read a second time.
  void EndLeftOutList();
  // A sentence to append to the summary. Empty if no key was left out.
  std::string LeftOutSummary() const;

 private:
  const ImportOutput& output_;
  mutable Mutex mutex_;  // also keeps lines whole
  std::chrono::steady_clock::time_point shown_at_ SESHAT_GUARDED_BY(mutex_) =
      std::chrono::steady_clock::now();
  std::string shown_ SESHAT_GUARDED_BY(mutex_);
  std::set<std::string> noticed_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t finding_count_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::unordered_set<std::size_t> left_out_hashes_ SESHAT_GUARDED_BY(mutex_);
  std::uint64_t left_out_count_ SESHAT_GUARDED_BY(mutex_) = 0;
  bool lists_left_out_ SESHAT_GUARDED_BY(mutex_) = true;
};

// "1 key", "2 keys".
std::string Counted(std::uint64_t count, const std::string& noun);

// key "name", with its database unless that is 0.
std::string DescribeKey(std::uint64_t database, const std::string& name);

}  // namespace seshat
