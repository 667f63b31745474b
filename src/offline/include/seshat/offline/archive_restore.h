// An archive becomes the data directory of one member of a new cluster, at once or as a standby.
// Source: docs/design.md#restore.
#pragma once

#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/offline/archive_source.h"
#include "seshat/offline/snapshot_restore.h"

namespace seshat {

struct RestoredMember {
  UnixMillis moment = {};
  std::string cluster_id = {};       // hexadecimal
  std::vector<GroupId> shards = {};  // of this member
};

// Members get the same cluster id only if they restore the same cut with the same options.
// `options.snapshot` is not used. May block for long.
// Errors:     those of ReplayToCut; kInvalidArgument: the node is no member; kFailedPrecondition:
//             the directory is in use, or the new cluster has run before. The same call resumes.
// Durability: synced at return. No node starts on the directory before that.
Result<RestoredMember> RestoreFromArchive(const ArchiveSource& source, const RestorePoint& point,
                                          const RestoreOptions& options,
                                          const RestoreOutput& output);

// A store may have several clusters, such as a restored copy. These return the id of the one whose
// unfinished restore `data_dir` holds, or that a standby of this name follows. Empty unless there
// is exactly one. Errors: those of the store.
Result<std::string> SourceOfDirectory(ObjectStore& store, const std::filesystem::path& data_dir);
Result<std::string> SourceOfStandby(ObjectStore& store, const std::string& cluster_name);

// Keeps replaying until the standby `options.cluster_name` is promoted, and then finishes the
// restore. It reports outages of the store and missing objects, and retries.
Result<RestoredMember> FollowArchive(ArchiveSource& source, const RestoreOptions& options,
                                     const RestoreOutput& output);

// Tells the members of a standby, through the store, at which moment to finish, and returns that
// moment. Repeating it changes nothing.
// Errors: those of ChooseRestorePoint; kNotFound: no standby has that name; kFailedPrecondition: it
//         was promoted at another moment.
Result<UnixMillis> PromoteStandby(ArchiveSource& source, const std::string& cluster_name,
                                  const RestoreTime& at, const RestoreOutput& output);

}  // namespace seshat
