// What one server of the source says of its replication. Every function throws ImportFailure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "checkpoint.h"
#include "server_link.h"
#include "seshat/import/redis_endpoint.h"

namespace seshat {

struct SourceState {
  StreamPosition end = {};             // of its replication stream
  std::uint64_t inherited_offset = 0;  // up to which that is the stream of an earlier primary
  std::string inherited_id = {};       // of that one; empty: none
  bool is_replica = false;
  bool is_detached = false;  // from its primary
  bool is_failing_over = false;
  bool is_shutting_down = false;
  bool needs_replicas = false;  // min-replicas-to-write
  bool may_have_xdelex = false;
  int importer_count = 0;               // their replication links
  std::set<std::string> replicas = {};  // as HOST:PORT; without importers
  // Changes with each write or eviction, but not with expiry, PING or PUBLISH. It is comparable
  // only while `last_save` is the same.
  std::string write_count = {};
  std::string last_save = {};
  std::map<std::uint64_t, std::uint64_t> key_counts = {};  // at `end`, by database
};

SourceState ReadSourceState(ServerLink& link);
// None if the server forbids INFO, or its `write_count` also changes without a client's write.
std::optional<SourceState> ReadStateWithWriteCount(const RedisEndpoint& server);

// The primary whose writes `server` has: itself, or the head of its chain of replicas. Fails if a
// link of the chain is down. None if a server further up cannot be asked with the same login.
std::optional<RedisEndpoint> FindOrigin(const RedisEndpoint& server);

}  // namespace seshat
