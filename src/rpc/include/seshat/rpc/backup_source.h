// What a node does for a backup of its cluster. proto/seshat/v1/snapshots.proto describes the
// calls.
#pragma once

#include "seshat/base/error.h"

namespace seshat {

namespace v1 {
class BeginBackupResponse;
class PinGroupsRequest;
class PinGroupsResponse;
class ReadRowsRequest;
class ReadRowsResponse;
}  // namespace v1

// Errors: their messages go to the caller. No key has changed.
// Threads: thread-safe; blocks.
class BackupSource {
 public:
  virtual ~BackupSource() = default;

  virtual Status Begin(v1::BeginBackupResponse& response) = 0;
  virtual Result<v1::PinGroupsResponse> Pin(const v1::PinGroupsRequest& request) = 0;
  // Leaves the checksum to the caller.
  virtual Status Read(const v1::ReadRowsRequest& request, v1::ReadRowsResponse& response) = 0;
  // Call it now and then: lets go of what was pinned for a reader who has not come back.
  virtual void ForgetReaders() = 0;
};

}  // namespace seshat
