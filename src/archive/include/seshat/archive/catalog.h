// ArchiveCatalog: what an archive can restore, and from which objects.
// Source: docs/formats.md#the-archive.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/object_store.h"
#include "seshat/raft/entry.h"
#include "seshat/v1/archive.pb.h"

namespace seshat {

// The ids of the clusters that have a folder in `store`, in hexadecimal.
Result<std::vector<std::string>> ListArchivedClusters(ObjectStore& store);

// "2026-12-29 13:45:07.120 UTC"
std::string ArchiveTimeText(UnixMillis time);

struct RestorableCut {
  UnixMillis time = {};   // identifies it: later cuts have later times
  UnixMillis until = {};  // no log changed from `time` through this
  // One for each shard of `cluster`.
  std::map<GroupId, LogEnd> positions = {};
  // A shard that served no slots may be missing, as if it had ended and its move was canceled. It
  // can appear in a later cut. No move is preloading.
  ClusterState cluster = {};
};

// How one shard gets to a cut.
struct ShardRecipe {
  bool needs_base = true;  // false: it continues from the state that the caller has
  v1::ArchivedBase base = {};
  LogIndex after = {};  // the index of that base or state
  LogEnd end = {};
  std::vector<v1::ArchivedSpan> spans = {};        // ascending; they cover the entries in between
  std::map<LogIndex, std::uint64_t> digests = {};  // StateFacts::digest after some of the entries
};

// All times are the archive's moments; see clock_readings.h.
// Errors: those of ObjectStore; kCorruption and kFailedPrecondition (a newer version) name the
//         object.
// Threads: const methods are thread-safe. Calls block on the store, which outlives the catalog.
class ArchiveCatalog {
 public:
  // Empty until Refresh. `cluster`: its id in hexadecimal. ReadBase and ReadEntries fetch
  // up to `downloads_ahead` further objects on other threads.
  ArchiveCatalog(ObjectStore& store, std::string cluster, std::size_t downloads_ahead = 0);
  // For the leader, which already has the manifests.
  ArchiveCatalog(ObjectStore& store, std::string cluster, v1::ArchiveManifest head);

  // Reads the manifests that are new. If there are none, it makes one request. After an error the
  // catalog is unchanged.
  Status Refresh();
  // For the leader, which has to go on: passes over manifests that are damaged, or add to a damaged
  // or missing one, unless all do. Returns the last name in the store; empty: there is none.
  Result<std::string> LoadNewestIntact();

  bool IsEmpty() const { return head_.history().cuts().empty(); }
  // The restorable moments. Pre: not empty.
  UnixMillis Oldest() const;
  UnixMillis Newest() const;
  // The newest manifest, merged with those that it adds to. It has all gaps and flushes.
  const v1::ArchiveManifest& head() const { return head_; }
  // The names of those manifests, as far as it has read them.
  const std::vector<std::string>& manifests() const { return manifests_; }

  // The last cut that is not after `time`; it restores the moment min(time, until). An idle cluster
  // extends its cut only every few minutes, so `time` may be that much later than Newest().
  // Errors: kNotFound if `time` is in a gap or outside the archive; the message gives the bounds.
  Result<RestorableCut> CutAt(UnixMillis time) const;
  // A recipe for each shard of `cut`. A shard in `applied` continues from that index if the archive
  // has all entries from there to the cut.
  Result<std::map<GroupId, ShardRecipe>> RecipesFor(
      const RestorableCut& cut, const std::map<GroupId, LogIndex>& applied = {}) const;

  // Both stop at the first error of `visit`.
  Status ReadBase(
      const v1::ArchivedBase& base,
      const std::function<Status(std::string_view key, std::string_view value)>& visit) const;
  // Visits exactly the entries after each recipe's `after` through its `end`, whose term it checks.
  Status ReadEntries(const std::map<GroupId, ShardRecipe>& recipes,
                     const std::function<Status(GroupId, std::vector<Entry>)>& visit) const;
  // `position`: among head().volumes(); one past them is the open volume.
  Result<v1::ArchiveHistory> ReadVolume(int position) const;

 private:
  Status ReadNewManifests();
  Result<std::vector<std::string>> ListNewManifests() const;
  // After an error, `name` is that of the manifest that has failed.
  Status ReadManifestChain(std::string& name);
  std::string TextOf(UnixMillis moment) const;
  int VolumeAt(UnixMillis time) const;

  ObjectStore* store_;
  std::string folder_;  // ends in '/'
  std::size_t downloads_ahead_;
  v1::ArchiveManifest head_;
  std::vector<std::string> manifests_;
};

}  // namespace seshat
