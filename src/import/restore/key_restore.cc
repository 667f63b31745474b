// `seshat restore --to`: the keys of an RDB file go into a cluster that is in use.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "files/source_files.h"
#include "held_expiry.h"
#include "import_failure.h"
#include "import_run.h"
#include "restore/key_publisher.h"
#include "seshat/import/import.h"
#include "seshat/rdb/aof_reader.h"

namespace seshat {
namespace {

void RequireRestorableTarget(ImportRun& run) {
  if (IsExpiryHeld(run.target.client())) {
    FailImport(ErrorCode::kFailedPrecondition, "the target holds an unfinished import");
  }
  // Without MULTI, the commands of a pipelined transaction would run one by one.
  CommandList probe;
  probe.Add({"MULTI"});
  probe.Add({"SESHAT.ATOMIC"});
  probe.Add({"DEL", "seshat:restore:probe"});  // also brings an idle target's archive up to date
  probe.Add({"EXEC"});
  for (const Reply& reply : run.target.client().Ask(0, probe)) {
    if (!reply.IsError()) continue;
    FailImport(ErrorCode::kFailedPrecondition,
               "the target must be Seshat 1.0 or later, and take transactions on seshat:*: {}",
               reply.text);
  }
}

void ReadKeysOf(ImportRun& run, SourceFiles& files, WriteRules rules, BatchBuilder& out) {
  rules.existing_keys = ExistingKeys::kRefuse;  // so that batches name their keys
  KeyWriter writer(rules, out, run.report);
  files.Read(rules.target.BlockBytesMax(), writer, [](const CommandWords&) {
    FailImport(ErrorCode::kInvalidArgument, "an AOF cannot be restored");
  });
  out.Flush();
}

// Fails if the target cannot take a key. Writes nothing.
PublishedKeys CheckKeys(ImportRun& run, SourceFiles& files, bool lists_existing) {
  PublishedKeys totals;
  std::uint64_t problems = 0;
  WriteRules rules = run.rules;
  rules.refuse = [&](const std::string& what) {
    ++problems;
    run.report.Finding(what);
  };
  BatchBuilder out([&](const ImportBatch& batch) {
    totals.written += batch.key_count;
    totals.expired += batch.expired_count;
    run.report.Progress(fmt::format("checking: {}%", files.percent_read()));
    if (!lists_existing) return;
    for (const auto& [database, names] : batch.new_keys) {
      for (const std::string& name : run.target.Existing(database, names)) {
        run.report.Finding("exists: " + DescribeKey(database, name));
        if (!run.options.replaces) ++totals.kept;
      }
    }
  });
  ReadKeysOf(run, files, rules, out);
  run.report.EndLeftOutList();
  if (problems > 0) {
    FailImport(ErrorCode::kIo, "found {}; nothing was written", Counted(problems, "problem"));
  }
  totals.written -= std::min(totals.written, totals.kept);
  return totals;
}

PublishedKeys PublishKeys(ImportRun& run, SourceFiles& files) {
  KeyPublisher publisher(run.target, run.report, run.options.replaces);
  KeyPart part;
  bool is_last = false;
  std::uint64_t expired = 0;
  auto percent = files.percent_read();
  BatchBuilder out([&](const ImportBatch& batch) {
    expired += batch.expired_count;
    for (const auto& [database, names] : batch.new_keys) part = {database, names.front()};
    ByteInput input{std::string_view(batch.commands.bytes())};
    for (CommandWords words; ReadAofCommand(input, words).value();) {
      if (words[0] != "SELECT") part.commands.push_back(std::exchange(words, {}));
    }
    if (std::exchange(percent, files.percent_read()) != files.percent_read() || !is_last) {
      run.report.Progress(fmt::format("restoring: {}%", percent));
    }
    if (is_last) return;
    publisher.Stage(part);
    part.commands.clear();
  });
  WriteRules rules = run.rules;
  rules.end_key = [&](bool is_written) {
    is_last = true;
    out.Flush();
    is_last = false;
    is_written ? publisher.Publish(std::move(part)) : publisher.Discard(part);
    part = {};
  };
  ReadKeysOf(run, files, rules, out);
  publisher.Flush();
  PublishedKeys totals = publisher.totals();
  totals.expired += expired;
  return totals;
}

}  // namespace

Result<std::string> RestoreKeys(const ImportOptions& options, bool is_dry_run,
                                const std::function<Status()>& write_file) {
  return RunImport(options, kTargetPatience, [&](ImportRun& run) {
    RequireRestorableTarget(run);
    if (const Status written = write_file(); !written) throw ImportFailure{written.error()};
    SourceFiles files(options.path, run.report);
    PublishedKeys totals = CheckKeys(run, files, /*lists_existing=*/is_dry_run);
    if (!is_dry_run) {
      run.RaiseRevisions();
      totals = PublishKeys(run, files);
    }
    std::string text =
        (is_dry_run ? "Would restore " : "Restored ") + Counted(totals.written, "key");
    if (totals.kept > 0) {
      text += fmt::format(", and {} {} (see --replace)", is_dry_run ? "keep" : "kept",
                          Counted(totals.kept, "existing key"));
    }
    if (totals.expired > 0) text += fmt::format("; {} had expired", totals.expired);
    return text + "." + run.report.LeftOutSummary();
  });
}

}  // namespace seshat
