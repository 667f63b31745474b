// UploadSlot: runs one order of the leader at a time, and answers the calls that wait for it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "seshat/archive/archiver.h"
#include "upload.h"

namespace seshat {

// An upload can take longer than any call, so the leader repeats its call until it has the result.
// Threads: owned by the executor.
class UploadSlot {
 public:
  using Finished = std::function<void(const Status& status, std::uint64_t bytes)>;

  UploadSlot(const ArchiverOptions& options, ArchiverPorts ports, Executor& worker,
             Finished on_finished)
      : options_(options),
        ports_(std::move(ports)),
        worker_(worker),
        on_finished_(std::move(on_finished)) {}

  void OnCall(const v1::ArchiveCall& call, UniqueFunction<void(std::string)> reply);
  bool is_running() const { return upload_ != nullptr; }

 private:
  void StartOnceApplied(MonotonicTime deadline);
  void WatchProgress(std::uint64_t bytes);
  void Finish(const Status& status);
  void Answer();
  void After(Duration delay, UniqueFunction<void()> task);

  const ArchiverOptions options_;
  const ArchiverPorts ports_;
  Executor& worker_;
  const Finished on_finished_;

  std::shared_ptr<const v1::ArchiveCall> call_;  // the newest; its tasks end when it is replaced
  std::shared_ptr<ArchiveUpload> upload_;
  v1::ArchiveAnswer answer_;
  UniqueFunction<void(std::string)> reply_;
  std::uint64_t calls_ = 0;
  int stalls_ = 0;  // since the last success
};

std::string EncodeArchiveAnswer(v1::ArchiveAnswer answer);

}  // namespace seshat
