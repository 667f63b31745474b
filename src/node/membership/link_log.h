// LinkLog: logs what happens on the links between nodes. It warns of the failures that need an
// operator, and not of those that every start, join and removal brings.
#pragma once

#include <chrono>
#include <map>

#include "seshat/base/mutex.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/clock.h"
#include "seshat/telemetry/log.h"
#include "seshat/transport/transport_options.h"

namespace seshat {

// Threads: thread-safe. Lifetime: the clock and `cluster` outlive it.
class LinkLog {
 public:
  // For a peer to finish starting or joining, before a first link to it is missed.
  static constexpr Duration kFirstLinkWait = std::chrono::seconds(3);

  // `joins`: this node has the setting `join`.
  LinkLog(NodeId self, bool joins, const Clock& clock, const ClusterStateSource& cluster)
      : self_(self), joins_(joins), clock_(clock), cluster_(cluster) {}

  void OnEvent(const LinkEvent& event) SESHAT_EXCLUDES(mutex_);

 private:
  LogLevel LevelOf(const LinkEvent& event) SESHAT_EXCLUDES(mutex_);

  const NodeId self_;
  const bool joins_;
  const Clock& clock_;
  const ClusterStateSource& cluster_;

  Mutex mutex_;
  std::map<NodeId, MonotonicTime> warns_from_ SESHAT_GUARDED_BY(mutex_);  // of failed dials
};

}  // namespace seshat
