// ScriptLeaseCheck: where leases are disabled, even a read-only script goes through the log.
//
// Histories rarely show a script that skips the log without a lease: a deposed leader almost always
// has a write in flight, and scripts wait for that.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "connection.h"
#include "node.h"

namespace seshat {

// For a cluster with one data group and without leases.
// Threads: owned by the simulation's thread. Lifetime: processes on the nodes must be down before
// it.
class ScriptLeaseCheck {
 public:
  // `fail` is called for each violation.
  ScriptLeaseCheck(std::function<LogIndex()> highest_committed,
                   std::function<void(std::string)> fail);

  // Sends a script to the leader, if there is one, and abandons the previous script.
  void Probe(std::span<SimNode* const> nodes);

 private:
  const std::function<LogIndex()> highest_committed_;
  const std::function<void(std::string)> fail_;
  std::shared_ptr<SimConnection> connection_;
};

}  // namespace seshat
