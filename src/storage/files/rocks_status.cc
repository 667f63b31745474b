// Compiled without RTTI: see wal_record.cc.
#include "files/rocks_status.h"

#include <fmt/core.h>
#include <rocksdb/listener.h>

namespace seshat {
namespace {

// Threads: thread-safe.
class BackgroundErrorListener : public rocksdb::EventListener {
 public:
  explicit BackgroundErrorListener(StopSwitch& stop) : stop_(stop) {}

  void OnBackgroundError(rocksdb::BackgroundErrorReason /*reason*/,
                         rocksdb::Status* status) override {
    stop_.Stop(ErrorFrom(*status, "RocksDB failed in the background"));
  }
  // Not even a full disk is retried: what a failed fsync left behind is not known.
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason /*reason*/, rocksdb::Status /*status*/,
                            bool* auto_recovery) override {
    *auto_recovery = false;
  }

 private:
  StopSwitch& stop_;
};

}  // namespace

Error ErrorFrom(const rocksdb::Status& status, std::string_view context) {
  ErrorCode code = ErrorCode::kIo;
  if (status.IsCorruption()) code = ErrorCode::kCorruption;
  if (status.IsNoSpace()) code = ErrorCode::kResourceExhausted;
  return Error(code, fmt::format("{}: {}", context, status.ToString()));
}

std::shared_ptr<rocksdb::EventListener> MakeBackgroundErrorListener(StopSwitch& stop) {
  return std::make_shared<BackgroundErrorListener>(stop);
}

}  // namespace seshat
