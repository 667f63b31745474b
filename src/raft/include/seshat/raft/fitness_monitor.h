// FitnessMonitor: finds out whether this node is fit to lead, tells all peers, and gives up the
// node's leaderships if it is not. None of this touches the disk, and Raft's safety depends on none
// of it. Source: docs/design.md#fitness.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/log_level.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/disk_meter.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/transport.h"
#include "seshat/raft/core_values.h"
#include "seshat/raft/fitness.h"

namespace seshat {

class GroupRegistry;

// The functions must not block. Lifetime: all of it outlives the executor's last task.
struct FitnessPorts {
  const Clock* clock = nullptr;
  Executor* executor = nullptr;  // one that never blocks
  Transport* transport = nullptr;
  const GroupRegistry* groups = nullptr;
  DiskMeter* disk = nullptr;
  std::function<std::map<NodeId, PeerLink>()> links = {};  // to the connected peers
  std::function<bool()> is_low_on_space = [] { return false; };
  // Starts a sync and a read that `disk` times, unless the last ones are still open.
  std::function<void()> probe_disk = [] {};
  std::function<std::int64_t(GroupId)> recorded_lag_ms = [](GroupId) { return 0; };
  std::function<void(LogLevel, std::string_view)> log = [](LogLevel, std::string_view) {};
};

// Threads: thread-safe. Lifetime: it works until it is dropped or its executor stops.
class FitnessMonitor {
 public:
  static std::shared_ptr<FitnessMonitor> Start(const FitnessOptions& options, FitnessPorts ports);
  virtual ~FitnessMonitor() = default;

  // Whether a peer's message is for OnReport.
  static bool IsReport(std::string_view payload);
  // Errors: it does not decode.
  virtual Status OnReport(NodeId from, std::string_view payload) = 0;

  // Of this node, and of each peer that has reported lately.
  virtual FitnessReports Reports() const = 0;

  // What this node's wall clock would show if it agreed with the shard's clock as last recorded,
  // perhaps before a restart. For setting the shard's clock when no voter knows the time.
  virtual UnixMillis WallClockLessLag(GroupId shard) const = 0;

  // These four take no lock.
  virtual Impairment impairment() const = 0;
  // Whether this node should let others win an election.
  virtual bool ShouldYield() const = 0;
  // Whether writes should be accepted even if the disk is almost full: it has only just become so,
  // and a peer can take over. As a follower this node would store the same writes.
  virtual bool DefersWriteRefusal() const = 0;
  // The typical one; zero while it is unknown.
  virtual Duration sync_latency() const = 0;

  // Why writes that need space must be refused although this node may have some: a shard that it
  // leads would lose its quorum when the disks of other voters are full. Cheap while it is empty.
  virtual std::optional<std::string> QuorumWriteRefusal() const = 0;

  // The target of a transfer that was requested for `to`. kNoNode stands for any voter, in both.
  // Errors: kInvalidArgument if `to` would hand the leadership back.
  virtual Result<NodeId> ResolveTransferee(GroupId group, const CoreStatus& status,
                                           NodeId to) const = 0;
};

}  // namespace seshat
