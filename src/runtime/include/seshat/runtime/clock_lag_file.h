// ClockLagFile: how far the shards' clocks are behind this node's wall clock, kept across restarts.
// After an outage of all nodes, the lag would otherwise count as downtime and expire keys early.
// Source: docs/design.md#group-clock.
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/raft/group_registry.h"

namespace seshat {

// Threads: LagMs is thread-safe. Record is called by one thread at a time.
class ClockLagFile {
 public:
  // Reads the file, which exists only while a shard lags.
  ClockLagFile(const std::filesystem::path& data_dir, UnixMillis wall);

  // 0 unless it exceeds kClockSkewMsMax.
  std::int64_t LagMs(GroupId shard) const SESHAT_EXCLUDES(mutex_);

  // Those of `stored` that are not open, or do not know the time, keep their lags. May block.
  void Record(const std::vector<GroupId>& stored, const GroupRegistry& open, UnixMillis wall)
      SESHAT_EXCLUDES(mutex_);

 private:
  const std::filesystem::path path_;
  bool may_exist_ = true;
  bool has_failed_ = false;

  mutable Mutex mutex_;
  std::map<GroupId, std::int64_t> lags_ms_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
