// ExpiryDriver: proposes the expiry of a data group's keys when they are due, while this node leads
// the group.
//
// A sweep turns the time that has passed into ranges of the expiry index. Each proposal takes the
// first keys of a range, and the rest is continued from the exact row, so a row is read once
// however many keys share an expiry. Only the rows of a proposal that left keys behind are read
// again. Source: docs/design.md#expiry.
#pragma once

#include <atomic>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/state_store.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/replica/shard_group.h"

namespace seshat {

struct ExpiryPorts {
  const Clock* clock = nullptr;
  const StateStore* store = nullptr;
  Executor* background = nullptr;  // may block
  FatalHandler* fatal = nullptr;   // a keyspace that cannot be read stops the node
  // ProposalGate::ProposeInternal of the group.
  std::function<void(std::string, UniqueFunction<void(CommandOutcome)>)> propose;
};

// Threads: owned by ports.background, except Start, Stop and ExpireNow (thread-safe).
class ExpiryDriver : public std::enable_shared_from_this<ExpiryDriver> {
 public:
  ExpiryDriver(GroupId id, std::shared_ptr<ShardGroup> group, std::shared_ptr<DataGroupInfo> info,
               const ExpiryPorts& ports);

  void Start();
  // Nothing is proposed any more once what runs on the background executor has returned.
  void Stop();

  // A read came upon this key, which is due: do not let it wait its turn among many. Does nothing
  // on a follower: there the leader's event is on its way.
  void ExpireNow(DueKey key);

 private:
  static constexpr std::size_t kBatchesInFlightMax = 4;
  // No sweep begins while so many ranges are left.
  static constexpr std::size_t kRangesMax = 1024;

  void Wake();
  // Adds the ranges of what has become due, and schedules the next sweep.
  Status Sweep();
  // Proposes the first keys of the first range. False: it found none.
  Result<bool> ProposeNext();
  void OnOutcome(RowRange range, bool all_removed);
  void Fail(Error error);
  void Arm();
  void WakeWhenEarlier(UnixMillis than);
  void ArmAt(MonotonicTime when);

  const GroupId id_;
  const std::shared_ptr<ShardGroup> group_;
  const std::shared_ptr<DataGroupInfo> info_;
  const ExpiryPorts ports_;
  std::atomic<bool> stopped_{false};

  std::deque<RowRange> ranges_;  // due, and not proposed yet; they take turns
  std::optional<UnixMillis> swept_at_;
  MonotonicTime retry_at_;  // no proposal before it
  std::size_t in_flight_ = 0;
  std::size_t armed_ = 0;  // counts armings: only the newest timer acts
};

}  // namespace seshat
