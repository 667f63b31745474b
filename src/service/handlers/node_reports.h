// The commands that report on this node, or change its settings, and what INFO takes from them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "connection/session.h"

namespace seshat {

// INFO. A field whose value would be invented is left out.
Reply ServeInfo(Session& session, Arguments arguments);
// Whether INFO with these arguments has the section about keys.
bool ShowsKeyspace(Arguments arguments);

Reply ConfigGet(Session& session, Arguments arguments);
// Changes all that is named, or nothing. Pre: arguments are those of CONFIG SET.
Reply SetConfig(Subsystems& node, Arguments arguments);
Future<Reply> RewriteConfig(const AsyncCall& call);

// This node's own snapshots, in the words of Redis's RDB files. Nothing here goes through a log.
struct SnapshotPicture {
  std::uint64_t entries_since_last = 0;  // applied by the data groups
  bool is_taking = false;
  std::int64_t last_kept_at_s = 0;  // Unix time; that of the start when there is none
  bool has_last_failed = false;
  std::int64_t last_took_s = -1;   // -1: none has ended since the start
  std::int64_t taking_for_s = -1;  // -1: none is being taken
  std::uint64_t taken = 0;         // since start
};

SnapshotPicture TakeSnapshotPicture(const Subsystems& node);

Reply BgSave(Session& session, Arguments arguments);
Reply LastSave(Session& session, Arguments arguments);
// Answers when the snapshot is kept, however long that takes.
Future<Reply> Save(const AsyncCall& call);

// Replication in Redis's words. Every node takes writes, so each says that it is a master. Only a
// leader knows how far others are: it has them as replicas; the other nodes have none.
struct ReplicaPicture {
  std::string host;
  std::int64_t port = 0;
  std::string_view state;        // in Redis's words
  std::uint64_t offset = 0;      // of what it holds on disk; no more than the picture's
  std::int64_t lag_seconds = 0;  // since it was heard of last
};

// Of the first data group.
struct ReplicationPicture {
  std::uint64_t offset = 0;              // the log index that is applied here
  std::vector<ReplicaPicture> replicas;  // those that answer; ascending by node
};

ReplicationPicture TakeReplicationPicture(Subsystems& node);

Reply TellRole(Session& session, Arguments arguments);

}  // namespace seshat
