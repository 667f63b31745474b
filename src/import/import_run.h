// ImportRun: what all modes of `seshat import` share.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "checkpoint.h"
#include "import_report.h"
#include "import_target.h"
#include "key_writer.h"
#include "seshat/import/import.h"

namespace seshat {

// How long a run that ends by itself waits for a target that is away.
inline constexpr std::chrono::seconds kTargetPatience{120};

// Every call throws ImportFailure. Threads: owned by its user, who may share `report` and `rules`.
struct ImportRun {
  // Connects to the target. Lifetime: `given` outlives it.
  ImportRun(const ImportOptions& given, Duration patience);

  // Takes the checkpoint for a replay from the start, which needs an empty target. Erases what an
  // earlier replay has left, if that is incomplete and untouched, or if the operator says so.
  void BeginReplay(std::vector<FollowedPrimary> primaries);
  // The part of BeginReplay that changes only `rules`.
  void UseReplayRules();
  // After taking over a checkpoint: holds expiry in the way that its replay began with.
  void ResumeReplay();
  // Releases expiry and removes the checkpoint. Can be repeated after a crash.
  void EndReplay();
  // After a failure: removes a checkpoint of this run that says nothing. Does not throw.
  void Withdraw();
  // Makes the target's fencing tokens higher than those of any cluster that the keys come from.
  void RaiseRevisions();
  // Fails unless the target has no key and no library.
  void RequireEmptyTarget();
  // Fails unless the loaded checkpoint is of a copy of the same keys.
  void RequireSameFilter() const;

  const ImportOptions& options;
  ImportReport report;
  ImportTarget target;
  WriteRules rules;  // they fail at the first thing that the target cannot take
};

// Returns the failures that `body` throws.
Result<std::string> RunImport(const ImportOptions& options, Duration patience,
                              const std::function<std::string(ImportRun&)>& body);

}  // namespace seshat
