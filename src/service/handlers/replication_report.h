// Replication in Redis's words, for INFO, ROLE and HELLO. Every node takes writes, whatever role it
// reports.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "connection/session.h"
#include "seshat/base/host_port.h"

namespace seshat {

struct ReplicaPicture {
  HostPort address = {};
  bool is_online = false;        // else it is receiving a snapshot
  std::uint64_t offset = 0;      // of what it holds on disk; no more than the picture's
  std::int64_t lag_seconds = 0;  // since it was heard of last
};

// Of shard 1. Only its leader knows how far the others are, so no other node lists replicas.
struct ReplicationPicture {
  std::uint64_t offset = 0;                   // the log index that is applied here
  std::optional<HostPort> master = {};        // set if this node calls itself a replica
  bool is_linked = true;                      // of a replica: it knows a leader
  std::vector<ReplicaPicture> replicas = {};  // those that answer; ascending by node
};

ReplicationPicture TakeReplicationPicture(const Subsystems& node);

// ROLE.
Reply TellRole(Session& session, Arguments arguments);

}  // namespace seshat
