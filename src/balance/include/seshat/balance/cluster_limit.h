// ClusterLimit: what limits the cluster's throughput now, and what would help. It names no key, so
// anyone who may see the status may see it. Source: docs/growing.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "seshat/base/slot.h"

namespace seshat {

// Threads: a value type.
struct ClusterLimit {
  // "none", "key", "coordinator", "disk", "cpu" or "node". Empty: it is not known yet.
  std::string kind = {};
  std::string summary = {};  // whole sentences, as is `advice`
  std::string advice = {};
  bool more_nodes_help = false;
  bool cluster_mode_helps = false;
  std::optional<Slot> busy_slot = {};  // of the kind "key"
  // Of the commands, those that need the coordinator if their keys are in several shards.
  std::uint64_t spanning_percent = 0;

  bool operator==(const ClusterLimit&) const = default;
};

}  // namespace seshat
