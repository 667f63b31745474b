#include "import_run.h"

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "checks/clock_check.h"
#include "checks/server_identity.h"
#include "held_expiry.h"
#include "import_failure.h"
#include "seshat/rdb/quoted_text.h"
#include "source_state.h"

namespace seshat {
namespace {

// Besides its keys, an import may leave the checkpoint and one guard.
bool HasOnlyKeysOf(const ImportCheckpoint& checkpoint, ServerClient& target) {
  std::uint64_t total = 0;
  for (const auto& [database, count] : target.KeyCounts()) total += count;
  return total <= checkpoint.key_count + 2;
}

// The files of an AOF can be read again, but a complete copy of a server may be the only one.
bool IsIncompleteCopy(const ImportCheckpoint& checkpoint) {
  return checkpoint.phase == ImportPhase::kReplay && !checkpoint.CanResume();
}

// What would make the result of any mode wrong.
void CheckServers(ImportRun& run) {
  const ImportCheckpoint earlier = run.target.checkpoint().value_or(ImportCheckpoint());
  if (earlier.phase != ImportPhase::kCopy && (earlier.shifts_times || earlier.is_unchecked) &&
      !run.options.abandons_source && !run.options.resyncs) {
    FailImport(ErrorCode::kFailedPrecondition,
               "an earlier release began this import without SESHAT.ATOMIC or SESHAT.EXPIRY; "
               "--resync erases the target and copies again, and --cutover --force keeps the copy "
               "as it is");
  }
  // Only at the start, because a node that hangs must not delay a cutover.
  if (!run.target.checkpoint()) RequireOneTarget(run.target.client(), run.options.target);
  std::optional<ServerLink> source;
  if (run.options.server && !run.options.abandons_source) {
    FindOrigin(*run.options.server);
    source.emplace(*run.options.server);
    RequireSeparateSource(run.target.client(), *source);
  }
  RequireSameClocks(run.target.client(), source ? &*source : nullptr, run.report);
}

}  // namespace

ImportRun::ImportRun(const ImportOptions& given, Duration patience)
    : options(given), report(given.output), target(given.target, patience, report) {
  rules.target = target.ReadFacts();
  rules.target.key_bytes_max = options.key_bytes_max;
  rules.filter = {options.selection, rules.target.database_count, options.key_bytes_max};
  if (options.selection.database >= rules.target.database_count) {
    FailImport(ErrorCode::kInvalidArgument, "the target has no database {}",
               *options.selection.database);
  }
  rules.existing_keys = options.replaces ? ExistingKeys::kReplace : ExistingKeys::kRefuse;
  rules.replaces_libraries = options.replaces;
  rules.refuse = [](const std::string& what) { FailImport(ErrorCode::kIo, "{}", what); };
  target.Load();
}

void ImportRun::RaiseRevisions() {
  if (!rules.target.Has("seshat.raiserevisions")) return;
  const Reply reply = target.client().Try(0, {"SESHAT.RAISEREVISIONS"});
  if (reply.IsError() && !reply.text.starts_with("ERR unknown command")) {
    report.Notice("the target's revisions may be lower than the source's: " + reply.text);
  }
}

void ImportRun::RequireEmptyTarget() {
  const auto fail = [this](const std::string& what) {
    std::string name;
    target.client().Retry([&](ServerLink& link) { name = link.name(); });
    FailImport(ErrorCode::kFailedPrecondition,
               "{} exists in the target {}, which must be empty for --follow or an AOF; FLUSHALL "
               "and FUNCTION FLUSH empty it",
               what, name);
  };
  target.client().ScanKeys([&](std::uint64_t database, const CommandWords& names) {
    for (const std::string& name : names) {
      if (database != 0 || name != kCheckpointKey) fail(DescribeKey(database, name));
    }
  });
  for (const auto& [name, code] : target.client().Libraries()) fail("library " + QuotedText(name));
}

void ImportRun::RequireSameFilter() const {
  const std::string& earlier = target.checkpoint().value().filter;
  if (earlier == rules.filter.Flags()) return;
  FailImport(ErrorCode::kFailedPrecondition,
             "the copy in the target was made with {}; select the same keys, or copy again with "
             "--follow --resync",
             earlier.empty() ? "all keys" : earlier);
}

void ImportRun::BeginReplay(std::vector<FollowedPrimary> primaries) {
  const std::optional<ImportCheckpoint> earlier = target.checkpoint();
  target.Require({"SESHAT.ATOMIC"});
  target.Require({kExpiryCommand, "STATUS"});
  CommandList setup;
  if (!earlier || earlier->phase == ImportPhase::kCopy) {
    RequireEmptyTarget();
  } else if (options.resyncs ||
             (IsIncompleteCopy(*earlier) && HasOnlyKeysOf(*earlier, target.client()))) {
    report.Notice("erasing the earlier copy in the target, and starting again");
    setup.Add({"FLUSHALL"});
    setup.Add({"FUNCTION", "FLUSH"});
  } else {
    FailImport(ErrorCode::kFailedPrecondition,
               "the target holds an earlier import that cannot be continued; --resync erases all "
               "its keys and starts again");
  }
  setup.Add({kExpiryCommand, "HOLD"});
  target.Store({.phase = ImportPhase::kReplay,
                .primaries = std::move(primaries),
                .filter = rules.filter.Flags()},
               setup);
  // Another client may have written just before the hold began to refuse that.
  try {
    RequireEmptyTarget();
  } catch (const ImportFailure&) {
    Withdraw();
    throw;
  }
  UseReplayRules();
}

void ImportRun::UseReplayRules() {
  rules.target.libraries.clear();
  rules.holds_times = true;
}

void ImportRun::ResumeReplay() {
  if (!options.abandons_source) RequireHeldExpiry(target);
  rules.holds_times = true;
}

void ImportRun::EndReplay() {
  if (!options.abandons_source) RequireHeldExpiry(target);
  ReleaseExpiry(target, report);
  target.RemoveCheckpoint();
}

void ImportRun::Withdraw() {
  const std::optional<ImportCheckpoint>& checkpoint = target.checkpoint();
  const bool is_unused = checkpoint && checkpoint->sequence == 1;
  if (!is_unused && !(checkpoint && checkpoint->phase == ImportPhase::kCopy)) return;
  try {
    target.client().GiveUpAtOnce();
    if (checkpoint->phase != ImportPhase::kCopy) {
      // Not ReleaseExpiry: after a crash, its phase would let an empty copy be cut over.
      CommandList release;
      release.Add({kExpiryCommand, "RELEASE"});
      target.Store(*checkpoint, release);
    }
    target.RemoveCheckpoint();
  } catch (const ImportFailure& failure) {
    report.Notice(fmt::format("the key {} remains in the target: {}", QuotedText(kCheckpointKey),
                              failure.error.message()));
  } catch (const TakenOver&) {
    return;  // it is another run's now
  }
}

Result<std::string> RunImport(const ImportOptions& options, Duration patience,
                              const std::function<std::string(ImportRun&)>& body) {
  try {
    ImportRun run(options, patience);
    CheckServers(run);
    return body(run);
  } catch (ImportFailure& failure) {
    return std::unexpected(std::move(failure.error));
  } catch (const TakenOver&) {
    return MakeError(ErrorCode::kIo,
                     fmt::format("the key {} in the target was changed, probably by another import",
                                 QuotedText(kCheckpointKey)));
  }
}

}  // namespace seshat
