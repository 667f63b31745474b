// KeyRepair: copies the keys of one primary again whose content its replication stream has not
// determined. There are four kinds:
//
// - Redis 8.8 sends `MINID ~` with ACKED or DELREF with a wrong threshold, and `MAXLEN` with ACKED
//   may stop at the end of one of its blocks. Only the stream's content shows that.
// - It does not send an XDELEX DELREF that removes only references. The source then has fewer
//   pending entries than the target.
// - KEEPTTL over a key that was skipped for its type keeps a TTL that the target never had.
// - JSON commands are sent as they were given, and servers differ in their effects. The follower
//   skips those that the target refuses. So either side may also lack a document.
//
// The scan for them runs while the source takes writes. A second replication link tells which keys
// change meanwhile, so only those are compared while writes are stopped.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "import_run.h"
#include "replica_link.h"
#include "source_primaries.h"
#include "source_state.h"

namespace seshat {

// Every call throws ImportFailure. Threads: owned by its user. Lifetime: the run outlives it.
class KeyRepair {
 public:
  // By the checkpoint that the run has loaded.
  static bool IsNeeded(const ImportRun& run, const SourceState& source);

  // `keep_up` is called between pages of keys, and may call ReadChanges.
  KeyRepair(ImportRun& run, SourcePrimary primary, StreamPosition start,
            std::function<void()> keep_up);

  // Pre: the primary has reached `offset`.
  void ReadChanges(std::uint64_t offset);
  // If so, keys may have been missed, and the object is of no further use.
  bool has_swapped_databases() const { return has_swapped_databases_; }

  // Pre: the target has reached `start`.
  void Scan();
  // Compares the keys that have changed. `catch_up` brings the target to where the source is.
  void Narrow(const std::function<void()>& catch_up);
  // `check_source` throws if the source has had a write that the target lacks. It is called before
  // each replacement, so that following can resume after a failure. Pre: writes are stopped, all
  // changes were read and applied, and the run owns the checkpoint.
  void Repair(const std::function<void()>& check_source);
  // The streams that have lost pending entries since they were compared.
  std::set<std::string> FindSilentChanges();

 private:
  using OnDifference = std::function<void(ServerClient&, std::uint64_t, const std::string&)>;

  void NoteChange(const CommandWords& words);
  void ScanTargetDocuments(ServerClient& source);
  void CompareInAllDatabases(const std::set<std::string>& names, const OnDifference& on_difference);
  // These return the keys that differ.
  std::set<std::string> Compare(ServerClient& source, std::uint64_t database, CommandWords names);
  std::set<std::string> CompareStreams(ServerClient& source, std::uint64_t database,
                                       const CommandWords& names);
  std::set<std::string> CompareDocuments(ServerClient& source, std::uint64_t database,
                                         const CommandWords& names);

  ImportRun& run_;
  const SourcePrimary primary_;
  const std::function<void()> keep_up_;
  StreamPosition position_;
  std::optional<ReplicaLink> link_;
  bool has_swapped_databases_ = false;
  std::set<std::string> suspects_;  // in any database
  // In the source, by database and name. Without streams that have none.
  std::map<std::uint64_t, std::map<std::string, std::int64_t>> pending_counts_;
};

}  // namespace seshat
