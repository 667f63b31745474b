// Node: one Seshat node in this process, wired from all layers.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "seshat/admin/health_source.h"
#include "seshat/base/error.h"
#include "seshat/config/node_config.h"
#include "seshat/ports/auditor.h"

namespace seshat {

// Where a running node listens, ports resolved.
struct NodeAddresses {
  Endpoint client;
  Endpoint internal;
  Endpoint admin;
};

// Threads: Start, Stop and the destructor by one thread; `on_failure` comes from another.
class Node {
 public:
  // Opens the data directory and all doors, and begins to join its cluster; the admin endpoint's
  // /ready says when it serves.
  //
  // `on_failure` is called at most once, when the node cannot go on but may still stop in order,
  // such as when its peers refuse it for good, or with kCancelled when an operator has removed it
  // while it ran. It must not call Stop itself. A failing disk does not come this way: it ends the
  // process (ProcessFatalHandler).
  // Errors: what keeps a node from starting, in words for its operator: kInvalidArgument,
  //         kFailedPrecondition, kIo, kCorruption.
  static Result<std::unique_ptr<Node>> Start(const NodeConfig& config,
                                             std::function<void(const Error&)> on_failure);
  // Stops.
  virtual ~Node() = default;

  virtual NodeAddresses addresses() const = 0;

  // What /ready answers.
  virtual HealthAnswer GetReadiness() const = 0;

  // Applies the settings of `config` that can change while the node runs: log.level, the table
  // [redis] and the certificates. Errors: kInvalidArgument, kIo; the node keeps running.
  virtual Status Reload(const NodeConfig& config) = 0;

  // For actions that reach the process from outside the node, such as signals.
  virtual Auditor& auditor() = 0;

  // Takes no more requests, answers those in flight within a few seconds, writes out what is
  // queued for the disk, and ends every thread. May be called twice.
  virtual void Stop() = 0;
};

}  // namespace seshat
