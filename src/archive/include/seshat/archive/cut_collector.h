// CutCollector: finds consistent moments of all shards. Every node has one, which answers for its
// replicas. On the system group's leader it also collects.
//
// Round 1 asks each leader where its log ends, and to hold new proposals. Round 2 asks again and
// releases them. If no log has grown, all logs ended there between the rounds. The hold only makes
// that likely: validity depends on no clock. Source: docs/design.md#cuts.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/transport.h"

namespace seshat {

struct ClusterState;
class ClusterStateSource;
class GroupRegistry;

// The last entry of a shard's log.
struct CutPosition {
  LogIndex index;
  Term term;

  bool operator==(const CutPosition&) const = default;
};

// A state that a power failure could have left. It holds every write that was acknowledged before
// the millisecond `time`, and none that was sent after it.
//
// Its entries may never commit. It can be restored only if the committed entry at each position has
// that position's term.
struct CollectedCut {
  UnixMillis time;   // by the collector's wall clock, unless most nodes disagree with it
  Term system_term;  // in which the collector led
  std::shared_ptr<const ClusterState> cluster;
  std::map<GroupId, CutPosition> positions;  // of each of cluster->shards
};

struct CutOptions {
  Duration interval = std::chrono::seconds(1);
  // A hold that is not released ends after a timeout, which follows the measured round trips.
  Duration hold_timeout_min = std::chrono::milliseconds(20);
  Duration hold_timeout_max = std::chrono::milliseconds(400);
};

// The functions run on `executor`, and must not block.
// Lifetime: all of it outlives the collector.
struct CutCollectorPorts {
  const Clock* clock = nullptr;
  Executor* executor = nullptr;  // writes wait for its tasks, so it must never block
  Transport* transport = nullptr;
  const GroupRegistry* groups = nullptr;
  const ClusterStateSource* cluster = nullptr;
  Metrics* metrics = nullptr;
  // Takes each valid cut, also if nothing has changed.
  std::function<void(CollectedCut)> on_cut = {};
};

// Threads: thread-safe. Lifetime: it works until it is dropped or its executor stops.
class CutCollector {
 public:
  static std::shared_ptr<CutCollector> Start(NodeId self, const CutOptions& options,
                                             CutCollectorPorts ports);
  virtual ~CutCollector() = default;

  // Whether a payload of PeerHandler::OnMessage is for OnMessage.
  static bool IsItsMessage(std::string_view payload);
  // Errors: kInvalidArgument: it does not decode.
  virtual Status OnMessage(NodeId from, std::string_view payload) = 0;
};

}  // namespace seshat
