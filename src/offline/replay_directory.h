// ReplayDirectory: a data directory into which an archive is replayed. No node starts on it before
// Finish. A replay that was interrupted, even by a crash, continues from what the directory holds.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "directory_rewrite.h"
#include "seshat/archive/replay.h"
#include "seshat/offline/archive_source.h"

namespace seshat {

// What the IDENTITY of an unfinished replay of that cluster has as its bootstrap hash.
std::string ReplayOriginHash(const std::string& source_id);

// Passes on one line of progress a second. Threads: owned by its user.
class PacedProgress {
 public:
  explicit PacedProgress(const RestoreOutput& output) : output_(output) {}
  void Show(const std::string& text);

 private:
  const RestoreOutput& output_;
  MonotonicTime shown_at_ = SystemClock().Now();
};

// Threads: owned by its user. Lifetime: the source and the output outlive it.
class ReplayDirectory {
 public:
  // Errors: kFailedPrecondition unless it is unused or holds a replay of the same cluster; kIo.
  static Result<std::unique_ptr<ReplayDirectory>> Open(const std::filesystem::path& path,
                                                       NodeId node, const ArchiveSource& source,
                                                       const RestoreOutput& output);

  // Brings `shards` to the cut, and drops all others. Errors: those of ReplayToCut.
  Status Replay(const RestorableCut& cut, const std::vector<GroupId>& shards);
  Status ReplayAll(const RestorableCut& cut);

  // Calls `read` with the open transactions finished. Pre: ReplayAll(cut).
  Status ReadKeys(const RestorableCut& cut, const std::function<Status(const StateStore&)>& read);

  // Makes the directory that of a member of `cluster`. Durability: synced at return.
  Status Finish(const ClusterState& cluster);

 private:
  ReplayDirectory(const ArchiveSource& source, const RestoreOutput& output)
      : source_(source), progress_(output) {}

  StorageEngine& engine() { return rewrite_->engine(); }
  Status CreateGroup(GroupId group);
  Status KeepOnly(const std::vector<GroupId>& kept);
  Status Install(GroupId shard, LogIndex index, const BaseRows& rows);
  void MaintainStorage(GroupId shard);

  const ArchiveSource& source_;
  PacedProgress progress_;
  SystemPorts ports_;
  std::optional<DirectoryRewrite> rewrite_;
  MonotonicTime maintained_at_ = ports_.clock.Now();
};

}  // namespace seshat
