// A single copy of files or of a running server, and its dry run.
#include "seshat/import/import.h"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "batch_queue.h"
#include "checks/scan_check.h"
#include "checks/server_identity.h"
#include "command_replay.h"
#include "files/source_files.h"
#include "follow/source_statistics.h"
#include "held_expiry.h"
#include "import_failure.h"
#include "import_run.h"
#include "key_reader.h"
#include "replica_link.h"
#include "seshat/base/ascii_case.h"
#include "source_primaries.h"

namespace seshat {
namespace {

struct PassTotals {
  std::uint64_t keys = 0;
  std::uint64_t expired = 0;
  std::uint64_t bytes = 0;     // of the commands for the target
  std::uint64_t commands = 0;  // of an AOF
};

// Reads the whole source once for each Run. Threads: owned by its user.
class SourcePass {
 public:
  explicit SourcePass(ImportRun& run) : run_(run) {
    if (!run.options.server) files_.emplace(run.options.path, run.report);
  }

  // `verb` is for the progress.
  PassTotals Run(const WriteRules& rules, std::string_view verb,
                 const std::function<void(const ImportBatch&)>& take);
  // After a Run that has filled the target.
  void RequireUnchangedSource() const { scans_.RequireUnchanged(run_); }

 private:
  std::uint64_t ReadFiles(const WriteRules& rules, BatchQueue& queue);
  void ReadPrimary(const RedisEndpoint& endpoint, const WriteRules& rules, BatchQueue& queue);
  // False: the source forbids it.
  bool ReadByPsync(const RedisEndpoint& endpoint, KeyWriter& writer, BatchQueue& queue);

  ImportRun& run_;
  std::optional<SourceFiles> files_;
  ScanCheck scans_;
  bool had_no_commands_ = false;  // in an earlier Run, so the target is not set up for a replay
};

PassTotals SourcePass::Run(const WriteRules& rules, std::string_view verb,
                           const std::function<void(const ImportBatch&)>& take) {
  PassTotals totals;
  std::vector<SourcePrimary> primaries;
  BatchQueue queue;
  if (files_) {
    queue.Start([&] { totals.commands = ReadFiles(rules, queue); });
  } else {
    primaries = FindPrimaries({*run_.options.server});
    RequireSlotsAtRest(primaries);
    for (const SourcePrimary& primary : primaries) {
      queue.Start([&] { ReadPrimary(primary.endpoint, rules, queue); });
    }
  }
  while (!queue.IsDone()) {
    if (const std::optional<ImportBatch> batch = queue.Pop()) {
      take(*batch);
      totals.keys += batch->key_count;
      totals.bytes += batch->commands.bytes().size();
      totals.expired += batch->expired_count;
    }
    run_.report.Progress(fmt::format("{}: {}, {} MiB{}", verb, Counted(totals.keys, "key"),
                                     totals.bytes >> 20,
                                     files_ ? fmt::format(", {}%", files_->percent_read()) : ""));
  }
  if (!files_) RequireSlotsAtRest(primaries);
  return totals;
}

// Returns the number of commands.
std::uint64_t SourcePass::ReadFiles(const WriteRules& rules, BatchQueue& queue) {
  BatchBuilder out([&](ImportBatch batch) { queue.Push(std::move(batch)); });
  KeyWriter writer(rules, out, run_.report);
  CommandReplay replay(rules, StreamRole::kWhole, out, run_.report);
  std::uint64_t count = 0;
  files_->Read(rules.target.BlockBytesMax(), writer, [&](CommandWords words) {
    if (!EqualsIgnoringCase(words[0], "select")) ++count;
    if (count > 0 && had_no_commands_) {
      FailImport(
          ErrorCode::kIo,
          "the AOF has grown since it was checked; stop its server, or import from the server");
    }
    replay.Replay(std::move(words));
    out.AllowCut();
  });
  out.Flush();
  had_no_commands_ = count == 0;
  return count;
}

void SourcePass::ReadPrimary(const RedisEndpoint& endpoint, const WriteRules& rules,
                             BatchQueue& queue) {
  BatchBuilder out([&](ImportBatch batch) { queue.Push(std::move(batch)); });
  KeyWriter writer(rules, out, run_.report);
  if (run_.options.scans || !ReadByPsync(endpoint, writer, queue)) {
    scans_.Begin(endpoint);
    // Without retries: a server that has restarted would misread the cursor.
    ServerClient source({endpoint}, run_.report);
    ReadServer(source, rules.filter, run_.report, writer);
  }
  out.Flush();
}

bool SourcePass::ReadByPsync(const RedisEndpoint& endpoint, KeyWriter& writer, BatchQueue& queue) {
  ReplicaLink link(endpoint, [&](bool /*is_idle*/) { queue.Pause(Duration(0)); });
  if (const std::optional<std::string> refusal = link.AskForSnapshot(false)) {
    run_.report.Notice(
        fmt::format("{} refused PSYNC, so it is read with SCAN: {}", endpoint.Name(), *refusal));
    return false;
  }
  link.ReadSnapshot(run_.rules.target.BlockBytesMax(), writer);
  return true;
}

bool HasEarlierReplay(const ImportRun& run) {
  return run.target.checkpoint() && run.target.checkpoint()->phase != ImportPhase::kCopy;
}

// Lists what the target cannot take, and fails if there is any. Writes nothing.
PassTotals CheckSource(ImportRun& run, SourcePass& source) {
  WriteRules rules = run.rules;
  rules.refuse = [&](const std::string& what) { run.report.Finding(what); };
  // The keys of an earlier replay will be erased, or else will stop this run.
  const bool can_collide = !HasEarlierReplay(run) && !run.target.client().KeyCounts().empty();
  rules.replaces_libraries |= HasEarlierReplay(run);
  const PassTotals totals = source.Run(rules, "checking", [&](const ImportBatch& batch) {
    if (!can_collide) return;
    for (const auto& [database, names] : batch.new_keys) {
      for (const std::string& name : run.target.Existing(database, names)) {
        run.report.Finding(DescribeKey(database, name) +
                           " exists in the target; --replace overwrites it");
      }
    }
  });
  run.report.EndLeftOutList();
  // A replay can skip less, and only now is it known that the files need one.
  if (totals.commands > 0 && rules.filter.selection.skips_unsupported &&
      run.report.finding_count() == 0) {
    rules.holds_times = true;
    source.Run(rules, "checking", [](const ImportBatch&) {});
  }
  if (const std::uint64_t count = run.report.finding_count(); count > 0) {
    FailImport(ErrorCode::kIo, "found {}; nothing was written", Counted(count, "problem"));
  }
  return totals;
}

std::string DescribeTotals(const PassTotals& totals) {
  std::string text = Counted(totals.keys, "key");
  if (totals.commands > 0) text += " and " + Counted(totals.commands, "command");
  if (totals.expired > 0) text += fmt::format(" (and not {} that had expired)", totals.expired);
  return text;
}

void RequireNoEarlierReplay(const ImportRun& run) {
  if (!HasEarlierReplay(run)) return;
  FailImport(ErrorCode::kFailedPrecondition,
             "the target holds an unfinished import with --follow or of an AOF; run that command "
             "again, or end it with --cutover");
}

void RequireRunningExpiry(ImportRun& run) {
  if (!IsExpiryHeld(run.target.client())) return;
  FailImport(ErrorCode::kFailedPrecondition,
             "expiry is held in the target, as after an abandoned import, so no key would expire; "
             "run SESHAT.EXPIRY RELEASE there");
}

PassTotals CopySource(ImportRun& run, SourcePass& source) {
  try {
    if (run.options.server) RequireSourceWithoutCheckpoint(run.target, *run.options.server);
    const PassTotals totals = source.Run(
        run.rules, "copying", [&](const ImportBatch& batch) { run.target.Commit(batch); });
    source.RequireUnchangedSource();
    return totals;
  } catch (const ImportFailure&) {
    if (const std::uint64_t count = run.target.checkpoint()->key_count; count > 0) {
      run.report.Notice("the target keeps the part that was copied: " + Counted(count, "key"));
    }
    run.Withdraw();
    throw;
  }
}

}  // namespace

Result<std::string> Import(const ImportOptions& options) {
  return RunImport(options, kTargetPatience, [&](ImportRun& run) {
    const auto began_at = std::chrono::steady_clock::now();
    run.target.Require({"SESHAT.ATOMIC"});
    SourcePass source(run);
    // A file's checksum is at its end, so it is read once before anything is written.
    const bool replays = !options.server && CheckSource(run, source).commands > 0;
    if (replays) {
      run.BeginReplay({});
    } else {
      RequireNoEarlierReplay(run);
      RequireRunningExpiry(run);
      run.RaiseRevisions();
      run.target.Store({});
      if (!options.replaces) {
        run.target.EnableConditions();
        run.rules.existing_keys = ExistingKeys::kRefuseAtomically;
      }
    }
    const PassTotals totals = CopySource(run, source);
    replays ? run.EndReplay() : run.target.RemoveCheckpoint();
    const std::chrono::duration<double> time = std::chrono::steady_clock::now() - began_at;
    return fmt::format("Imported {} in {:.1f} s.{}", DescribeTotals(totals), time.count(),
                       run.report.LeftOutSummary());
  });
}

Result<std::string> DryRunImport(const ImportOptions& options) {
  return RunImport(options, kTargetPatience, [&](ImportRun& run) {
    run.target.Require({"SESHAT.ATOMIC"});
    RequireNoEarlierReplay(run);
    if (options.server) WarnOfUnfollowableCommands(run);
    SourcePass source(run);
    const PassTotals totals = CheckSource(run, source);
    totals.commands > 0 ? run.RequireEmptyTarget() : RequireRunningExpiry(run);
    return fmt::format("The target can take {}.{} Nothing was written.", DescribeTotals(totals),
                       run.report.LeftOutSummary());
  });
}

}  // namespace seshat
