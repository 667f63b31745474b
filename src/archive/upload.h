// ArchiveUpload: copies a base, or ranges of logs, from this node's replicas into the store.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/archive/archiver.h"
#include "seshat/v1/archive_call.pb.h"

namespace seshat {

// Threads: owned by a worker.
class ArchiveUpload {
 public:
  // For a notice, it only checks that this node sees the leader's manifest.
  static std::shared_ptr<ArchiveUpload> For(const v1::ArchiveCall& call,
                                            const ArchiverOptions& options,
                                            const ArchiverPorts& ports);
  ArchiveUpload(v1::ArchiveCall call, const ArchiverOptions& options, ArchiverPorts ports)
      : call_(std::move(call)), options_(options), ports_(std::move(ports)) {}
  virtual ~ArchiveUpload() = default;

  // Writes about one object. Returns whether it has finished. Blocks on the disk and the store.
  Result<bool> Step();

  const v1::ArchiveAnswer& answer() const { return answer_; }
  std::uint64_t bytes() const { return bytes_; }  // from any thread

 protected:
  virtual Result<bool> Continue() { return true; }
  Status Put(std::uint64_t part, std::string_view content);

  const v1::ArchiveCall call_;
  const ArchiverOptions options_;
  const ArchiverPorts ports_;
  v1::ArchiveAnswer answer_;

 private:
  bool is_store_checked_ = false;
  std::atomic<std::uint64_t> bytes_ = 0;
};

}  // namespace seshat
