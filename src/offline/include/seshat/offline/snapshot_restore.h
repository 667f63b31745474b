// A snapshot becomes the beginning of a new cluster: the data directory of one of its members.
#pragma once

#include <cstddef>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/config/node_config.h"
#include "seshat/offline/directory_inspection.h"

namespace seshat {

struct RestoreOptions {
  std::filesystem::path
      snapshot;  // its folder, under a node's `snapshots` or a copy; or a backup's
  std::filesystem::path data_dir;  // empty, missing, or left by an interrupted restore
  NodeId node{1};
  // Of the new cluster, ascending, this node among them. Like `cluster_name` and the snapshot, the
  // same for each of them: the new cluster's id follows from all three.
  std::vector<FoundingMember> members;
  std::string cluster_name;
  std::size_t replicas = 0;  // as shards.replicas, and the same for each member
};

struct RestoredDirectory {
  std::string snapshot;           // its name
  std::string former_cluster_id;  // hexadecimal, as the next
  std::string cluster_id;
  std::vector<InspectedSnapshotGroup> groups;            // that the new cluster has; ascending
  std::map<GroupId, std::vector<NodeId>> replicas = {};  // of those that are not on every member
};

// Marks an unused data_dir, so that no node starts on it before a restore has finished there. Call
// it before reading the source.
// Errors: kFailedPrecondition: data_dir is in use, or holds something other than an unfinished
//         restore; kInvalidArgument: `node` is no member; kIo.
Status ReserveForRestore(const RestoreOptions& options);

// Verifies all of the snapshot, then copies it. May block for long.
// Errors:     kNotFound: no snapshot there; kFailedPrecondition: data_dir is in use, or holds
//             something, or it is one node's snapshot of several shards;
//             kInvalidArgument: `node` is no member; kCorruption: the snapshot is
//             damaged, each finding on a line that names the file, and data_dir is as it was; kIo,
//             kResourceExhausted: the same call again begins anew.
// Durability: synced at return. No node starts on data_dir before that.
// A disk that fails ends the process, exit status 70.
Result<RestoredDirectory> RestoreSnapshot(const RestoreOptions& options);

}  // namespace seshat
